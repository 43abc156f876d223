// Seeded pseudo-random generator (mulberry32), so that a run's choices are reproducible.

import type { Random } from "./types.ts";

/** Returns a deterministic generator of numbers in [0, 1). */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** Returns a uniform number in [low, high). */
export function between(random: Random, [low, high]: readonly [number, number]): number {
  return low + random() * (high - low);
}

/** Returns a uniform integer in [0, count). */
export function draw(random: Random, count: number): number {
  return Math.floor(random() * count);
}

/** Returns a random element of the non-empty array `items`. */
export function pick<T>(random: Random, items: readonly T[]): T {
  return items[draw(random, items.length)]!;
}

/** Returns a shuffled copy of `items`. */
export function shuffled<T>(random: Random, items: readonly T[]): T[] {
  const rest = [...items];
  return Array.from(items, () => rest.splice(draw(random, rest.length), 1)[0]!);
}
