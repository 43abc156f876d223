// Lock check on a partition's leader: rejects commands that conflict with two-phase commit locks
// before they enter the log (invariants: lock-all-keys, leader-knows-locks). A batch is rejected as
// a unit, so that writes sent together keep their order.
//
// The store knows only the locks of applied prepares, so the gate also tracks prepares that are
// proposed but not yet applied. The store rejects any conflict that the gate misses.

import { assert } from "../../base/assert.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Replica } from "../../replica/replica.ts";
import { type Applied, type Command, type Key, type Store, touchedBy } from "../../store/mod.ts";
import type { Claims } from "../../store/txn/claims.ts";
import { listLockedAccesses } from "../../store/txn/conflicts.ts";
import { conflictsWith, type RangeLock } from "../../store/txn/lock_table.ts";
import { listLockedRanges } from "../../store/txn/participant_state.ts";
import type { PrepareCommand } from "../../store/types.ts";
import { busy, failure } from "../api/errors.ts";
import type { Failure } from "../api/api_types.ts";

type GatedReplica = Pick<Replica<Applied>, "appliedIndex" | "appliedTerm" | "term" | "core">;

export class TxnLockGate {
  readonly #replica: GatedReplica;
  readonly #store: Store;
  /** For each key, the number of prepares that are proposed but not yet applied. */
  #pendingLocks = new Map<Key, number>();
  /** The keys of the large ones among those prepares, which `#pendingLocks` omits. */
  #largePending = new Set<Claims>();
  /** Ranges that those prepares lock. The start of each is also in `#pendingLocks`. */
  #pendingRanges = new Set<RangeLock>();
  /**
   * Prepares whose outcome is unknown. If they are ever applied, that happens at or before `index`.
   */
  #lost: { readonly index: LogIndex; readonly leave: () => void }[] = [];

  constructor(replica: GatedReplica, store: Store) {
    this.#replica = replica;
    this.#store = store;
  }

  /** Forgets the pending prepares. Call when leadership is gained or lost. */
  reset(): void {
    this.#pendingLocks = new Map();
    this.#largePending = new Set();
    this.#pendingRanges = new Set();
    this.#lost = [];
  }

  /** Whether a conflict is possible. If not, callers can skip decoding their commands. */
  get mayConflict(): boolean {
    return this.#store.transactions.locks.size > 0 || this.#pendingLocks.size > 0 ||
      this.#largePending.size > 0 || !this.#isSettled;
  }

  /** Whether the entries of earlier terms, which may take locks, have all been applied. */
  get #isSettled(): boolean {
    const { appliedTerm, term } = this.#replica;
    return appliedTerm === term;
  }

  /** Returns why the commands cannot be proposed now, or undefined if they have no conflict. */
  checkLocks(commands: Iterable<Command>): Failure | undefined {
    if (!this.#isSettled) {
      return failure(
        "busy",
        "none",
        "the new leader is still applying the entries of earlier terms",
      );
    }
    this.#forgetLost();
    const keys = new Set<Key>();
    for (const command of commands) {
      for (const key of this.#store.lockedFor(command)) keys.add(key);
      for (const key of this.#comingFor(command)) keys.add(key);
    }
    return keys.size === 0 ? undefined : busy([...keys]);
  }

  *#comingFor(command: Command): Generator<Key> {
    if (this.#pendingLocks.size > 0) yield* this.#findPending(command, this.#pendingLocks);
    for (const claims of this.#largePending) yield* this.#findPending(command, claims);
  }

  *#findPending(command: Command, coming: Claims | Map<Key, number>): Generator<Key> {
    const ranges = [...this.#pendingRanges];
    if ("key" in command) {
      const write = { start: command.key, isRange: false, writes: true };
      if (coming.has(command.key) || ranges.some((range) => conflictsWith(write, range))) {
        yield command.key;
      }
    } else {
      for (const access of listLockedAccesses(command, this.#store.level)) {
        const { start, end, isRange } = access;
        if (ranges.some((range) => conflictsWith(access, range))) yield start;
        if (!isRange && coming.has(start)) yield start;
        if (!isRange) continue;
        for (const key of coming.keys()) {
          if (key >= start && (end === undefined || key < end)) yield key;
        }
      }
    }
  }

  /**
   * Treats the keys of a proposed prepare as locked. When the proposal completes, call the returned
   * function with whether its outcome is known. `claims` are those of a large prepare without
   * ranges.
   */
  enter(command: PrepareCommand, claims?: Claims): (isKnown: boolean) => void {
    const coming = this.#pendingLocks;
    const large = this.#largePending;
    if (claims !== undefined) large.add(claims);
    const keys = claims === undefined ? touchedBy(command.txn).map(({ start }) => start) : [];
    for (const key of keys) coming.set(key, (coming.get(key) ?? 0) + 1);
    const pendingRanges = this.#pendingRanges;
    const ranges = listLockedRanges(command);
    for (const range of ranges) pendingRanges.add(range);
    const leave = () => {
      if (claims !== undefined) large.delete(claims);
      for (const range of ranges) pendingRanges.delete(range);
      for (const key of keys) {
        const left = coming.get(key)! - 1;
        assert(left >= 0, "a prepare must leave the gate only once");
        if (left === 0) coming.delete(key);
        else coming.set(key, left);
      }
    };
    return (isKnown) => {
      if (isKnown) leave();
      else this.#lost.push({ index: this.#replica.core.lastIndex, leave });
    };
  }

  #forgetLost(): void {
    if (this.#lost.length === 0) return;
    const { appliedIndex } = this.#replica;
    for (const { index, leave } of this.#lost) if (index <= appliedIndex) leave();
    this.#lost = this.#lost.filter(({ index }) => index > appliedIndex);
  }
}
