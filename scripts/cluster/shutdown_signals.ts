// Turns signals and the exit of the parent process into shutdown requests. The first request starts
// a graceful stop, and a later signal forces it. The caller performs the shutdown.

import { fstatSync } from "node:fs";
import { watchLauncher } from "./launcher_watch.ts";

/**
 * Signals within this interval count as one, because Ctrl-C arrives both directly and through
 * `deno task`.
 */
const SAME_SIGNAL_MS = 500;
const PARENT_POLL_INTERVAL_MS = 250;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Action for a shutdown request. "nothing" means that it duplicates an earlier request. */
export type StopVerdict = "stop" | "force" | "nothing";

/** Distinguishes a duplicate delivery of a stop request from a deliberate second request. */
export class StopRequests {
  #requestedMs = -Infinity;

  /** Classifies a signal received at `nowMs`. */
  signal(nowMs: number): StopVerdict {
    const elapsedMs = nowMs - this.#requestedMs;
    this.#requestedMs = nowMs;
    if (elapsedMs === Infinity) return "stop";
    return elapsedMs < SAME_SIGNAL_MS ? "nothing" : "force";
  }

  /**
   * Classifies the exit of the parent. It never forces, because an earlier signal often causes that
   * exit.
   */
  orphaned(nowMs: number): StopVerdict {
    if (this.#requestedMs !== -Infinity) return "nothing";
    this.#requestedMs = nowMs;
    return "stop";
  }
}

/**
 * Returns whether the process appears to run under `nohup`: no stream is a terminal and all output
 * goes to files. SIGHUP is ignored then. The inherited signal disposition cannot be checked,
 * because `deno task` installs a handler.
 */
function writesToFiles(): boolean {
  // Windows has no `nohup`, and `fstat` fails there for `NUL`.
  if (Deno.build.os === "windows") return false;
  const isFile = (descriptor: number) => {
    const stat = fstatSync(descriptor);
    return stat.isFile() || stat.isCharacterDevice();
  };
  const streams = [Deno.stdin, Deno.stdout, Deno.stderr];
  return !streams.some((stream) => stream.isTerminal()) && isFile(1) && isFile(2);
}

/**
 * Calls `onStop` with the cause on the first shutdown request, and `onForce` on each later signal.
 */
export function listenForStop(onStop: (cause: string) => void, onForce: () => void): void {
  const requests = new StopRequests();
  const isDetached = writesToFiles();
  for (const signal of SIGNALS) {
    Deno.addSignalListener(signal, () => {
      if (signal === "SIGHUP" && isDetached) return;
      const verdict = requests.signal(performance.now());
      if (verdict === "stop") onStop(signal);
      if (verdict === "force") onForce();
    });
  }
  const orphaned = (cause: string) => {
    if (requests.orphaned(performance.now()) === "stop") onStop(cause);
  };
  const parentPid = Deno.ppid;
  const timer = setInterval(() => {
    if (Deno.ppid === parentPid) return;
    clearInterval(timer);
    orphaned("the parent process is gone");
  }, PARENT_POLL_INTERVAL_MS);
  if (Deno.build.os !== "windows") watchLauncher(parentPid, orphaned);
}
