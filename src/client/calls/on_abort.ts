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

/** A signal that follows other signals. */
export interface LinkedSignal {
  readonly signal: AbortSignal;
  /** Releases the listeners on the other signals. Call it when the signal is no longer used. */
  unlink(): void;
}

/** Works like `AbortSignal.any`, which the Edge runtime of Next.js lacks. */
export function linkSignals(first: AbortSignal, second: AbortSignal | undefined): LinkedSignal {
  if (second === undefined) return { signal: first, unlink() {} };
  const sources = [first, second];
  if (typeof AbortSignal.any === "function") {
    return { signal: AbortSignal.any(sources), unlink() {} };
  }
  const linked = new AbortController();
  const aborted = sources.find((source) => source.aborted);
  if (aborted !== undefined) linked.abort(aborted.reason);
  const removers = aborted !== undefined
    ? []
    : sources.map((source) => onAbort(source, () => linked.abort(source.reason)));
  return { signal: linked.signal, unlink: () => removers.forEach((remove) => remove()) };
}

/** Waits for `work`, but resolves as soon as `signal` aborts. The work then continues. */
export function waitUnlessAborted(work: Promise<void>, signal?: AbortSignal): Promise<void> {
  if (signal === undefined) return work;
  return new Promise((resolve, reject) => {
    if (signal.aborted) resolve();
    const forget = signal.aborted ? undefined : onAbort(signal, resolve);
    work.then(resolve, reject).finally(forget);
  });
}
