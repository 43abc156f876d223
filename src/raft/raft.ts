// The Raft state machine of one replica: its term, vote and role, and the transitions between
// roles.
//
// Input arrives through `step` and `tick`. Output accumulates in `messages`, `messagesAfterAppend`,
// `readStates` and the log. The class performs no I/O and reads no clock, and randomness is
// injected. Code outside `src/raft` uses `RawNode` instead.
//
// Source: Raft §5; dissertation §6.2 (CheckQuorum) and §9.6 (PreVote). The semantics follow
// etcd-raft.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import { type Membership, restoreMembership } from "./changer.ts";
import { type RaftConfig, resolveConfig, type ResolvedConfig } from "./config.ts";
import { handleVoteRequest, hup, learnCommitted, stepCandidate } from "./election.ts";
import { stepFollower } from "./follower.ts";
import { appendToOwnLog, applied, endTransfer, stepLeader } from "./leader.ts";
import { RaftLog } from "./log.ts";
import { installMembership, sameConfState } from "./membership.ts";
import { greetLeader, isWaking, wake } from "./quiescence.ts";
import { ReadQueue } from "./read_only.ts";
import { entriesSizeBytes, payloadSizeBytes } from "./size.ts";
import { Tracker } from "./tracker.ts";
import {
  CONTEXT_TRANSFER,
  EntryType,
  type Message,
  MessageType,
  newMessage,
  NO_DATA,
  NONE,
  type ReadState,
  Role,
  type StepError,
} from "./types.ts";

export class Raft {
  readonly id: ReplicaId;
  readonly config: ResolvedConfig;
  readonly log: RaftLog;
  /** Active configuration and per-replica progress. Progress is meaningful only on a leader. */
  readonly tracker: Tracker;
  readonly reads = new ReadQueue();

  term: Term = 0;
  vote: ReplicaId = NONE;
  role: Role = Role.Follower;
  leader: ReplicaId = NONE;
  /** Target of the leadership transfer in progress, or `NONE`. A transfer blocks proposals. */
  leadTransferee: ReplicaId = NONE;
  /**
   * Upper bound on the index of the last membership change in a leader's log. The leader accepts a
   * new change only after it has applied this index.
   */
  pendingConfIndex: LogIndex = 0;
  /** Index of the last snapshot received. Its configuration includes all earlier changes. */
  snapshotConfIndex: LogIndex = 0;
  /**
   * Membership from before that snapshot. It is retained until the snapshot is installed, for
   * earlier entries that are still being applied.
   */
  supersededMembership: Membership | null = null;
  /** Payload size of the uncommitted entries. May be an underestimate, never an overestimate. */
  uncommittedBytes = 0;
  /** Whether the replica is quiesced and must not be ticked. See `quiescence.ts`. */
  quiescent = false;

  /**
   * Ticks that count toward the next quorum check on a leader, or ticks since the leader's last
   * message on other replicas.
   */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** Whether a leadership transfer started the latest campaign. Only statistics use it. */
  isTransferee = false;
  /** Election timeout in [electionTicks, 2 * electionTicks). Redrawn by each `reset`. */
  randomizedElectionTicks = 0;
  /** Ticks by which a campaign follows the election timeout, so that other voters go first. */
  campaignDelayTicks = 0;

