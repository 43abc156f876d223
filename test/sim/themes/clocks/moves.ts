// Moves of all wall clocks at once, which the fault model of one wrong clock does not cover.

import type { SeededRandom } from "../../world/random.ts";

/**
 * In a `correction`, the true time stays. During a `sleep` of all machines it passes, while their
 * monotonic clocks and timers stand still.
 */
export interface ClockMove {
  readonly atMs: number;
  readonly kind: "correction" | "sleep";
  readonly byMs: number;
}

export interface ClockOptions {
  readonly moves: readonly ClockMove[];
}

const SIZES_MS = [700, 5000, 3_600_000];

/** Draws one to three moves within `durationMs`. Some of them undo the correction before. */
export function drawClockMoves(random: SeededRandom, durationMs: number): ClockMove[] {
  const timesMs = Array.from(
    { length: 1 + random.int(3) },
    () => random.int(Math.ceil(0.8 * durationMs)),
  );
  const moves: ClockMove[] = [];
  for (const atMs of timesMs.sort((a, b) => a - b)) {
    const [last, sizeMs] = [moves.at(-1), random.pick(SIZES_MS)];
    const kind = random.pick(["correction", "correction", "sleep"] as const);
    const isUndone = last?.kind === "correction" && random.chance(0.3);
    const correctionMs = isUndone ? -last.byMs : random.pick([-sizeMs, sizeMs]);
    moves.push({ atMs, kind, byMs: kind === "sleep" ? sizeMs : correctionMs });
  }
  return moves;
}
