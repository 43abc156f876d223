// Incremental range deletion: the replicated progress of running and recently finished deletions.
//
// A deletion advances in bounded steps, so any leader can continue it. It is not atomic. It removes
// only keys that were written before its first entry (invariant: incremental-range-deletion).

import type { Revision } from "../base/ids.ts";
import { Level } from "../base/levels.ts";
import { CLEARINGS_MAX, IDEMPOTENCY_RETENTION_MS } from "../base/limits.ts";
import { isLiveAt } from "./comparisons.ts";
import type { LockTable } from "./txn/lock_table.ts";
import type { Records } from "./records/records.ts";
import type { Key, PartitionTimeMs, SteadyTimeMs } from "./types.ts";

/** Immutable state of one range deletion. */
export interface RangeDeletion {
  /**
   * Revision of the entry that started the deletion. Only keys with a lower revision are removed.
   */
  readonly id: Revision;
  /** Key at which the next step starts. */
  readonly next: Key;
  /** Exclusive end of the range, or `""` for no bound. */
  readonly end: Key;
  readonly deletedCount: number;
  /** Steady time at which this record is dropped. It is set when the deletion finishes. */
  readonly forgottenMs?: SteadyTimeMs;
}

export class RangeDeletions {
  /** Deletions in ascending order of ID. */
  #all: readonly RangeDeletion[];

  constructor(all: readonly RangeDeletion[] = []) {
    this.#all = all;
  }

  /** Returns a copy in constant time. The array is never modified in place, so it can be shared. */
  clone(): RangeDeletions {
    return new RangeDeletions(this.#all);
  }

  all(): readonly RangeDeletion[] {
    return this.#all;
  }

  get(id: Revision): RangeDeletion | undefined {
    return this.#all.find((deletion) => deletion.id === id);
  }

  /** Oldest unfinished deletion. */
  get current(): RangeDeletion | undefined {
    return this.#all.length === 0
      ? undefined
      : this.#all.find(({ forgottenMs }) => forgottenMs === undefined);
  }

  /** Adds a deletion with the highest ID so far. Returns false if too many are unfinished. */
  begin(clearing: RangeDeletion): boolean {
    if (this.#all.length >= CLEARINGS_MAX) {
      const done = this.#all.findIndex(({ forgottenMs }) => forgottenMs !== undefined);
      if (done < 0) return false;
      this.#all = this.#all.toSpliced(done, 1);
    }
    this.#all = [...this.#all, clearing];
    return true;
  }

  /** Replaces the deletion that has the same ID. */
  update(clearing: RangeDeletion): void {
    this.#all = this.#all.map((deletion) => deletion.id === clearing.id ? clearing : deletion);
  }

  /** Marks a deletion as finished, and starts its retention period. */
  finish(clearing: RangeDeletion, steadyMs: SteadyTimeMs): void {
    this.update({ ...clearing, forgottenMs: steadyMs + IDEMPOTENCY_RETENTION_MS });
  }

  /** Drops finished deletions whose retention has expired. */
  purge(steadyMs: SteadyTimeMs): void {
    if (this.#all.length === 0) return;
    const isOver = ({ forgottenMs }: RangeDeletion) =>
      forgottenMs !== undefined && forgottenMs <= steadyMs;
    if (this.#all.some(isOver)) this.#all = this.#all.filter((deletion) => !isOver(deletion));
  }
}

/** An unfinished deletion, and the locked key at which its next step would stop at once. */
export interface PendingDeletion {
  readonly deletion: RangeDeletion;
  readonly lockedKey: Key | undefined;
}

/** Returns whether a deletion must stop at the key. A range may be locked without its keys. */
function isLocked(locks: LockTable, key: Key, level: number): boolean {
  return locks.has(key) ||
    level >= Level.Unattended &&
      locks.isBlockedByRange({ start: key, isRange: false, writes: true });
}

/**
 * Returns the deletions that a step may advance, oldest first. Below feature level `Reservations`
 * that is only the oldest, so a locked key in its range holds up all others.
 */
export function listPendingDeletions(
  deletions: RangeDeletions,
  records: Records,
  locks: LockTable,
  level: number,
): PendingDeletion[] {
  const unfinished = deletions.all().filter(({ forgottenMs }) => forgottenMs === undefined);
  return unfinished.slice(0, level < Level.Reservations ? 1 : Infinity).map((deletion) => {
    const { next, end } = deletion;
    const [first] = locks.size === 0 ? [] : records.range(next, end === "" ? undefined : end);
    return {
      deletion,
      lockedKey: first && isLocked(locks, first.key, level) ? first.key : undefined,
    };
  });
}

/**
 * Plans the next step of a deletion, which scans up to `limit` records and stops at a locked key.
 * Returns the keys to remove and the start of the following step, which is undefined at the end of
 * the range.
 */
export function planDeletionStep(
  { id, next, end }: RangeDeletion,
  records: Records,
  timeMs: PartitionTimeMs,
  limit: number,
  locks: LockTable,
  level: number,
): { readonly doomed: readonly Key[]; readonly next: Key | undefined } {
  const victims: Key[] = [];
  let last: Key | undefined;
  let examined = 0;
  for (const record of records.range(next, end === "" ? undefined : end)) {
    if (examined === limit) break;
    // The next step starts at the locked key, whose transaction is still unresolved.
    if (isLocked(locks, record.key, level)) return { doomed: victims, next: record.key };
    examined++;
    last = record.key;
    // Expired keys are left to the reaper, and keys written after the deletion started are kept.
    if (record.revision < id && isLiveAt(record, timeMs)) victims.push(last);
  }
  // Appending a zero byte gives the immediate successor of a key.
  return {
    doomed: victims,
    next: examined < limit || last === undefined ? undefined : last + "\0",
  };
}
