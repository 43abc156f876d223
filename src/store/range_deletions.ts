// Incremental range deletion: the replicated progress of running and recently finished deletions.
//
// A deletion advances in bounded steps, so any leader can continue it. It removes only the keys
// that were written before its first entry, which are *doomed*. Readers can see a doomed key until
// a step reaches it (invariant: incremental-range-deletion).
//
// From feature level `Progress`, no write can carry a doomed key's content past the deletion
// (invariant: deleted-data-stays-deleted):
//
// - A command first removes the doomed keys that it names, as it does with expired keys.
// - A deletion starts only while its range has no lock, so no prepared transaction has read them.
// - Deletions that belong together start *held*, and are resumed once all have started. A held
//   deletion admits no transaction that could bring data in from another range or partition.

import type { Revision } from "../base/ids.ts";
import { Level } from "../base/levels.ts";
import { isSparedLibrary, LIBRARIES_RANGE } from "../base/library_keys.ts";
import { CLEARINGS_MAX, IDEMPOTENCY_RETENTION_MS } from "../base/limits.ts";
import type { Touched } from "./commands/operation.ts";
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
  /** Present until `clearResume`. A held deletion takes no step, so `next` is its range's start. */
  readonly isHeld?: true | undefined;
  /** Steady time at which this record is dropped. It is set when the deletion finishes. */
  readonly forgottenMs?: SteadyTimeMs;
}

export class RangeDeletions {
  /** Deletions in ascending order of ID. */
  #all: readonly RangeDeletion[] = [];
  #unfinished: readonly RangeDeletion[] = [];

  constructor(all: readonly RangeDeletion[] = []) {
    this.#set(all);
  }

  #set(all: readonly RangeDeletion[]): void {
    this.#all = all;
    this.#unfinished = all.filter(({ forgottenMs }) => forgottenMs === undefined);
  }

  /** Returns a copy. The array is never modified in place, so it can be shared. */
  clone(): RangeDeletions {
    return new RangeDeletions(this.#all);
  }

  all(): readonly RangeDeletion[] {
    return this.#all;
  }

  get(id: Revision): RangeDeletion | undefined {
    return this.#all.find((deletion) => deletion.id === id);
  }

  /** Unfinished deletions, oldest first. */
  get unfinished(): readonly RangeDeletion[] {
    return this.#unfinished;
  }

  /** Oldest unfinished deletion. */
  get current(): RangeDeletion | undefined {
    return this.#unfinished[0];
  }

  /** Adds a deletion with the highest ID so far. Returns false if too many are unfinished. */
  begin(clearing: RangeDeletion): boolean {
    if (this.#all.length >= CLEARINGS_MAX) {
      const done = this.#all.findIndex(({ forgottenMs }) => forgottenMs !== undefined);
      if (done < 0) return false;
      this.#all = this.#all.toSpliced(done, 1);
    }
    this.#set([...this.#all, clearing]);
    return true;
  }

  /** Replaces the deletion that has the same ID. */
  update(clearing: RangeDeletion): void {
    this.#set(this.#all.map((deletion) => deletion.id === clearing.id ? clearing : deletion));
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

/** Returns whether the key lies in the part of its range that a deletion has not passed yet. */
export function isAhead({ next, end }: RangeDeletion, key: Key): boolean {
  return key >= next && (end === "" || key < end);
}

/**
 * Returns the keys that a transaction must not write yet, because they lie in the range of a held
 * deletion, and the transaction also uses another range or, if it `isPart`, another partition.
 */
export function findHeldKeys(
  deletions: RangeDeletions,
  accesses: readonly Touched[],
  isPart: boolean,
): Key[] {
  return deletions.unfinished.flatMap((deletion) => {
    if (!deletion.isHeld) return [];
    const inside = accesses.filter(({ start }) => isAhead(deletion, start));
    const isConfined = !isPart && inside.length === accesses.length;
    return isConfined ? [] : inside.flatMap(({ start, writes }) => writes ? start : []);
  });
}

/** An unfinished deletion, and the locked key at which its next step would stop at once. */
export interface PendingDeletion {
  readonly deletion: RangeDeletion;
  readonly lockedKey: Key | undefined;
}

/** Returns whether a deletion must stop at the key. A range may be locked without its keys. */
export function isLocked(locks: LockTable, key: Key, level: number): boolean {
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
  const unfinished = deletions.unfinished.filter(({ isHeld }) => !isHeld);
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
  deletion: RangeDeletion,
  records: Records,
  timeMs: PartitionTimeMs,
  limit: number,
  locks: LockTable,
  level: number,
): { readonly doomed: readonly Key[]; readonly next: Key | undefined } {
  const { id, next, end } = deletion;
  const victims: Key[] = [];
  let last: Key | undefined;
  let examined = 0;
  for (const record of records.range(next, end === "" ? undefined : end)) {
    if (examined === limit) break;
    if (isSparedLibrary(deletion.next, record.key, level)) {
      const goesOn = isAhead(deletion, LIBRARIES_RANGE.end);
      return { doomed: victims, next: goesOn ? LIBRARIES_RANGE.end : undefined };
    }
    // The next step starts at the locked key, whose transaction is still unresolved.
    if (isLocked(locks, record.key, level)) return { doomed: victims, next: record.key };
    examined++;
    last = record.key;
    // Expired keys are left to the reaper, and keys written after the deletion started are kept.
    if (record.revision < id && isLiveAt(record, timeMs)) victims.push(last);
  }
  // Appending a zero byte gives the immediate successor of a key.
  // Reach: CLEAR_BATCH_KEYS
  return {
    doomed: victims,
    next: examined < limit || last === undefined ? undefined : last + "\0",
  };
}
