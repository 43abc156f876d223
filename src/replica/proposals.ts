// Tracks one group's proposals from the queue until their outcome is known.
//
// 1. Proposals wait in a bounded queue and are then packed into entries and appended as a batch.
// 2. Each appended entry has a waiter, identified by its term and index.
// 3. When that index is applied, the waiter succeeds if the term matches. Otherwise another entry
//    committed there, and the proposal was definitely not applied.
//
// The outcome is `none` only if the proposal never entered the log or was superseded as in step 3.
// Log truncation alone proves nothing, because another replica may still commit the entry. A
// deadline, snapshot or shutdown after the append gives `unknown` (invariant:
// 503-means-not-applied).

import { assert } from "../base/assert.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import {
  packEntries,
  type Part,
  type Proposed,
  type ProposedChanges,
  type ProposedCommands,
  type ProposedEntry,
} from "./entries.ts";
import type { SharedResults } from "./state_machine.ts";

/** Final outcome of a proposal. */
export type ProposalOutcome<Result> =
  | { readonly kind: "applied"; readonly result: Result; readonly index: LogIndex }
  | ProposalFailure;

export type ProposalFailure =
  /** Definitely not applied: it never entered a log, or another entry committed at its index. */
  | { readonly kind: "none"; readonly reason: ProposalRejection }
  /** Possibly applied: it entered the log, but this replica does not know the result. */
  | { readonly kind: "unknown"; readonly reason: string };

export type ProposalRejection = "not-leader" | "overloaded" | "timeout" | "superseded" | "stopping";

/**
 * Receiver for the outcomes of a proposal's changes.
 *
 * *Contract:* each change is reported exactly once, through `applied` or `failed`. Changes in
 * different entries are reported in separate calls.
 */
interface Outcomes<Result> {
  readonly deadlineMs: number;
  /**
   * Reports that `count` changes starting at `first` were applied. Their results start at position
   * `position` in `results`.
   */
  applied(
    first: number,
    count: number,
    results: SharedResults<Result>,
    position: number,
    index: LogIndex,
  ): void;
  /** Reports that `count` changes starting at `first` failed or have an unknown outcome. */
  failed(first: number, count: number, failure: ProposalFailure): void;
}

/** Changes from one request, together with the receiver for their outcomes. */
export interface Changes<Result> extends ProposedChanges, Outcomes<Result> {}

type Proposal<Result> = Changes<Result> | Commands<Result>;

type Callback<Result> = (outcome: ProposalOutcome<Result>) => void;

/**
 * Maximum spread of deadlines that are merged into one. Deadlines are checked only once per tick.
 */
const DEADLINES_APART_MS = 10;

/**
 * Consecutively queued commands from separate requests. Merging them avoids allocating and tracking
 * one proposal per request.
 */
class Commands<Result> implements ProposedCommands, Outcomes<Result> {
  readonly envelopes: Uint8Array[] = [];
  readonly shares: boolean;
  readonly #callbacks: Callback<Result>[] = [];
  readonly #earliestMs: number;
  /** Latest deadline of the commands. */
  deadlineMs: number;

  constructor(shares: boolean, deadlineMs: number) {
    this.shares = shares;
    this.#earliestMs = deadlineMs;
    this.deadlineMs = deadlineMs;
  }

  get count(): number {
    return this.envelopes.length;
  }

  /** Returns true if a command with these settings can be merged. */
  admits(shares: boolean, deadlineMs: number): boolean {
    const apartMs = deadlineMs - this.#earliestMs;
    return shares === this.shares && apartMs >= 0 && apartMs <= DEADLINES_APART_MS;
  }

  add(envelope: Uint8Array, deadlineMs: number, done: Callback<Result>): void {
    this.envelopes.push(envelope);
    this.#callbacks.push(done);
    if (deadlineMs > this.deadlineMs) this.deadlineMs = deadlineMs;
  }

  applied(
    first: number,
    count: number,
    results: SharedResults<Result>,
    position: number,
    index: LogIndex,
  ): void {
    for (let i = 0; i < count; i++) {
      this.#callbacks[first + i]({ kind: "applied", result: results.at(position + i), index });
    }
  }

  failed(first: number, count: number, failure: ProposalFailure): void {
    for (let i = first; i < first + count; i++) this.#callbacks[i](failure);
  }
}

/** Returns the number of requests in a part. A multi-change proposal counts as one request. */
function countRequests({ proposal, count }: Part<Proposed>): number {
  return proposal.envelopes === undefined ? 1 : count;
}

/** The proposals that wait for one entry. */
class Waiter<Result> {
  readonly term: Term;
  readonly #isShared: boolean;
  readonly #parts: readonly Part<Proposal<Result>>[];
  /** Whether each part has already been given an outcome. Undefined until a part expires. */
  #notified: boolean[] | undefined;
  /** Number of requests that are still waiting. */
  left = 0;
  /** Earliest deadline of the waiting parts. */
  deadlineMs = Infinity;

