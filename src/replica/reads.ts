// Batched ReadIndex for one group (Raft dissertation §6.4).
//
// Reads wait in a queue, then for a round to confirm leadership, and then for the state machine to
// apply the read index. A round starts at the end of the turn, without waiting for more reads.
//
// *Invariant:* a read is served only by a round that started after the read arrived, or by a vote
// that was cast after the read started (invariant: forwarded-read-is-a-vote).

import { GROUP_READ_ROUNDS_KEPT_MAX, GROUP_READ_ROUNDS_MAX } from "../base/limits.ts";
import type { LogIndex } from "../base/ids.ts";

/**
 * Outcome of a read. `ready` means that the state machine has reached the read index and the read
 * may be served now. All other values are rejections.
 */
export type ReadOutcome = "ready" | "not-leader" | "timeout" | "overloaded" | "stopping";

interface QueuedRead {
  readonly deadlineMs: number;
  readonly done: (outcome: ReadOutcome) => void;
}

interface Round {
  readonly context: number;
  readonly startedMs: number;
  readonly reads: QueuedRead[];
}

/** Confirmed reads that are waiting for the state machine to reach `index`. */
interface Confirmed {
  readonly index: LogIndex;
  readonly reads: QueuedRead[];
}

/** Time without a response after which another round starts, in case messages were lost. */
const ROUND_RETRY_MS = 100;

/** The queue of reads, the rounds in flight, and confirmed reads waiting for apply. */
export class Reads {
  #queue: QueuedRead[] = [];
  /** Rounds in flight, oldest first. */
  #rounds: Round[] = [];
  #confirmed: Confirmed[] = [];
  #nextContext = 1;
  readonly #queueMax: number;

  constructor(queueMax: number) {
    this.#queueMax = queueMax;
  }

  /** Number of reads without an outcome. */
  get pending(): number {
    const inRounds = this.#rounds.reduce((sum, round) => sum + round.reads.length, 0);
    return this.#confirmed.reduce((sum, { reads }) => sum + reads.length, this.#queue.length) +
      inRounds;
  }

  /** Queues a read. `done` is called once. On `ready`, it may read the state synchronously. */
  enqueue(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    if (this.#queue.length >= this.#queueMax) done("overloaded");
    else this.#queue.push({ deadlineMs, done });
  }

  /** Holds a read that needs no round until the state machine reaches `index`. */
  awaitApplied(index: LogIndex, deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    const last = this.#confirmed.at(-1);
    if (last?.index === index) last.reads.push({ deadlineMs, done });
    else this.#confirmed.push({ index, reads: [{ deadlineMs, done }] });
  }

  /** Returns true if a round is needed and allowed. Call this at the end of a turn. */
  isRoundDue(nowMs: number): boolean {
    return this.#isLate(nowMs) ||
      this.#queue.length > 0 && this.#rounds.length < GROUP_READ_ROUNDS_MAX;
  }

  /**
   * Returns true if the newest round needs a retry. Earlier rounds stay pending, because on a slow
   * link their responses may still arrive first. A response also confirms all earlier rounds.
   */
  #isLate(nowMs: number): boolean {
    const newest = this.#rounds.at(-1);
    return newest !== undefined && nowMs - newest.startedMs >= ROUND_RETRY_MS;
  }

  /** Starts a round for the queued reads and returns its context. */
  beginRound(nowMs: number): number {
    if (this.#rounds.length >= GROUP_READ_ROUNDS_KEPT_MAX) {
      const [oldest, next] = this.#rounds;
      // Merging is safe, because the oldest round's reads also arrived before the next round
      // started.
      this.#rounds.splice(0, 2, { ...next, reads: oldest.reads.concat(next.reads) });
    }
    const context = this.#nextContext++;
    this.#rounds.push({ context, startedMs: nowMs, reads: this.#queue });
    this.#queue = [];
    return context;
  }

  /**
   * Records that round `context`, and thus every earlier round, was confirmed at `index`. Returns
   * that round's start time, or undefined if it is no longer pending.
   */
  confirmed(context: number, index: LogIndex, appliedIndex: LogIndex): number | undefined {
    let beganMs: number | undefined;
    while (this.#rounds.length > 0 && this.#rounds[0].context <= context) {
      const { reads, startedMs } = this.#rounds.shift()!;
      beganMs = startedMs;
      if (index <= appliedIndex) finishAll(reads, "ready");
      else this.#confirmed.push({ index, reads });
    }
    return beganMs;
  }

  /** Serves the confirmed reads whose read index is at most `appliedIndex`. */
  applied(appliedIndex: LogIndex): void {
    while (this.#confirmed.length > 0 && this.#confirmed[0].index <= appliedIndex) {
      finishAll(this.#confirmed.shift()!.reads, "ready");
    }
  }

  /** Rejects all unconfirmed reads after a loss of leadership. Confirmed reads remain valid. */
  lostLeadership(): void {
    const rejected = this.#rounds.flatMap(({ reads }) => reads).concat(this.#queue);
    this.#rounds = [];
    this.#queue = [];
    finishAll(rejected, "not-leader");
  }

  /** Fails the reads whose deadline has passed. */
  expire(nowMs: number): void {
    this.#queue = expireReads(this.#queue, nowMs);
    for (let i = 0; i < this.#rounds.length; i++) {
      const round = this.#rounds[i];
      const reads = expireReads(round.reads, nowMs);
      if (reads !== round.reads) this.#rounds[i] = { ...round, reads };
    }
    for (let i = 0; i < this.#confirmed.length; i++) {
      const { index, reads } = this.#confirmed[i];
      this.#confirmed[i] = { index, reads: expireReads(reads, nowMs) };
    }
  }

  /** Rejects all pending reads, including confirmed reads. */
  stop(outcome: ReadOutcome): void {
    this.lostLeadership();
    for (const { reads } of this.#confirmed) finishAll(reads, outcome);
    this.#confirmed = [];
  }
}

function finishAll(reads: readonly QueuedRead[], outcome: ReadOutcome): void {
  for (const read of reads) read.done(outcome);
}

function expireReads(reads: QueuedRead[], nowMs: number): QueuedRead[] {
  if (!reads.some((read) => read.deadlineMs <= nowMs)) return reads;
  const remaining: QueuedRead[] = [];
  for (const read of reads) {
    if (read.deadlineMs > nowMs) remaining.push(read);
    else read.done("timeout");
  }
  return remaining;
}
