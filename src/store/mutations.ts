// Primitive state changes that all commands share: writing and removing a key, publishing the
// change to watchers, and advancing partition time. They run only while an entry is being applied.

import type { Revision } from "../base/ids.ts";
import { Level } from "../base/levels.ts";
import { isSparedLibrary } from "../base/library_keys.ts";
import type { Touched } from "./commands/operation.ts";
import { isLiveAt } from "./comparisons.ts";
import { isLagging, noteDueTime, protectExpiry } from "./clock_lag.ts";
import { isPinned } from "./lease_pins.ts";
import { isAhead, isLocked } from "./range_deletions.ts";
import type { RecordAddress } from "./records/record_heap.ts";
import type { Removal } from "./records/record_page.ts";
import type { StoredRecord } from "./records/records.ts";
import type { PartitionState } from "./state.ts";
import type { Key, PartitionTimeMs } from "./types.ts";
import type { CommandValue, StoredValue } from "./value.ts";

/**
 * Returns a key's live record before a write, and reaps it if it has expired (invariant:
 * logical-expiry).
 */
export function getLiveOrReap(state: PartitionState, key: Key): StoredRecord | undefined {
  const record = state.records.get(key);
  if (record === undefined || isLiveAt(record, state.timeMs)) return record;
  removeKey(state, record, "expire");
  return undefined;
}

/**
 * Removes the keys among `accesses` that a range deletion has doomed, so that a command finds them
 * absent (invariant: deleted-data-stays-deleted).
 */
export function removeDoomed(state: PartitionState, accesses: readonly Touched[]): void {
  const { clearings, level, records, transactions: { locks } } = state;
  if (level < Level.Progress) return;
  const removedCounts = new Map<Revision, number>();
  for (const { start: key, isRange } of accesses) {
    const record = isRange ? undefined : records.get(key);
    if (record === undefined || !isLiveAt(record, state.timeMs)) continue;
    const id = clearings.unfinished.find((one) =>
      record.revision < one.id && isAhead(one, key) && !isSparedLibrary(one.next, key, level)
    )?.id;
    // A lock on a range or from a lower level can cover a doomed key, which a step then removes.
    if (id === undefined || isLocked(locks, key, level)) continue;
    removeKey(state, { key }, "delete");
    removedCounts.set(id, (removedCounts.get(id) ?? 0) + 1);
  }
  for (const [id, count] of removedCounts) {
    const deletion = clearings.get(id)!;
    clearings.update({ ...deletion, deletedCount: deletion.deletedCount + count });
    // The transaction may have been evaluated on the removed records.
    state.evaluatedAhead = undefined;
  }
}

/** Writes a key whose live record is `live`, and returns the result of the put. */
export function putKey(state: PartitionState, operation: {
  readonly key: Key;
  readonly value: CommandValue;
  readonly contentType: string;
  readonly ttlMs?: number;
}, live: StoredRecord | undefined): { kind: "put"; created: boolean; revision: Revision } {
  const { key, value, contentType, ttlMs } = operation;
  writeRecord(state, key, value, contentType, ttlMs, live);
  return { kind: "put", created: live === undefined, revision: state.index };
}

/** Writes a record at the current revision. An existing key keeps its create revision. */
export function writeRecord(
  state: PartitionState,
  key: Key,
  value: CommandValue | StoredValue,
  contentType: string,
  ttlMs: number | undefined,
  live: StoredRecord | undefined,
): void {
  const revision = state.index;
  const createRevision = live?.createRevision ?? revision;
  const expiresAtMs = startTtl(state, ttlMs);
  noteDueTime(state, key);
  emitChange(
    state,
    state.records.set({ key, value, contentType, revision, createRevision, expiresAtMs }),
  );
}

/** Returns the expiry of a TTL that starts now, clamped to a safe integer for snapshots. */
export function startTtl(
  state: PartitionState,
  ttlMs: number | undefined,
): PartitionTimeMs | undefined {
  if (ttlMs === undefined) return undefined;
  return Math.min(state.timeMs + ttlMs, Number.MAX_SAFE_INTEGER);
}

/** Removes an existing key and publishes the event. */
export function removeKey(
  state: PartitionState,
  { key }: { readonly key: Key },
  kind: Removal,
  redisEvents?: string,
): void {
  emitChange(state, state.records.remove(key, kind, state.index), false, redisEvents);
}

/**
 * Publishes the change at the address `address` to the history and the listener, and detaches its
 * key from any lease. Its expiry holds a lag back, unless it `survivesStep` (invariant: clock-lag).
 */
export function emitChange(
  state: PartitionState,
  address: RecordAddress,
  survivesStep = false,
  redisEvents?: string,
): void {
  if (state.leases.keyCount > 0) {
    const { heap } = state.records;
    state.leases.detach(heap.pageOf(address).key(heap.offsetOf(address)));
  }
  if (isLagging(state) && !survivesStep) protectExpiry(state, state.records.expiryAt(address));
  const subIndex = state.subIndex++;
  state.history.append(address, subIndex, state.level, redisEvents);
  state.pastVersions.record(address, subIndex, state.documentSizeBytesMax);
  state.pastVersions.evictBefore(state.history.floorRevision);
  state.onEvent?.(state.history.eventAt(address, subIndex));
}

/** Advances to the partition time of a command, and purges state whose retention has expired. */
export function advanceTo(state: PartitionState, timeMs: PartitionTimeMs): void {
  advanceClock(state, timeMs);
  const steadyMs = state.steadyMs;
  state.idempotencyTable.purge(steadyMs);
  state.clearings.purge(steadyMs);
}

/** Advances partition time, and revokes the leases that have expired. */
function advanceClock(state: PartitionState, timeMs: PartitionTimeMs): void {
  if (timeMs <= state.timeMs) return;
  // All time that a leader's first entry adds counts as a step, so a lease never expires early.
  if (state.isFirstOfTerm && state.level >= Level.Leases) {
    state.stepsMs += timeMs - state.timeMs;
  }
  state.timeMs = timeMs;
  endDueLeases(state);
}

/** Revokes the leases that are past their deadline and not pinned (invariant: pinned-leases). */
export function endDueLeases(state: PartitionState): void {
  if ((state.leases.nextEndMs ?? Infinity) > state.steadyMs) return;
  for (const lease of [...state.leases.due(state.steadyMs)]) {
    if (isPinned(state, lease)) continue;
    for (const key of state.leases.end(lease)) removeKey(state, { key }, "expire");
  }
}