  constructor(term: Term, { isShared, parts }: ProposedEntry<Proposal<Result>>) {
    this.term = term;
    this.#isShared = isShared;
    this.#parts = parts;
    for (let i = 0; i < parts.length; i++) this.left += countRequests(parts[i]);
    this.#findDeadline();
  }

  #findDeadline(): void {
    this.deadlineMs = Infinity;
    for (let i = 0; i < this.#parts.length; i++) {
      const { deadlineMs } = this.#parts[i].proposal;
      if (deadlineMs < this.deadlineMs && !this.#notified?.[i]) this.deadlineMs = deadlineMs;
    }
  }

  applied(index: LogIndex, result: Result | SharedResults<Result>): void {
    const results = this.#isShared
      ? result as SharedResults<Result>
      : { at: () => result as Result };
    let position = 0;
    for (let i = 0; i < this.#parts.length; i++) {
      const { proposal, first, count } = this.#parts[i];
      if (!this.#notified?.[i]) proposal.applied(first, count, results, position, index);
      position += count;
    }
  }

  fail(failure: ProposalFailure): void {
    for (let i = 0; i < this.#parts.length; i++) {
      const { proposal, first, count } = this.#parts[i];
      if (!this.#notified?.[i]) proposal.failed(first, count, failure);
    }
  }

  /** Fails expired parts with an unknown outcome. Returns the number of requests that expired. */
  expire(nowMs: number): number {
    if (this.deadlineMs > nowMs) return 0;
    const before = this.left;
    this.#notified ??= this.#parts.map(() => false);
    for (const [i, part] of this.#parts.entries()) {
      const { proposal, first, count } = part;
      if (this.#notified[i] || proposal.deadlineMs > nowMs) continue;
      this.#notified[i] = true;
      this.left -= countRequests(part);
      proposal.failed(first, count, {
        kind: "unknown",
        reason: "not committed within the deadline",
      });
    }
    this.#findDeadline();
    return before - this.left;
  }
}

function measureProposalBytes(proposal: Proposed): number {
  if (proposal.envelopes === undefined) return proposal.data.length;
  return proposal.envelopes.reduce((sum, { length }) => sum + length, 0);
}

interface Displaced<Result> {
  readonly index: LogIndex;
  readonly waiter: Waiter<Result>;
}

/** Rejects a proposal that never entered the log. */
export function rejectProposal(
  proposal: Pick<Proposal<never>, "count" | "failed">,
  reason: ProposalRejection,
): void {
  proposal.failed(0, proposal.count, { kind: "none", reason });
}

/** Proposal queue and waiters of one group. */
export class Proposals<Result> {
  #queue: Proposal<Result>[] = [];
  #queuedBytes = 0;
  #queuedRequests = 0;
  /** Last queue element, if more commands can be merged into it. */
  #commands: Commands<Result> | undefined;
  /**
   * Waiters by log index. If this replica proposes at the same index in a later term, the earlier
   * waiter moves to `#displaced`.
   */
  readonly #waiting = new Map<LogIndex, Waiter<Result>>();
  /** Waiters whose index this replica reused in a later term before either entry committed. */
  #displaced: Displaced<Result>[] = [];
  /** Number of requests waiting for appended entries. */
  #waitingCount = 0;
  readonly #queueBytesMax: number;

  constructor(queueBytesMax: number) {
    this.#queueBytesMax = queueBytesMax;
  }

  /** Number of requests that are not yet in the log. */
  get queued(): number {
    return this.#queuedRequests;
  }

  /**
   * Number of undecided requests in the log. A request that spans entries counts once per entry.
   */
  get waiting(): number {
    return this.#waitingCount;
  }

  /**
   * Queues a command, or rejects it as `overloaded` if the queue is full. `shares` allows it to be
   * batched into an entry with other commands.
   */
  addCommand(
    envelope: Uint8Array,
    deadlineMs: number,
    done: Callback<Result>,
    shares: boolean,
  ): void {
    if (!this.#tryReserve(envelope.length)) return done({ kind: "none", reason: "overloaded" });
    if (this.#commands?.admits(shares, deadlineMs) !== true) {
      this.#queue.push(this.#commands = new Commands(shares, deadlineMs));
    }
    this.#commands.add(envelope, deadlineMs, done);
  }

  /** Queues a multi-change proposal, or rejects it as `overloaded` if the queue is full. */
  add(proposal: Changes<Result>): void {
    if (!this.#tryReserve(proposal.data.length)) return rejectProposal(proposal, "overloaded");
    this.#queue.push(proposal);
    this.#commands = undefined;
  }

  /**
   * Reserves queue space for one request. Returns false if it does not fit. An empty queue accepts
   * any size.
   */
  #tryReserve(sizeBytes: number): boolean {
    // Reach: PROPOSAL_QUEUE_BYTES_MAX
    if (this.#queuedBytes + sizeBytes > this.#queueBytesMax && this.#queue.length > 0) return false;
    this.#queuedBytes += sizeBytes;
    this.#queuedRequests++;
    return true;
  }

  /**
   * Empties the queue and returns its entries. Packing happens only now, so that queued proposals
   * can still expire individually (invariant: batch-at-dequeue).
   */
  take(): readonly ProposedEntry<Proposal<Result>>[] {
    const queue = this.#queue;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#queuedRequests = 0;
    this.#commands = undefined;
    return packEntries(queue);
  }

  /** Registers waiters for a batch that was appended in `term`, starting at `firstIndex`. */
  appended(
    batch: readonly ProposedEntry<Proposal<Result>>[],
    term: Term,
    firstIndex: LogIndex,
  ): void {
    for (let i = 0; i < batch.length; i++) {
      const index = firstIndex + i;
      const earlier = this.#waiting.get(index);
      if (earlier !== undefined) {
        assert(earlier.term < term, "an index must be proposed only once per term");
        this.#displaced.push({ index, waiter: earlier });
      }
      const waiter = new Waiter(term, batch[i]);
      this.#waitingCount += waiter.left;
      this.#waiting.set(index, waiter);
    }
  }

  /** Rejects a batch that never entered the log. */
  reject(batch: readonly ProposedEntry<Proposal<Result>>[], reason: ProposalRejection): void {
    for (const { parts } of batch) {
      for (const { proposal, first, count } of parts) {
        proposal.failed(first, count, { kind: "none", reason });
      }
    }
  }

  /**
   * Returns true if a proposal may be waiting for this entry. If not, apply can skip building
   * results.
   */
  awaits(index: LogIndex): boolean {
    return this.#waiting.has(index) || this.#displaced.length > 0;
  }

  applied(index: LogIndex, term: Term, result: Result | SharedResults<Result>): void {
    const waiter = this.#waiting.get(index);
    if (waiter !== undefined) {
      this.#waiting.delete(index);
      this.#decide(waiter, index, term, result);
    }
    if (this.#displaced.length === 0) return;
    const here = this.#displaced.filter((proposal) => proposal.index === index);
    this.#displaced = this.#displaced.filter((proposal) => proposal.index !== index);
    for (const { waiter } of here) this.#decide(waiter, index, term, result);
  }

  #decide(
    waiter: Waiter<Result>,
    index: LogIndex,
    term: Term,
    result: Result | SharedResults<Result>,
  ): void {
    this.#waitingCount -= waiter.left;
    if (waiter.term === term) waiter.applied(index, result);
    else waiter.fail({ kind: "none", reason: "superseded" });
  }

  /**
   * Fails all waiters up to `index` with an unknown outcome, because a snapshot replaced their
   * entries.
   */
  coveredBySnapshot(index: LogIndex): void {
    this.#failAsUnknown(
      (at) => at <= index,
      "a snapshot replaced the log at this entry",
    );
  }

  #failAsUnknown(isLost: (index: LogIndex) => boolean, reason: string): void {
    const lost: Waiter<Result>[] = [];
    for (const [at, waiter] of this.#waiting) {
      if (!isLost(at)) continue;
      this.#waiting.delete(at);
      lost.push(waiter);
    }
    lost.push(
      ...this.#displaced.filter((proposal) => isLost(proposal.index)).map(({ waiter }) => waiter),
    );
    this.#displaced = this.#displaced.filter((proposal) => !isLost(proposal.index));
    for (const waiter of lost) {
      this.#waitingCount -= waiter.left;
      waiter.fail({ kind: "unknown", reason });
    }
  }

  /**
   * Fails expired proposals: queued proposals as not applied, and appended proposals as unknown.
   */
  expire(nowMs: number): void {
    if (this.#queue.some((proposal) => proposal.deadlineMs <= nowMs)) {
      const late = this.#queue.filter((proposal) => proposal.deadlineMs <= nowMs);
      // Remove them from the queue before calling `failed`.
      this.#queue = this.#queue.filter((proposal) => proposal.deadlineMs > nowMs);
      this.#commands = undefined;
      for (const proposal of late) {
        this.#queuedBytes -= measureProposalBytes(proposal);
        this.#queuedRequests -= countRequests({ proposal, first: 0, count: proposal.count });
      }
      for (const proposal of late) rejectProposal(proposal, "timeout");
    }
    for (const [index, waiter] of this.#waiting) {
      this.#waitingCount -= waiter.expire(nowMs);
      if (waiter.left === 0) this.#waiting.delete(index);
    }
    if (this.#displaced.length === 0) return;
    for (const { waiter } of this.#displaced) this.#waitingCount -= waiter.expire(nowMs);
    this.#displaced = this.#displaced.filter(({ waiter }) => waiter.left > 0);
  }

  /** Fails all proposals: queued proposals as not applied, and appended proposals as unknown. */
  stop(rejection: ProposalRejection): void {
    this.reject(this.take(), rejection);
    this.#failAsUnknown(() => true, "the replica stopped before the entry committed");
  }
}
