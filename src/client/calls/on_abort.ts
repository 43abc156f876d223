// Shares one `abort` listener among all calls that use a signal. Node prints a leak warning for
// more than ten listeners.

const waiting = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls `callback` when `signal` aborts, and returns a function that unregisters it. The signal
 * must not be aborted yet.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  let callbacks = waiting.get(signal);
  if (callbacks === undefined) {
    const all = callbacks = new Set<() => void>();
    waiting.set(signal, all);
    signal.addEventListener("abort", () => {
      for (const call of all) call();
      all.clear();
    }, { once: true });
  }
  callbacks.add(callback);
  return () => callbacks.delete(callback);
}
