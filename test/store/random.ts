// Seeded random number generator (mulberry32, by Tommy Ettinger) for tests of the store's tables.

/** Returns a function that draws an integer in [0, below). */
export function generator(seed: number): (below: number) => number {
  return (below) => {
    seed = (seed + 0x6d2b79f5) | 0;
    let t = Math.imul(seed ^ seed >>> 15, 1 | seed);
    t = (t + Math.imul(t ^ t >>> 7, 61 | t)) ^ t;
    return ((t ^ t >>> 14) >>> 0) % below;
  };
}