  /** Messages that can be sent immediately. They are never addressed to this replica. */
  messages: Message[] = [];
  /** Messages to send once the current unstable state is durable, possibly to this replica. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];

  constructor(config: RaftConfig) {
    this.config = resolveConfig(config);
    this.id = this.config.id;
    this.log = new RaftLog(this.config.storage, this.config.maxApplyingBytes);
    this.tracker = new Tracker(this.config.maxInflightMessages, this.config.maxInflightBytes);

    const { hardState, confState } = this.config.storage.initialState();
    const membership = restoreMembership(confState, this.tracker, this.log.lastIndex());
    const restored = installMembership(this, membership);
    assert(sameConfState(restored, confState), "the initial configuration is malformed");

    this.term = hardState.term;
    this.vote = hardState.vote;
    // Snapshots and the state machine contain only committed entries, and either may reach the disk
    // before the commit index does.
    const commit = Math.max(hardState.commit, this.log.committed, this.config.applied);
    assert(
      commit <= this.log.lastIndex(),
      `${commit} is committed, but the log ends at ${this.log.lastIndex()}: it was truncated or lost`,
    );
    this.log.committed = commit;
    if (this.config.applied > 0) this.log.appliedTo(this.config.applied, 0);
    this.becomeFollower(this.term, NONE);
  }

  /**
   * Queues a message and fills in its term. The caller sets the term of election messages. Propose
   * and ReadIndex messages have no term, because the leader treats them as local.
   */
  send(message: Message): void {
    if (message.from === NONE) message.from = this.id;
    switch (message.type) {
      case MessageType.Vote:
      case MessageType.PreVote:
      case MessageType.VoteResponse:
      case MessageType.PreVoteResponse:
        assert(message.term !== 0, "an election message must have a term");
        break;
      case MessageType.Propose:
      case MessageType.ReadIndex:
        assert(message.term === 0, "a forwarded message must not have a term");
        break;
      default:
        assert(message.term === 0, "the term must not be set before send()");
        message.term = this.term;
    }
    // A vote or acknowledgement must not be sent until the state that it depends on is durable
    // (dissertation §3.8). Rejections wait too, because they may also depend on unsynced state.
    switch (message.type) {
      case MessageType.AppendResponse:
      case MessageType.VoteResponse:
      case MessageType.PreVoteResponse:
        this.messagesAfterAppend.push(message);
        break;
      default:
        assert(message.to !== this.id, "only acknowledgements and votes may be self-addressed");
        this.messages.push(message);
    }
  }

  /** Resets the volatile state for a new term, or for a new role in the same term. */
  reset(term: Term): void {
    assert(term >= this.term, "the term must not decrease");
    if (term !== this.term) {
      this.term = term;
      this.vote = NONE;
    }
    this.leader = NONE;
    this.quiescent = false;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.drawElectionTimeout();
    this.leadTransferee = NONE;
    this.tracker.resetVotes();
    this.tracker.resetProgress(this.id, this.log.lastIndex());
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.reads.clear();
  }

  drawElectionTimeout(): void {
    const { electionTicks, random } = this.config;
    this.randomizedElectionTicks = electionTicks + random(electionTicks);
  }

  becomeFollower(term: Term, leader: ReplicaId): void {
    this.reset(term);
    this.leader = leader;
    this.role = Role.Follower;
  }

  becomeCandidate(): void {
    assert(this.role !== Role.Leader, "invalid transition from leader to candidate");
    this.reset(this.term + 1);
    this.vote = this.id;
    this.role = Role.Candidate;
  }

  /** Becomes a pre-candidate without changing the term or vote. */
  becomePreCandidate(): void {
    assert(this.role !== Role.Leader, "invalid transition from leader to pre-candidate");
    this.tracker.resetVotes();
    this.leader = NONE;
    this.role = Role.PreCandidate;
  }

  becomeLeader(): void {
    assert(this.role === Role.Candidate, "only a candidate may become leader");
    this.reset(this.term);
    this.leader = this.id;
    this.role = Role.Leader;
    const self = this.tracker.progress(this.id);
    assert(self !== undefined, "the leader must be a member");
    self.becomeReplicate();
    self.recentActive = true;
    // Inherited entries may contain a membership change, so reject new changes until all of them
    // are applied. This is cheaper than scanning the log.
    this.pendingConfIndex = this.log.lastIndex();
    // Committing an empty entry in the new term establishes the commit index (Raft §8).
    const accepted = appendToOwnLog(this, [{ type: EntryType.Normal, data: NO_DATA }]);
    assert(accepted, "an empty entry must always be accepted");
  }

  /** Returns true if this replica may campaign: it is a voter and has no snapshot to install. */
  promotable(): boolean {
    const self = this.tracker.progress(this.id);
    return self !== undefined && !self.isLearner && this.log.unstable.snapshot === null;
  }

  /** Advances logical time by one tick. */
  tick(): void {
    assert(!this.quiescent, "cannot tick a quiesced replica");
    this.electionElapsed++;
    if (this.role !== Role.Leader) {
      const timeoutTicks = this.randomizedElectionTicks + this.campaignDelayTicks;
      if (this.promotable() && this.electionElapsed >= timeoutTicks) {
        this.electionElapsed = 0;
        this.#stepLocal(MessageType.Hup);
      }
      return;
    }
    this.heartbeatElapsed++;
    if (this.electionElapsed >= this.config.electionTicks) {
      this.electionElapsed = 0;
      if (this.config.checkQuorum) this.#stepLocal(MessageType.CheckQuorum);
      // Abort a transfer that takes longer than an election timeout (dissertation §3.10).
      endTransfer(this);
    }
    if (this.role === Role.Leader && this.heartbeatElapsed >= this.config.heartbeatTicks) {
      this.heartbeatElapsed = 0;
      this.#stepLocal(MessageType.Beat);
    }
  }

