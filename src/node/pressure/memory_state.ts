// The state machine of the memory guard, as one pure transition function. The first row that holds
// names the next phase:
//
// 1. `evicting`: live data has reached the limit, and cache entries can make room. Writes wait.
// 2. `full`: the node seems full, and either was full or has confirmed it. Writes are rejected.
// 3. `confirming`: the node seems full. Writes wait for `DRAIN_MS`, so that those in flight end,
//    and the guard then collects garbage and measures again.
// 4. `freeing`: the process uses too much, for garbage or for work in flight. Writes wait.
// 5. `short`: the stores approach the limit. The node compacts them and trims their histories.
// 6. `ok`.
//
// A node seems full if no cache entry can make room, and either its live data has reached the limit
// or an excess that no account explains has lasted for `EXCESS_MS_MAX` (invariant:
// only-live-data-rejects). A full node stays so down to `MEMORY_RESUME_SHARE` of the limit.

import { MEMORY_RESUME_SHARE, MEMORY_SHORT_SHARE } from "../../base/limits.ts";

/** Time for which writes wait before the overhead is measured without them. */
export const DRAIN_MS = 300;
/** Time after which an excess that has not passed makes the node full. */
export const EXCESS_MS_MAX = 3_000;

export type MemoryPhase = "ok" | "short" | "evicting" | "freeing" | "confirming" | "full";

export interface GuardState {
  readonly phase: MemoryPhase;
  /** Time at which the phase began. */
  readonly sinceMs: number;
  /** Time since which the process has had an unexplained excess, or undefined if it has none. */
  readonly excessSinceMs: number | undefined;
  /**
   * Whether new writes should wait unread, so that the buffers of those in flight are freed. That
   * holds for a full node too, which must read a write before it can reject it.
   */
  readonly isDraining: boolean;
}

export interface MemorySample {
  readonly nowMs: number;
  /** Fraction of the limit that the overhead and the stores take, with garbage and histories. */
  readonly heldFill: number;
  /** The same without what compaction, trimming and tiering can free. */
  readonly liveFill: number;
  /** Whether the process uses too much, and whether the ledger's accounts are the reason. */
  readonly excess: "none" | "accounted" | "unexplained";
  /** Whether the eviction of cache entries can make room. */
  readonly canEvict: boolean;
  /** Whether the sample is free of garbage and of the buffers of writes in flight. */
  readonly isConfirmed: boolean;
}

export const INITIAL_STATE: GuardState = {
  phase: "ok",
  sinceMs: -Infinity,
  excessSinceMs: undefined,
  isDraining: false,
};

/** Returns the state that follows `previous` after a measurement. */
export function decideMemoryState(previous: GuardState, sample: MemorySample): GuardState {
  const { nowMs, excess } = sample;
  const excessSinceMs = excess === "unexplained" ? previous.excessSinceMs ?? nowMs : undefined;
  const isExcessLasting = nowMs - (excessSinceMs ?? nowMs) > EXCESS_MS_MAX;
  const phase = decidePhase(previous.phase === "full", isExcessLasting, sample);
  return {
    phase,
    sinceMs: phase === previous.phase ? previous.sinceMs : nowMs,
    excessSinceMs,
    isDraining: phase === "confirming" || excess !== "none" && !isExcessLasting,
  };
}

function decidePhase(
  wasFull: boolean,
  isExcessLasting: boolean,
  { heldFill, liveFill, excess, canEvict, isConfirmed }: MemorySample,
): MemoryPhase {
  if (canEvict && liveFill >= 1) return "evicting";
  const seemsFull = !canEvict &&
    (isExcessLasting || liveFill >= (wasFull ? MEMORY_RESUME_SHARE : 1));
  if (seemsFull) return wasFull || isConfirmed ? "full" : "confirming";
  if (excess !== "none") return "freeing";
  return heldFill >= MEMORY_SHORT_SHARE ? "short" : "ok";
}

/** Returns whether writes have waited for so long that a collection would confirm a sample. */
export function isDrained({ phase, sinceMs }: GuardState, nowMs: number): boolean {
  return (phase === "confirming" || phase === "evicting") && nowMs - sinceMs >= DRAIN_MS;
}
