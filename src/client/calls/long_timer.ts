// Timer without a maximum delay. `setTimeout` fires immediately if its delay exceeds 24.8 days.

/** Maximum delay that `setTimeout` supports. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Calls `callback` after `delayMs`, which may be `Infinity`. Returns a function that cancels the
 * timer.
 */
export function setLongTimer(callback: () => void, delayMs: number): () => void {
  let timer: ReturnType<typeof setTimeout>;
  const wait = (leftMs: number) => {
    const pieceMs = Math.min(leftMs, TIMER_MS_MAX);
    timer = setTimeout(() => leftMs > pieceMs ? wait(leftMs - pieceMs) : callback(), pieceMs);
  };
  wait(delayMs);
  return () => clearTimeout(timer);
}
