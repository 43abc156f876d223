// The type of a theme, and the building blocks of the themes that `run.ts` runs.

import type { Fault, Target } from "../faults/faults.ts";
import type { SimOptions } from "../schedule.ts";
import { SeededRandom } from "../world/random.ts";

/** The options and faults that a theme generates. */
export interface Plot {
  readonly options: SimOptions;
  readonly faults: readonly Fault[];
}

export type Theme = (random: SeededRandom, drawn: SimOptions) => Plot;

export const LEADER: Target = { leaderOf: 1 };

/** Calls `draw` at random times during the safety phase, `everyMs` apart on average. */
export function repeat(
  random: SeededRandom,
  options: SimOptions,
  everyMs: number,
  draw: (atMs: number) => readonly Fault[],
): Fault[] {
  const faults: Fault[] = [];
  for (let atMs = random.between(0, everyMs); atMs < options.safetyMs;) {
    faults.push(...draw(Math.round(atMs)));
    atMs += random.between(everyMs / 2, everyMs * 1.5);
  }
  return faults;
}

/**
 * Returns options for one partition on three nodes, with all clients contending for one or two
 * keys.
 */
export function contended(random: SeededRandom, drawn: SimOptions): SimOptions {
  return {
    ...drawn,
    nodes: 3,
    spares: 0,
    partitions: 1,
    clients: 8,
    keys: 1 + random.int(2),
    operationsPerSecond: 200,
    lostNode: -1,
  };
}

/** Returns faults that redeliver old Raft frames from every node throughout the safety phase. */
export function lateFrames(random: SeededRandom, { nodes, safetyMs }: SimOptions): Fault[] {
  const chance = random.pick([0.2, 0.5]);
  return Array.from({ length: nodes }, (_, from): Fault => {
    return { atMs: 0, kind: "late-frames", from, chance, durationMs: safetyMs };
  });
}
