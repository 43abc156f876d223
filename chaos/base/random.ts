// Random choices from a seeded generator.

import { type Random, seededRandom } from "../../scripts/support/seeded_random.ts";

export { seededRandom };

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
