// Client for the systemd watchdog (`sd_notify(3)`). It sends keep-alive datagrams from the event
// loop, so that systemd restarts a process that hangs. It needs `--unstable-net`.

import type { Log } from "../ports.ts";

/** Time without a keep-alive after which systemd kills the process. */
const WATCHDOG_TIMEOUT_MS = 10_000;
/** Number of keep-alives per watchdog timeout, so that a late or lost datagram is tolerated. */
const KEEPALIVES_PER_TIMEOUT = 3;

/**
 * Starts sending keep-alives to the socket at `path`, from a socket that it creates in `folder`.
 * Returns a function that stops them. Throws if the socket cannot be created.
 */
export function startWatchdog(path: string, folder: string, log: Log): () => void {
  const own = `${folder}/watchdog.socket`;
  try {
    Deno.removeSync(own); // Left behind by a previous process.
  } catch {
    // The socket file does not exist.
  }
  const socket = Deno.listenDatagram({ transport: "unixpacket", path: own });
  // The first datagram sets the timeout, so that startup may take longer than the timeout.
  let sign = `WATCHDOG_USEC=${WATCHDOG_TIMEOUT_MS * 1000}\nWATCHDOG=1`;
  let isHeard = true;
  const send = async () => {
    try {
      await socket.send(new TextEncoder().encode(sign), { transport: "unixpacket", path });
      sign = "WATCHDOG=1";
      isHeard = true;
    } catch (error) {
      if (isHeard) {
        log.log("warn", "failed to notify systemd watchdog", {
          event: "watchdog.notify_failed",
          path,
          error: String(error),
        });
      }
      isHeard = false;
    }
  };
  send();
  const timer = setInterval(send, WATCHDOG_TIMEOUT_MS / KEEPALIVES_PER_TIMEOUT);
  Deno.unrefTimer(timer);
  return () => {
    clearInterval(timer);
    socket.close();
  };
}
