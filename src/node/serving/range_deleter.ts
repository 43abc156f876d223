// Drives incremental range deletions on a partition's leader. It proposes one step at a time,
// including for deletions that an earlier leader started, and responds to the waiting clients when
// a deletion completes. The store implements the steps.
//
// A step stops at a locked key. Transactions that share a lock might never leave the key free,
// so the deletion then waits in the lock queue like a write (invariant: plain-requests-first).
//
// A held deletion is resumed by its sender. The leader does so if the sender has not in time.

import { registerGauges } from "../../base/gauges.ts";
import { assert } from "../../base/assert.ts";
import type { Revision } from "../../base/ids.ts";
import { CLEAR_BATCH_KEYS, CLEAR_HOLD_MS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Applied, Key, Store } from "../../store/mod.ts";
import { busy, failure } from "../api/errors.ts";
import type { Failure, Respond } from "../api/api_types.ts";
import type { PartitionTime } from "../../time/partition_time.ts";
import type { Proposer } from "./proposer.ts";
import type { RemovalPacer } from "./removal_pacer.ts";
import type { TxnLockGate } from "./txn_lock_gate.ts";
import type { TxnLockQueue } from "./txn_lock_queue.ts";

interface RangeDeleterDeps {
  readonly clock: Clock;
  readonly partition: { readonly appliedIndex: number };
  readonly store: Store;
  readonly time: PartitionTime;
  readonly proposer: Proposer;
  readonly pacer: Pick<RemovalPacer, "isPaused" | "noteBatch">;
  readonly gate: Pick<TxnLockGate, "checkLocks">;
  readonly queue: Pick<TxnLockQueue, "waitForLocks">;
}

/**
 * Time before the deadline at which a lasting lock is reported, so that a forwarding node still
 * hears of it.
 */
const LOCK_REPORT_MS = 250;

/** A client that waits for a range deletion to complete. */
interface Waiter {
  readonly applied: Applied;
  readonly id: number;
  readonly deadlineMs: number;
  /** Time from which a key that has been locked since the previous check ends the wait. */
  readonly reportMs: number;
  lockedKey?: Key | undefined;
  readonly done: Respond<Applied>;
}

export class RangeDeleter {
  readonly #deps: RangeDeleterDeps;
  #stepsInFlight = 0;
  /** The keys for which a step waits in the lock queue. */
  readonly #awaitedKeys = new Set<Key>();
  #waiters: Waiter[] = [];
  /** For each held deletion, the time at which this leader resumes it. */
  #resumeAtMs = new Map<Revision, number>();

  constructor(deps: RangeDeleterDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "waiters for range deletions": () => this.#waiters.length });
  }

