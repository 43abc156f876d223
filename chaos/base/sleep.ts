// Interruptible sleep.

import { sleep } from "../../scripts/support/wait.ts";

export { sleep, until } from "../../scripts/support/wait.ts";

const SLICE_MS = 50;

/** Sleeps for `durationMs`, returning within `SLICE_MS` after `stopped` becomes true. */
export async function sleepUnlessAborted(
  durationMs: number,
  stopped: () => boolean,
): Promise<void> {
  const endMs = performance.now() + durationMs;
  for (;;) {
    const leftMs = endMs - performance.now();
    if (leftMs <= 0 || stopped()) return;
    await sleep(Math.min(SLICE_MS, leftMs));
  }
}
