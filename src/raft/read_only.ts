// ReadIndex: linearizable reads that do not append to the log. Followers forward requests to the
// leader.
//
// 1. The leader waits until it has committed an entry in its own term.
// 2. It records its commit index and broadcasts a heartbeat with a new sequence number.
// 3. Once a quorum acknowledges that number, it returns the recorded index. Lease-based mode skips
//    this confirmation.
//
// Acknowledgements are cumulative: a response to round n confirms every read queued up to round n.
//
// A read that a follower forwards can carry the follower's acknowledgement as a `ReadVote`. If the
// two replicas are a quorum, step 2 needs no heartbeat.
//
// Source: Raft dissertation §6.4.

import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import type { Raft } from "./raft.ts";
import { bcastHeartbeat } from "./replication.ts";
import { type Message, MessageType, newMessage, NONE, Role } from "./types.ts";

/** A read that waits for a quorum to confirm the leadership. */
interface PendingRead {
  readonly sequence: number;
  /** The commit index when the read arrived. */
  readonly index: LogIndex;
  readonly from: ReplicaId;
  readonly context: number;
}

/** A read that waits for the leader's first commit in its term. */
interface PostponedRead {
  readonly from: ReplicaId;
  readonly context: number;
}

/** Pending reads on the leader, oldest first. Cleared whenever the term or role changes. */
export class ReadQueue {
  /** Sequence number of the latest heartbeat round for reads. Restarts in each term. */
  sequence = 0;
  pending: PendingRead[] = [];
  postponed: PostponedRead[] = [];

  get length(): number {
    return this.pending.length + this.postponed.length;
  }

  clear(): void {
    this.sequence = 0;
    if (this.pending.length > 0) this.pending = [];
    if (this.postponed.length > 0) this.postponed = [];
  }
}

/** Accepts a local or forwarded read on the leader. Returns false if too many are pending. */
export function leaderRead(raft: Raft, from: ReplicaId, context: number): boolean {
  // Reach: PENDING_READS_MAX_DEFAULT
  if (raft.reads.length >= raft.config.maxPendingReads) return false;
  if (!committedInTerm(raft)) {
    raft.reads.postponed.push({ from, context });
  } else {
    startRead(raft, from, context);
  }
  return true;
}

/**
 * A follower's statement that it was still in `term` after a read started. A heartbeat response
 * states the same.
 */
export interface ReadVote {
  readonly from: ReplicaId;
  readonly term: Term;
}

/**
 * Returns this replica's vote for a read that has already begun. Only a follower that has heard
 * from the leader of its term votes, because only such a follower would respond to a heartbeat.
 */
export function castReadVote(raft: Raft): ReadVote | undefined {
  if (raft.role !== Role.Follower || raft.leader === NONE) return undefined;
  return { from: raft.id, term: raft.term };
}

/**
 * Returns the read index if `vote` and this leader confirm a read, or undefined if the read needs a
 * round. A later leader needs a vote from one of the two, so none existed when `vote` was cast
 * (invariant: forwarded-read-is-a-vote).
 */
export function readIndexByVote(raft: Raft, vote: ReadVote): LogIndex | undefined {
  if (raft.role !== Role.Leader || vote.term !== raft.term) return undefined;
  if (!raft.tracker.isQuorumOfTwo(raft.id, vote.from)) return undefined;
  return committedInTerm(raft) ? raft.log.committed : undefined;
}

/** Starts the reads that waited for the term's first commit. Call after each commit. */
export function releasePostponedReads(raft: Raft): void {
  if (raft.reads.postponed.length === 0 || !committedInTerm(raft)) return;
  const postponed = raft.reads.postponed;
  raft.reads.postponed = [];
  for (const { from, context } of postponed) startRead(raft, from, context);
}

/** Records a follower's acknowledgement of all rounds up to `sequence`. */
export function acknowledgeReads(raft: Raft, from: ReplicaId, sequence: number): void {
  const progress = raft.tracker.progress(from);
  if (progress === undefined || sequence <= progress.readAck) return;
  progress.readAck = sequence;
  respondToConfirmedReads(raft);
}

/** Completes the reads that a quorum of the current configuration has confirmed. */
export function respondToConfirmedReads(raft: Raft): void {
  const pending = raft.reads.pending;
  if (pending.length === 0) return;
  const confirmed = raft.tracker.confirmedRead();
  let done = 0;
  while (done < pending.length && pending[done].sequence <= confirmed) {
    respond(raft, pending[done].from, pending[done].index, pending[done].context);
    done++;
  }
  if (done > 0) raft.reads.pending = pending.slice(done);
}

/** Records the leader's response to a read that this follower forwarded. */
export function handleReadIndexResponse(raft: Raft, message: Message): void {
  raft.readStates.push({ index: message.index, context: message.context });
}

function startRead(raft: Raft, from: ReplicaId, context: number): void {
  const index = raft.log.committed;
  if (raft.config.readOnly === "lease-based") {
    respond(raft, from, index, context);
    return;
  }
  const sequence = ++raft.reads.sequence;
  raft.reads.pending.push({ sequence, index, from, context });
  const self = raft.tracker.progress(raft.id);
  if (self !== undefined) self.readAck = sequence;
  respondToConfirmedReads(raft);
  // A single voter has already confirmed the read and needs no heartbeat.
  if (raft.reads.pending.length > 0) bcastHeartbeat(raft);
}

function respond(raft: Raft, from: ReplicaId, index: LogIndex, context: number): void {
  if (from === NONE || from === raft.id) {
    raft.readStates.push({ index, context });
    return;
  }
  const response = newMessage(MessageType.ReadIndexResponse, from, raft.id);
  response.index = index;
  response.context = context;
  raft.send(response);
}

/**
 * Returns true if the leader has committed an entry in its term, which makes its commit index
 * current.
 */
function committedInTerm(raft: Raft): boolean {
  return raft.log.term(raft.log.committed) === raft.term;
}
