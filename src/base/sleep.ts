// Waits on the platform's clock, so that the simulator controls the wait.

interface TimerSource {
  setTimer(delayMs: number, callback: () => void): unknown;
}

/** Resolves after `durationMs` on `clock`. */
export function sleep(clock: TimerSource, durationMs: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(durationMs, resolve));
}
