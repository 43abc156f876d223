// Cross-group ReadIndex batching: groups on a node start their rounds in the same scheduler turn,
// so they share one message to each peer and one response.
//
// Reads that arrive later wait for the next round. The number of rounds in flight is limited per
// node, but an unresponsive group delays the others by at most `READ_ROUND_TIMEOUT_MS`.

import { READ_ROUNDS_IN_FLIGHT_MAX } from "../../base/limits.ts";
import type { Clock, TimerHandle } from "../../platform/ports.ts";
import type { BatchMember } from "./proposal_batcher.ts";
import { READ_ROUND_TIMEOUT_MS } from "./tuning.ts";

/** The ReadIndex rounds that groups started in one turn. */
interface SharedRound {
  readonly startedMs: number;
  /** Number of groups whose round has not completed. */
  pending: number;
}

export class ReadIndexBatcher {
  readonly #clock: Clock;
  /**
   * Groups that need a round, each with the node-wide round that it was invited to join, if any.
   */
  readonly #wanting = new Map<BatchMember, SharedRound | undefined>();
  /** Rounds in flight, oldest first. */
  #inFlight: SharedRound[] = [];
  /** Timer for the timeout of the oldest round. It is set only while groups wait at the limit. */
  #timer: TimerHandle | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Registers a group that has queued reads. */
  want(member: BatchMember): void {
    if (!this.#wanting.has(member)) this.#wanting.set(member, undefined);
  }

  /**
   * Tries to start a round for `member`. Returns a function that must be called when the round ends
   * for any reason. Returns undefined if the group must wait, and calls `join` when it should
   * try again.
   */
  begin(member: BatchMember): (() => void) | undefined {
    const invited = this.#wanting.get(member);
    if (invited !== undefined && invited.pending > 0) {
      this.#wanting.delete(member);
      return this.#enter(invited);
    }
    const nowMs = this.#clock.monotonicMs();
    this.#inFlight = this.#inFlight.filter(({ startedMs }) =>
      nowMs < startedMs + READ_ROUND_TIMEOUT_MS
    );
    if (this.#inFlight.length >= READ_ROUNDS_IN_FLIGHT_MAX) {
      this.want(member);
      this.#wait(this.#inFlight[0].startedMs + READ_ROUND_TIMEOUT_MS - nowMs);
      return undefined;
    }
    this.#wanting.delete(member);
    const joint = { startedMs: nowMs, pending: 0 };
    this.#inFlight.push(joint);
    const over = this.#enter(joint);
    for (const other of this.#wanting.keys()) {
      this.#wanting.set(other, joint);
      other.join();
    }
    return over;
  }

  /** Withdraws a group's request for a round. */
  leave(member: BatchMember): void {
    this.#wanting.delete(member);
  }

  #enter(joint: SharedRound): () => void {
    joint.pending++;
    return () => {
      if (--joint.pending > 0) return;
      const at = this.#inFlight.indexOf(joint);
      if (at < 0) return; // the round already timed out
      this.#inFlight.splice(at, 1);
      this.#wakeAll();
    };
  }

  #wait(delayMs: number): void {
    // Round up, because a fraction of a millisecond may not advance the clock.
    this.#timer ??= this.#clock.setTimer(Math.ceil(delayMs), () => {
      this.#timer = undefined;
      this.#wakeAll();
    });
  }

  /** Schedules every waiting group to retry. The first to start a round invites the others. */
  #wakeAll(): void {
    for (const member of this.#wanting.keys()) member.join();
    if (this.#wanting.size > 0 || this.#timer === undefined) return;
    this.#timer.cancel();
    this.#timer = undefined;
  }
}
