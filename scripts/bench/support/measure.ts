// Measurement helpers for benchmarks: closed loops, alternating rounds and summary statistics.

import process from "node:process";

/** Returns the user and system CPU time of this process. */
export function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

export { quantile } from "../../../src/base/quantile.ts";

/**
 * Returns the median of the per-round ratios. Pairing by round cancels out changes in machine load.
 */
export function ratio(own: readonly number[], other: readonly number[]): number {
  return median(own.map((value, round) => value / other[round]));
}

/**
 * Runs each contender once per round, rotating the order. Background load then affects all
 * contenders alike, and none always runs first.
 */
export async function alternateRounds<Name extends string, Result>(
  rounds: number,
  contenders: Readonly<Record<Name, () => Promise<Result>>>,
): Promise<Record<Name, Result[]>> {
  const names = Object.keys(contenders) as Name[];
  const results = Object.fromEntries(names.map((name) => [name, []])) as unknown as Record<
    Name,
    Result[]
  >;
  for (let round = 0; round < rounds; round++) {
    for (let i = 0; i < names.length; i++) {
      const name = names[(round + i) % names.length];
      results[name].push(await contenders[name]());
    }
  }
  return results;
}

export interface Loop {
  readonly count: number;
  readonly perSecond: number;
}

/**
 * Runs `inFlight` concurrent clients for `seconds`. Each starts a new call when its previous one
 * returns.
 */
export async function closedLoop(
  inFlight: number,
  seconds: number,
  call: (n: number) => Promise<unknown>,
): Promise<Loop> {
  const startedMs = performance.now();
  let started = 0;
  let count = 0;
  await Promise.all(Array.from({ length: inFlight }, async () => {
    while (performance.now() < startedMs + 1000 * seconds) {
      await call(started++);
      count++;
    }
  }));
  return { count, perSecond: 1000 * count / (performance.now() - startedMs) };
}

/** Returns the duration of one call. */
export async function timeMs(call: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await call();
  return performance.now() - startedMs;
}
