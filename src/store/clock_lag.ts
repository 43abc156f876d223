// The replicated lag of partition time behind the wall clock (invariant: clock-lag). A TTL that is
// set during a lag counts from the lagging time, so the lag can be made up only once all such TTLs
// have ended.

import { Level } from "../base/levels.ts";
import { NO_LAG, type PartitionState } from "./state.ts";
import type { ClockLagCommand, PartitionTimeMs } from "./types.ts";

/** Records the expiry of a record that is written during a lag. 0 means that it has none. */
export function protectExpiry(state: PartitionState, expiresAtMs: PartitionTimeMs): void {
  if (expiresAtMs <= state.lag.protectedUntilMs) return;
  state.lag = { ...state.lag, protectedUntilMs: expiresAtMs };
}

/** Returns whether a step of partition time would end no TTL that was set during the lag. */
export function mayCatchUp({ lag, records, timeMs, transactions }: PartitionState): boolean {
  if (transactions.preparedCount > 0) return false;
  return lag.protectedUntilMs <= timeMs || records.nextDueMs() === undefined;
}

/** Records a leader's measurement of the lag, or makes the lag up. */
export function applyClockLag(state: PartitionState, { lagMs, isExact }: ClockLagCommand): void {
  if (state.level < Level.Reservations) return;
  if (lagMs > 0 && !(isExact && mayCatchUp(state))) {
    state.lag = { ...state.lag, lagMs };
    return;
  }
  state.lag = NO_LAG;
  state.timeMs += lagMs;
  // The step must not shorten leases or sessions (invariant: steady-time).
  state.stepsMs += lagMs;
}
