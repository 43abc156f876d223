// The events on which a node's process stops: signals, and the end of standard input.

/** Calls `stop` once: on a signal or, with `hasLifeline`, when standard input closes. */
export function onShutdownRequest(hasLifeline: boolean, stop: () => void): void {
  let isStopping = false;
  const stopOnce = () => {
    if (isStopping) return;
    isStopping = true;
    stop();
  };
  for (const signal of ["SIGTERM", "SIGINT"] as const) Deno.addSignalListener(signal, stopOnce);
  // Ignore SIGHUP unless attached to a terminal, so that a node started with `nohup` survives.
  const hasTerminal = [Deno.stdin, Deno.stdout, Deno.stderr].some((file) => file.isTerminal());
  Deno.addSignalListener("SIGHUP", () => hasTerminal && stopOnce());
  if (hasLifeline) watchLifeline(stopOnce);
}

/** Calls `onEnd` when standard input closes. */
async function watchLifeline(onEnd: () => void): Promise<void> {
  const buffer = new Uint8Array(64);
  try {
    while (await Deno.stdin.read(buffer) !== null);
  } catch {
    // Treat a read error like end of input.
  }
  onEnd();
}
