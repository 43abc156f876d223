// Entry point of the watchdog's thread (see `interrupt_watchdog.ts`).

/** Time in which the main thread may still finish. Stopping the system takes the rest of 3 s. */
const GRACE_MS = 1500;

interface WorkerScope {
  onmessage: (event: MessageEvent<{ lastWords: string; isInterrupted: boolean }>) => void;
  postMessage(message: "ready"): void;
}

const scope = globalThis as unknown as WorkerScope;
let lastWords = "";

function killSoon(): void {
  setTimeout(() => {
    console.error(lastWords);
    // `Deno.exit` would end only this thread.
    Deno.kill(Deno.pid, "SIGKILL");
  }, GRACE_MS);
}

for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, killSoon);
scope.onmessage = ({ data }) => {
  ({ lastWords } = data);
  if (data.isInterrupted) killSoon();
};
scope.postMessage("ready");
