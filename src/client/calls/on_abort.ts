// Shares one `abort` listener among all calls that use a signal. Node prints a leak warning for
// more than ten listeners. The listener is removed with the last call, because on some Deno
// versions a timeout signal that has a listener keeps the process alive.

const waiting = new WeakMap<AbortSignal, Set<() => void>>();

function notify(this: AbortSignal): void {
  const callbacks = waiting.get(this);
  for (const call of callbacks ?? []) call();
  callbacks?.clear();
}

/**
 * Calls `callback` when `signal` aborts, and returns a function that unregisters it. The signal
 * must not be aborted yet.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const callbacks = waiting.get(signal) ?? new Set();
  if (callbacks.size === 0) {
    waiting.set(signal, callbacks);
    signal.addEventListener("abort", notify, { once: true });
  }
  callbacks.add(callback);
  return () => {
    if (callbacks.delete(callback) && callbacks.size === 0) {
      signal.removeEventListener("abort", notify);
    }
  };
}
