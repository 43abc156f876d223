// The random choices of a command. They derive from one seed, which is drawn at its first use and
// travels with a forwarded command (invariant: choices-are-drawn-once). The commands of a script or
// transaction derive their seeds from its seed.

import type { PlanCall } from "./command.ts";

/** 2^32 divided by the golden ratio, the step of a SplitMix generator. */
const STEP = 0x9e3779b9;

/** MurmurHash3's finalizer, a bijection on 32 bits. */
function mix(state: number): number {
  state = Math.imul(state ^ state >>> 16, 0x85ebca6b);
  state = Math.imul(state ^ state >>> 13, 0xc2b2ae35);
  return (state ^ state >>> 16) >>> 0;
}

/** Returns the 32 random bits that every attempt of a command starts from. */
export function findSeed(call: PlanCall): number {
  const { context, parent, position = 0 } = call;
  return call.seed ??= parent === undefined
    ? Math.floor(context.random.float() * 2 ** 32)
    : mix(mix(findSeed(parent)) + position);
}

/** Returns a generator of integers in [0, bound), which repeats the draws of earlier attempts. */
export function replayDraws(call: PlanCall): (bound: number) => number {
  let state = findSeed(call);
  return (bound) => Math.floor(mix(state = state + STEP | 0) / 2 ** 32 * bound);
}
