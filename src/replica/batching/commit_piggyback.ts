// Piggybacks commit index updates by delaying empty appends for 2 to 10 ms.
//
// An empty append mainly carries the commit index, which the next non-empty append also carries.
// Sending it separately costs about as much CPU time as sending entries, just when the next request
// needs the CPU. Delayed updates of all groups on a node are flushed together, with another group's
// entries if possible. A follower that is known to wait for an update gets it at once.
//
// Raft tolerates delayed and dropped messages, so this does not affect safety.
//
// The measured gain is small: about 2% of the rate and the CPU time of puts, with 64 in flight.

import type { ReplicaId } from "../../base/ids.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { Message } from "../../raft/mod.ts";
import {
  COMMIT_UPDATE_DELAY_MS,
  COMMIT_UPDATE_DELAY_MS_MAX,
  PIGGYBACK_AFTER_MS,
} from "./tuning.ts";

/** Schedules the flushing of delayed commit updates for all groups on a node. */
export class CommitUpdateFlusher {
  readonly #clock: Clock;
  readonly #areEntriesComing: () => boolean;
  readonly #holders = new Set<DeferredCommitUpdates>();
  #sinceMs = 0;
  #timer: TimerHandle | undefined;

  /** Creates a flusher. `areEntriesComing` returns true while proposals are queued. */
  constructor(clock: Clock, areEntriesComing: () => boolean) {
    this.#clock = clock;
    this.#areEntriesComing = areEntriesComing;
  }

  /** Registers a group that has a delayed update. */
  held(holder: DeferredCommitUpdates): void {
    this.#holders.add(holder);
    if (this.#timer !== undefined) return;
    this.#sinceMs = this.#clock.monotonicMs();
    this.#wait();
  }

  /**
   * Starts the flush timer. After it fires, one more event loop iteration runs so that pending
   * client requests are read before checking for proposals.
   */
  #wait(): void {
    this.#timer = this.#clock.setTimer(COMMIT_UPDATE_DELAY_MS, () => {
      this.#timer = this.#clock.defer(() => {
        const heldMs = this.#clock.monotonicMs() - this.#sinceMs;
        if (heldMs < COMMIT_UPDATE_DELAY_MS_MAX && this.#areEntriesComing()) this.#wait();
        else this.#release();
      });
    });
  }

  /**
   * Flushes delayed updates when `sender` sends entries, because sharing that network write is
   * nearly free.
   */
  entriesSent(sender: DeferredCommitUpdates): void {
    if (
      this.#timer === undefined || this.#clock.monotonicMs() - this.#sinceMs < PIGGYBACK_AFTER_MS
    ) return;
    // If only the sender has updates, its own entries are about to supersede them.
    if (this.#holders.size > 1 || !this.#holders.has(sender)) this.#release();
  }

  /** Unregisters a group that has no delayed updates left. */
  dropped(holder: DeferredCommitUpdates): void {
    this.#holders.delete(holder);
    if (this.#holders.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #release(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const holder of this.#holders) holder.release();
    this.#holders.clear();
  }
}

/** Delayed commit updates of one group. */
export class DeferredCommitUpdates {
  readonly #flusher: CommitUpdateFlusher;
  readonly #send: (message: Message) => void;
  /** Latest delayed update for each recipient. */
  readonly #deferred = new Map<ReplicaId, Message>();

  constructor(flusher: CommitUpdateFlusher, send: (message: Message) => void) {
    this.#flusher = flusher;
    this.#send = send;
  }

  /** Sends an append immediately if it has entries, and otherwise delays it. */
  take(message: Message): void {
    if (message.entries.length === 0) {
      this.#deferred.set(message.to, message);
      return this.#flusher.held(this);
    }
    this.#drop(message.to);
    this.#send(message);
    this.#flusher.entriesSent(this);
  }

  #drop(to: ReplicaId): void {
    if (this.#deferred.delete(to) && this.#deferred.size === 0) this.#flusher.dropped(this);
  }

  /** Sends the delayed updates of the recipients that are waiting for them. */
  releaseTo(isWaiting: (replica: ReplicaId) => boolean): void {
    for (const [to, notice] of this.#deferred) {
      if (!isWaiting(to)) continue;
      this.#drop(to);
      this.#send(notice);
    }
  }

  /** Sends all delayed updates. */
  release(): void {
    for (const notice of this.#deferred.values()) this.#send(notice);
    this.#deferred.clear();
  }

  /** Discards all delayed updates. */
  stop(): void {
    this.#deferred.clear();
    this.#flusher.dropped(this);
  }
}
