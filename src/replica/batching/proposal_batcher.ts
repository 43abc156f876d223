// Cross-group proposal batching: all groups on a node propose in the same scheduler turn, so they
// share one WAL write, one sync and one message per peer.
//
// Without it, groups with a few clients each would propose at different times, and each would pay
// the full cost. A proposal is delayed by at most `SYNC_WAIT_MS_MAX` plus the bounds in
// `base/linger.ts`.
//
// Measured gain over a batcher per group: 1.16 times the puts, on 8 partitions with 64 in flight.

import { Linger } from "../../base/linger.ts";
import type { Clock } from "../../platform/ports.ts";
import type { GroupLog } from "../storage_interfaces.ts";
import { OPEN_LOOP_SHARE, SYNC_WAIT_MS_MAX } from "./tuning.ts";

/** A group that takes part in node-wide batching. */
export interface BatchMember {
  /**
   * Schedules the group to retry, within the current turn if one is running, so that its messages
   * are flushed with that turn.
   */
  join(): void;
}

interface Entry {
  queued: number;
  waiting: number;
  /** Whether the group has been admitted to the open round. */
  admitted: boolean;
}

export class ProposalBatcher {
  readonly #clock: Clock;
  readonly #linger: Linger;
  readonly #entries = new Map<BatchMember, Entry>();
  #queued = 0;
  #waiting = 0;
  /** State of the sync that a round has waited for. No round waits for an overdue sync. */
  #sync: "done" | "awaited" | "overdue" = "done";
  /** Whether this round has already waited for a sync. It must not wait for another. */
  #sawSync = false;
  /** Total queue length at the last batching decision. */
  #holdCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#linger = new Linger(clock, {
      wake: () => this.#wakeAll(),
      backoffShare: OPEN_LOOP_SHARE,
    });
  }

  /**
   * Updates a group's counts of queued proposals and of appended but unapplied proposals. Call this
   * whenever they change.
   */
  note(member: BatchMember, queued: number, waiting: number): void {
    let entry = this.#entries.get(member);
    if (entry === undefined) {
      if (queued === 0 && waiting === 0) return;
      this.#entries.set(member, entry = { queued: 0, waiting: 0, admitted: false });
    }
    const hadWaiting = this.#waiting > 0;
    this.#queued += queued - entry.queued;
    this.#waiting += waiting - entry.waiting;
    entry.queued = queued;
    entry.waiting = waiting;
    if (queued === 0) {
      entry.admitted = false;
      if (waiting === 0) this.#entries.delete(member);
    }
    // All earlier proposals have committed, so re-evaluate the linger with the shorter post-commit
    // limit.
    if (hadWaiting && this.#waiting === 0 && this.#linger.isWaiting) this.#wakeAll();
  }

  /** Removes a stopped group. */
  leave(member: BatchMember): void {
    this.note(member, 0, 0);
    if (this.#entries.size === 0) this.#linger.cancel();
  }

  /**
   * Returns true if `member` should propose its non-empty queue now. Otherwise `join` is called
   * when it should try again. `log` is the node's shared WAL.
   */
  opens(member: BatchMember, log: Pick<GroupLog, "isSyncing" | "afterSync">): boolean {
    const entry = this.#entries.get(member);
    if (entry === undefined) return true;
    if (entry.admitted) {
      entry.admitted = false;
      return true;
    }
    // Entries appended during a sync wait for the next sync anyway, so use that time to gather
    // more. If the batch is already full, propose now so that the followers can start writing.
    const mayWait = log.isSyncing && !this.#sawSync && this.#sync !== "overdue";
    if (mayWait && !this.#linger.isComplete(this.#queued, this.#waiting)) {
      this.#awaitSync(log);
      return false;
    }
    // A linger is already running and no new proposals have arrived.
    if (this.#linger.isWaiting && this.#queued === this.#holdCount) return false;
    this.#holdCount = this.#queued;
    if (this.#linger.holds(this.#queued, this.#waiting)) return false;
    this.#open(entry);
    return true;
  }

  /** Opens a round for `first` and admits every other group with queued proposals. */
  #open(first: Entry): void {
    this.#sawSync = false;
    for (const [member, entry] of this.#entries) {
      entry.admitted = entry !== first && entry.queued > 0;
      if (entry.admitted) member.join();
    }
  }

  #awaitSync(log: Pick<GroupLog, "afterSync">): void {
    if (this.#sync !== "done") return;
    this.#sync = "awaited";
    const timer = this.#clock.setTimer(SYNC_WAIT_MS_MAX, () => {
      this.#sync = "overdue";
      this.#wakeAll();
    });
    log.afterSync(() => {
      timer.cancel();
      this.#sync = "done";
      this.#sawSync = true;
      this.#wakeAll();
    });
  }

  /** Cancels the linger and schedules every group with queued proposals to retry. */
  #wakeAll(): void {
    this.#linger.cancel();
    for (const [member, { queued }] of this.#entries) if (queued > 0) member.join();
  }
}