  #stepLocal(type: MessageType): void {
    this.step(newMessage(type, this.id, this.id));
  }

  /** Processes one message. The caller must not modify the message afterwards. */
  step(message: Message): StepError | null {
    if (this.quiescent && isWaking(this, message)) {
      wake(this);
      // The leader may still be quiesced, because this message (possibly delayed) came from another
      // replica.
      if (message.from !== this.leader && message.from !== this.id) greetLeader(this);
    }
    if (message.term > this.term) {
      if (!this.#acceptHigherTerm(message)) return null;
    } else if (message.term !== 0 && message.term < this.term) {
      this.#stepLowerTerm(message);
      return null;
    }
    switch (message.type) {
      case MessageType.Hup:
        hup(this, this.config.preVote ? "pre-election" : "election");
        return null;
      case MessageType.StorageAppendResponse:
        if (message.index !== 0) this.log.unstable.stableTo(message.index, message.logTerm);
        this.#snapshotInstalled(message);
        return null;
      case MessageType.StorageApplyResponse:
        this.#entriesApplied(message);
        return null;
      case MessageType.Vote:
      case MessageType.PreVote:
        learnCommitted(this, message);
        handleVoteRequest(this, message);
        return null;
      case MessageType.VoteResponse:
      case MessageType.PreVoteResponse:
        learnCommitted(this, message);
    }
    switch (this.role) {
      case Role.Leader:
        return stepLeader(this, message);
      case Role.Follower:
        return stepFollower(this, message);
      default:
        return stepCandidate(this, message);
    }
  }

  /**
   * Moves to the message's higher term if its type requires that. Returns false if the message must
   * be ignored.
   */
  #acceptHigherTerm(message: Message): boolean {
    const { type } = message;
    if (type === MessageType.Vote || type === MessageType.PreVote) {
      const inLease = this.config.checkQuorum && this.leader !== NONE &&
        this.electionElapsed < this.config.electionTicks;
      // Ignore vote requests for the minimum election timeout after hearing from a leader (Raft
      // §6).
      if (inLease && message.context !== CONTEXT_TRANSFER) return false;
    }
    if (type === MessageType.PreVote) return true;
    // A granted pre-vote carries the next term, which is entered only after winning the round.
    if (type === MessageType.PreVoteResponse && !message.reject) return true;
    const fromLeader = type === MessageType.Append || type === MessageType.Heartbeat ||
      type === MessageType.Snapshot || type === MessageType.Quiesce;
    this.becomeFollower(message.term, fromLeader ? message.from : NONE);
    return true;
  }

  #stepLowerTerm(message: Message): void {
    const { type } = message;
    const { checkQuorum, preVote } = this.config;
    if (
      (checkQuorum || preVote) &&
      (type === MessageType.Heartbeat || type === MessageType.Append ||
        type === MessageType.Quiesce)
    ) {
      // With either option, a campaign would not tell the stale leader about the higher term,
      // because vote requests are ignored while it reaches a quorum. Respond so that it steps down.
      this.send(newMessage(MessageType.AppendResponse, message.from, this.id));
    } else if (type === MessageType.PreVote) {
      // Tell the pre-candidate that its term is stale. Otherwise two pre-candidates could deadlock.
      const response = newMessage(MessageType.PreVoteResponse, message.from, this.id);
      response.term = this.term;
      response.reject = true;
      this.send(response);
    } else if (type === MessageType.StorageAppendResponse) {
      // Entries from a later term may have replaced these, and that write may still be in flight
      // (the ABA problem), so the entries are not marked stable. A snapshot contains committed
      // state and is valid in any term.
      this.#snapshotInstalled(message);
    }
  }

  #snapshotInstalled(message: Message): void {
    if (message.snapshot === null) return;
    const { index } = message.snapshot.metadata;
    this.log.unstable.stableSnapshotTo(index);
    if (this.log.unstable.snapshot === null) this.supersededMembership = null;
    applied(this, index, 0);
  }

  #entriesApplied(message: Message): void {
    const { entries } = message;
    if (entries.length === 0) return;
    applied(this, entries[entries.length - 1].index, entriesSizeBytes(entries));
    // This may underestimate the uncommitted size, but never overestimates it.
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payloadSizeBytes(entries));
  }
}