  /**
   * Responds to waiters and proposes the next step. Call on every tick, and when leadership may
   * have changed.
   */
  tick(): void {
    const { clock, pacer, store, time } = this.#deps;
    if (this.#waiters.length > 0) this.#respondToWaiters(clock.monotonicMs());
    if (this.#stepsInFlight > 0 || !store.isClearing || !time.isLeading || pacer.isPaused) return;
    this.#resumeOverdue();
    const pending = store.listPendingDeletions();
    for (const { lockedKey } of pending) if (lockedKey !== undefined) this.#awaitLock(lockedKey);
    if (pending.some(({ lockedKey }) => lockedKey === undefined)) this.#step();
  }

  #resumeOverdue(): void {
    const { clock, proposer, store } = this.#deps;
    const nowMs = clock.monotonicMs();
    const before = this.#resumeAtMs;
    this.#resumeAtMs = new Map();
    for (const id of store.listHeldDeletions()) {
      const atMs = before.get(id) ?? nowMs + CLEAR_HOLD_MS_MAX;
      if (nowMs < atMs) this.#resumeAtMs.set(id, atMs);
      else proposer.proposeOwn({ kind: "clearResume", id }, () => {});
    }
  }

  #step(): void {
    this.#stepsInFlight++;
    const { clock, pacer, proposer, store } = this.#deps;
    const proposedMs = clock.monotonicMs();
    const before = store.listPendingDeletions();
    proposer.proposeOwn({ kind: "clearStep", limit: CLEAR_BATCH_KEYS }, (result) => {
      this.#stepsInFlight--;
      assert(this.#stepsInFlight >= 0, "a proposal must end only once");
      if (result !== undefined && store.isClearing) {
        // A small deletion must not make the next one pause for as long as after a full batch.
        let removedCount = 0;
        for (const { deletion } of before) {
          const after = store.clearing(deletion.id) ?? deletion;
          removedCount += after.deletedCount - deletion.deletedCount;
        }
        pacer.noteBatch(removedCount, proposedMs);
      }
      // A rejected step, for example during a leadership transfer, is retried on the next tick.
      if (result !== undefined) this.tick();
    });
  }

  /** Proposes a step as soon as the key is free. If the queue gives up, the next tick retries. */
  #awaitLock(key: Key): void {
    if (this.#awaitedKeys.has(key)) return;
    this.#awaitedKeys.add(key);
    const { gate, queue } = this.#deps;
    queue.waitForLocks(busy([key]), {
      accesses: [{ start: key, isRange: false, writes: true }],
      sizeBytes: key.length,
      deadlineMs: Infinity,
      attempt: () => {
        const locked = gate.checkLocks([{ kind: "delete", key }]);
        if (locked !== undefined) return locked;
        this.#awaitedKeys.delete(key);
        this.#step();
      },
      reject: () => this.#awaitedKeys.delete(key),
    });
  }

  /** Waits for a range deletion that this or an earlier attempt started. `done` runs once. */
  await(applied: Applied, id: number, deadlineMs: number, done: Waiter["done"]): void {
    const leftMs = deadlineMs - this.#deps.clock.monotonicMs();
    const reportMs = deadlineMs - Math.min(LOCK_REPORT_MS, leftMs / 4);
    this.#waiters.push({ applied, id, deadlineMs, reportMs, done });
    this.tick();
  }

  /**
   * Responds to the waiters whose deletion has completed, whose deadline has passed, whose leader
   * has changed, or whose deletion stands at a lock shortly before the deadline.
   */
  #respondToWaiters(nowMs: number): void {
    const { partition, store, time } = this.#deps;
    const waiting = this.#waiters;
    this.#waiters = [];
    const lockedKeys = new Map(
      store.listPendingDeletions().map(({ deletion, lockedKey }) => [deletion.id, lockedKey]),
    );
    for (const waiter of waiting) {
      const { id, deadlineMs, reportMs, done } = waiter;
      // The keys still existed at the index of the entry that started the deletion.
      const applied = {
        ...waiter.applied,
        appliedIndex: Math.max(waiter.applied.appliedIndex, partition.appliedIndex),
      };
      const clearing = store.clearing(id);
      if (clearing === undefined) done({ ...applied, result: { kind: "cleared", id } });
      else if (clearing.forgottenMs !== undefined) {
        const { deletedCount } = clearing;
        done({ ...applied, result: { kind: "cleared", id, deletedCount } });
      } else if (!time.isLeading) done(unfinished("the new leader continues the deletion"));
      else {
        // The key lets a caller that would wait again see that the deletion does not advance.
        const key = lockedKeys.get(id);
        const isStuck = key !== undefined && key === waiter.lockedKey;
        waiter.lockedKey = key;
        const locked = key !== undefined && { keys: [key] };
        if (nowMs < (isStuck ? reportMs : deadlineMs)) this.#waiters.push(waiter);
        else done({ ...unfinished("the deletion continues"), ...locked });
      }
    }
  }
}

function unfinished(more: string): Failure {
  return failure("timeout", "unknown", `the range was not cleared within the deadline; ${more}`);
}
