// A watchdog thread that honours Ctrl-C while the main thread is busy. Checking a long history and
// writing its report take many seconds without a pause, in which no signal handler can run.

/**
 * Kills this process soon after a signal, unless the watchdog has been disposed of by then. No node
 * and no fault may depend on the process any longer.
 *
 * @param lastWords the line to print first
 * @param isInterrupted returns whether a signal came before the watchdog could see it
 */
export async function startWatchdog(
  lastWords: string,
  isInterrupted: () => boolean,
): Promise<Disposable> {
  const worker = new Worker(new URL("./interrupt_worker.ts", import.meta.url), { type: "module" });
  await new Promise((resolve) => worker.onmessage = resolve);
  worker.postMessage({ lastWords, isInterrupted: isInterrupted() });
  return { [Symbol.dispose]: () => worker.terminate() };
}
