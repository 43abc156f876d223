// Raft `Ready` loop for one replica: connects the core to the WAL, the peer links and the state
// machine.
//
// Each scheduler turn does the following:
//
// 1. Submit queued proposals and reads to the core.
// 2. Process each `Ready`: add its appends to the WAL batch and send its messages.
// 3. After the node flushes the WAL and links, apply the committed entries. An entry that a quorum
//    has stored may be applied before it is durable locally (invariant: apply-before-local-sync).
//
// A message that depends on a write is sent only after that write is durable, and each entry is
// applied exactly once.

import { assert } from "../base/assert.ts";
import type { LogIndex, PartitionId, ReplicaId, Term } from "../base/ids.ts";
import { PROPOSAL_QUEUE_BYTES_MAX, REQUESTS_IN_FLIGHT_MAX } from "../base/limits.ts";
import {
  type AnyConfChange,
  decodeConfChange,
  decodeConfChangeV2,
  EntryType,
  type HardState,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  MessageType,
  NONE,
  type RawNode,
  type ReadVote,
  type Ready,
  Role,
} from "../raft/mod.ts";
import { DeferredCommitUpdates } from "./batching/commit_piggyback.ts";
import { type AppliedConfiguration, isMember } from "./configuration.ts";
import { ConfChangeBarrier } from "./conf_change_barrier.ts";
import { createRawNode } from "./create_raw_node.ts";
import { StorageAckQueue } from "./storage_ack_queue.ts";
import { VoterClocks } from "./voter_clocks.ts";
import { findMatchIndex } from "./followers.ts";
import { GroupBatching } from "./batching/group_batching.ts";
import { Quiescer } from "./quiescence.ts";
import type { SnapshotFile } from "./storage_interfaces.ts";
import type { SharedResults, StateMachine } from "./state_machine.ts";
import type { EndReason, ReplicaOptions } from "./options.ts";
import {
  type Changes,
  type ProposalOutcome,
  type ProposalRejection,
  Proposals,
  rejectProposal,
} from "./proposals.ts";
import { type ReadOutcome, Reads } from "./reads.ts";
import { Snapshotting } from "./snapshotting.ts";
import { SnapshotLoader } from "./snapshot_loader.ts";
import { type LogCacheLimits, LogCacheStorage, type RecoveredLog } from "./log_cache.ts";
import { StageTimings } from "./stage_timings.ts";

/** Synchronous callbacks through which a replica notifies the node. */
export interface ReplicaObserver {
  /** Called when the leader, term or role changes. */
  onLeadership(replica: Replica): void;
  /** Called when a new configuration takes effect. */
  onConfiguration(replica: Replica): void;
  /** Called when the replica quiesces or wakes. See `replica.asleep`. */
  onQuiescence(replica: Replica): void;
  /** Called with the time taken to apply a batch of committed entries. */
  onApplied?(durationMs: number): void;
  /** Called with the time taken for a quorum to confirm a ReadIndex round. */
  onReadIndex?(durationMs: number): void;
}

type Options<Result> = ReplicaOptions<Result> & { readonly observer: ReplicaObserver };

/** Maximum random delay before campaigning after the link to the leader fails. */
const LINK_LOSS_CAMPAIGN_MS_MAX = 120;
/** Time after which a group yields to other groups. */
const TURN_MS_MAX = 4;

export class Replica<Result = unknown> {
  readonly group: PartitionId;
  readonly id: ReplicaId;
  readonly machine: StateMachine<Result>;
  readonly times = new StageTimings();
  readonly #core: RawNode;
  readonly #storage: LogCacheStorage;
  readonly #options: Options<Result>;
  readonly #proposals: Proposals<Result | undefined>;
  readonly #reads: Reads;
  readonly #rounds: GroupBatching<Result | undefined>;
  readonly #sleep: Quiescer;
  /** Wall clocks of the voters that elected this replica. */
  readonly electors: VoterClocks;
  #configuration: AppliedConfiguration;
  readonly #confirmation = new ConfChangeBarrier();
  readonly #notices: DeferredCommitUpdates;
  /** Term and vote most recently submitted to the WAL. */
  #durable: HardState;
  #appliedIndex: LogIndex;
  #appliedTerm: Term;
  #role: Role = Role.Follower;
  #leader: ReplicaId = NONE;
  #term: Term;
  readonly #loading: SnapshotLoader;
  readonly #order = new StorageAckQueue((responses) => this.#deliver(responses));
  /** Index of the latest snapshot that replaced the log since this process started. */
  #restoredIndex: LogIndex = 0;
  #awaitingSnapshot: boolean;
  readonly #snapshotting: Snapshotting;
  /** Apply requests that are deferred until after the flush. */
  readonly #committed: Message[] = [];
  /** Whether a turn is running. The turn checks for new work itself, so no wakeup is needed. */
  #turning = false;
  #stopped = false;
  #endReason: EndReason = "stopping";

  /**
   * Creates a replica. `recovered` is separate from `options` because `options` is retained, which
   * would keep every replayed entry in memory.
   */
  constructor(options: Options<Result>, recovered: RecoveredLog) {
    this.#options = options;
    this.group = options.group;
    this.id = options.id;
    this.machine = options.machine;
    this.#proposals = new Proposals(PROPOSAL_QUEUE_BYTES_MAX);
    this.#reads = new Reads(REQUESTS_IN_FLIGHT_MAX);
    this.#notices = new DeferredCommitUpdates(options.notices, (message) => {
      options.links.send(message.to, message);
    });
    this.#configuration = recovered.snapshot.configuration;
    this.#appliedIndex = recovered.snapshot.index;
    this.#appliedTerm = recovered.snapshot.term;
    this.#term = recovered.hardState.term;
    this.#durable = recovered.hardState;
    this.#awaitingSnapshot = options.awaitingSnapshot;
    this.electors = new VoterClocks(options.clock);
    this.#loading = new SnapshotLoader(
      options.machine,
      options.snapshots,
      options.clock,
      (reason, cause) => options.onFatal(`Group ${options.group}: ${reason}`, cause),
      options.awaitingSnapshot,
    );
    this.#storage = new LogCacheStorage(recovered, options.snapshots, () => {
      // If the snapshot in progress turns out to be insufficient, the core requests another.
      if (!this.#snapshotting.writing) this.#snapshotting.want();
    });
    this.#snapshotting = new Snapshotting(options, {
      machine: options.machine,
      point: () => ({
        index: this.#appliedIndex,
        term: this.#appliedTerm,
        configuration: this.#configuration,
      }),
      serving: () => this.serving,
      stopped: () => this.#stopped,
      term: () => this.#term,
      sent: (to, delivered) => this.#core.reportSnapshot(to, delivered),
    });
    const { index } = recovered.snapshot;
    this.#core = createRawNode(options.id, this.#storage, index, options.random, options.patience);
    this.#rounds = new GroupBatching(options, {
      core: this.#core,
      proposals: this.#proposals,
      reads: this.#reads,
      times: this.times,
    });
    this.#sleep = new Quiescer(this.#core, () => this.#isIdle() && options.maySleep());
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex;
  }

  /** Term of the last applied entry. */
  get appliedTerm(): Term {
    return this.#appliedTerm;
  }

  get configuration(): AppliedConfiguration {
    return this.#configuration;
  }

  get term(): Term {
    return this.#term;
  }

  /** Known leader, or `NONE`. */
  get leader(): ReplicaId {
    return this.#leader;
  }

  get isLeader(): boolean {
    return this.#role === Role.Leader;
  }

  /**
   * Whether the state machine is usable: the replica is running and not waiting for a snapshot to
   * load.
   */
  get serving(): boolean {
    return !this.#loading.holds && !this.#stopped;
  }

  /** Whether the replica has been stopped. */
  get ended(): boolean {
    return this.#stopped;
  }

  /**
   * Whether the applied configuration includes this replica. Until then, its state may be
   * arbitrarily stale.
   */
  get admitted(): boolean {
    return isMember(this.#configuration.confState, this.id);
  }

  /** Number of proposals without an outcome. */
  get pendingProposals(): number {
    return this.#proposals.queued + this.#proposals.waiting;
  }

  /** Number of reads that cannot be served yet. */
  get pendingReads(): number {
    return this.#reads.pending;
  }

  /** Whether the replica is quiesced. */
  get asleep(): boolean {
    return this.#core.quiescent;
  }

  get awaitingSnapshot(): boolean {
    return this.#awaitingSnapshot;
  }

  /** Bytes of log since the last snapshot. */
  get logBytes(): number {
    return this.#options.log.bytesSinceSnapshot;
  }

  /** The Raft core. Callers may only inspect it. */
  get core(): RawNode {
    return this.#core;
  }

  /** Handles a message from a peer. `wallMs` is the sender's wall clock. */
  step(message: Message, wallMs: number): void {
    if (this.#stopped) return;
    assert(message.to === this.id, `message for replica ${message.to} was delivered to ${this.id}`);
    if (message.type === MessageType.TimeoutNow && !this.serving) return;
    if (message.type === MessageType.VoteResponse && !message.reject) {
      const counts = this.#core.role !== Role.Leader;
      this.electors.granted(message.from, message.term, wallMs, counts);
    }
    this.#sleep.step(message);
    this.#options.wake();
  }

  /** Advances the replica by one tick of the node's shared clock. */
  tick(): void {
    if (this.#stopped) return;
    if (this.#core.quiescent) return;
    if (!this.serving && !this.isLeader) return; // do not campaign without a usable state
    this.#sleep.tick(this.isLeader);
    const nowMs = this.#options.clock.monotonicMs();
    this.#proposals.expire(nowMs);
    this.#reads.expire(nowMs);
    this.#options.wake();
  }

  /** Returns true if nothing is waiting for a tick or a message. */
  #isIdle(): boolean {
    return this.serving && !this.#snapshotting.writing &&
      this.#proposals.queued === 0 && this.#proposals.waiting === 0 && this.#reads.pending === 0 &&
      this.#appliedIndex === this.#core.committed;
  }

  /**
   * Wakes a quiesced replica because the node of replica `id` is suspected, unreachable or
   * restarted. If `id` was the leader, a voter also forgets it (invariant: safe-quiescence). Has no
   * effect on an active replica.
   */
  suspectPeer(id: ReplicaId): void {
    if (this.#stopped || !this.#core.quiescent) return;
    // Wake first, which notifies the leader. If it is alive, it responds before an election starts.
    this.#unquiesce();
    // A learner cannot campaign, so it keeps its known leader.
    const isLearner = this.#configuration.confState.learners.includes(this.id);
    if (id === this.#leader && !isLearner) this.#core.forgetLeader();
  }

  #unquiesce(): void {
    this.#sleep.wake();
    this.#options.wake();
  }

  /**
   * Proposes a command and calls `settle` exactly once. `shares` allows it to be batched into an
   * entry with other commands.
   */
  propose(
    data: Uint8Array,
    deadlineMs: number,
    settle: (outcome: ProposalOutcome<Result | undefined>) => void,
    shares = false,
  ): void {
    const reason = this.#rejection;
    if (reason !== undefined) return settle({ kind: "none", reason });
    this.#proposals.addCommand(data, deadlineMs, settle, shares);
    this.#proposed();
  }

  /** Proposes several changes from one request. */
  proposeMany(proposal: Changes<Result | undefined>): void {
    const reason = this.#rejection;
    if (reason !== undefined) return rejectProposal(proposal, reason);
    this.#proposals.add(proposal);
    this.#proposed();
  }

  get #rejection(): ProposalRejection | undefined {
    if (this.#stopped) return this.#endReason;
    return this.isLeader ? undefined : "not-leader";
  }

  #proposed(): void {
    this.#sleep.resetIdleTimer();
    this.#rounds.noteProposals();
    this.#options.wake();
  }

  /** Calls `settle` once this leader's state can serve a linearizable read that starts now. */
  read(deadlineMs: number, settle: (outcome: ReadOutcome) => void): void {
    if (this.#stopped) settle(this.#endReason);
    else if (!this.isLeader) settle("not-leader");
    else {
      this.#sleep.resetIdleTimer();
      this.#reads.enqueue(deadlineMs, settle);
      this.#rounds.wantReads();
      this.#options.wake();
    }
  }

  /** Returns the vote with which this replica forwards a read that has already begun, if any. */
  castReadVote(): ReadVote | undefined {
    return this.#stopped ? undefined : this.#core.castReadVote();
  }

  /**
   * Works like `read` for a forwarded read that began before `vote` was cast. It needs no round if
   * the voter and this leader are a quorum (invariant: forwarded-read-is-a-vote).
   */
  readWithVote(vote: ReadVote, deadlineMs: number, settle: (outcome: ReadOutcome) => void): void {
    const index = this.isLeader && this.serving ? this.#core.readIndexByVote(vote) : undefined;
    if (index === undefined) this.read(deadlineMs, settle);
    else if (index <= this.#appliedIndex) settle("ready");
    else this.#reads.awaitApplied(index, deadlineMs, settle);
  }

  /** Proposes a membership change. Returns false if it was not accepted. */
  proposeConfChange(change: AnyConfChange): boolean {
    if (this.#stopped || !this.isLeader) return false;
    const result = this.#core.proposeConfChange(change);
    this.#options.wake();
    return result.kind === "appended";
  }

  /**
   * Returns true once a quorum durably knows that the current configuration is committed. The first
   * call proposes the barrier entry. See `conf_change_barrier.ts`.
   */
  confirmConfiguration(): boolean {
    if (this.#stopped || !this.isLeader) return false;
    const { confIndex } = this.#configuration;
    const isDone = this.#confirmation.isDone(this.#core, confIndex);
    if (isDone !== undefined) return isDone;
    if (this.#confirmation.begin(this.#core, confIndex)) this.#unquiesce();
    return false;
  }

  transferLeadership(to: ReplicaId): void {
    if (this.#stopped || !this.isLeader) return;
    this.#core.transferLeader(to);
    this.#options.wake();
  }

  /** Sends a snapshot to a follower that has lost its state but not its log. */
  sendLatestSnapshot(to: ReplicaId): void {
    if (this.#stopped || !this.isLeader) return;
    this.#snapshotting.sendLatest(to);
  }

  /** Upper bound on the size of a snapshot taken now. */
  get snapshotSizeBytesMax(): number {
    return this.#snapshotting.sizeBytesMax;
  }

  /** Requests a snapshot regardless of the log size. */
  wantSnapshot(): void {
    this.#snapshotting.want();
    this.#options.wake();
  }

  campaign(): void {
    if (this.#stopped || !this.serving) return;
    this.#core.campaign();
    this.#options.wake();
  }

  /** Campaigns immediately if there are no other voters. */
  campaignIfAlone(): void {
    const { voters, votersOutgoing } = this.#configuration.confState;
    const others = [...voters, ...votersOutgoing].filter((id) => id !== this.id);
    if (others.length === 0) this.campaign();
  }

  /**
   * Handles the failure of the link to replica `id`. If that was the leader, campaigns after a
   * short random delay.
   */
  peerLost(id: ReplicaId): void {
    if (this.#stopped) return;
    this.#unquiesce();
    this.#storage.stopRetaining(id);
    this.#core.reportUnreachable(id);
    if (this.isLeader || id !== this.#leader) return;
    this.#core.forgetLeader();
    this.#options.wake();
    const { patience = 1, random } = this.#options;
    const delayMs = random.float() * LINK_LOSS_CAMPAIGN_MS_MAX * patience;
    this.#options.clock.setTimer(delayMs, () => {
      if (this.#leader === NONE) this.campaign();
    });
  }

  /** Stops the replica and fails all pending proposals and reads. Further input is ignored. */
  stop(reason: EndReason): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#endReason = reason;
    this.#notices.stop();
    this.#rounds.stop();
    this.#loading.stop();
    this.#proposals.stop(reason);
    this.#reads.stop(reason);
  }

  /** Performs all pending work. The scheduler calls this at the end of an event loop iteration. */
  turn(): void {
    if (this.#stopped) return;
    this.#turning = true;
    const startedMs = this.#options.clock.monotonicMs();
    this.#rounds.propose(startedMs);
    this.#rounds.read(startedMs);
    while (this.#core.hasReady()) {
      this.#handle(this.#core.ready());
      if (this.#stopped) return;
      if (this.#options.clock.monotonicMs() - startedMs > TURN_MS_MAX) {
        this.#options.wake();
        break;
      }
    }
    this.#turning = false;
    if (this.#committed.length > 0) this.#options.afterFlush(this.#applyCommitted);
    this.#rounds.noteProposals();
    this.#snapshotting.maybeTake();
    if (!this.#sleep.hasChangedState()) return;
    // A quiesced group has no lagging followers, so the entry cache can be emptied.
    if (this.asleep) this.#trimWindow({ ...this.#options.windowLimits(), bytesMax: 0 });
    this.#options.observer.onQuiescence(this as Replica);
  }

  /**
   * Applies committed entries. This runs after the flush, because other nodes are waiting for the
   * turn's writes and messages but not for this.
   */
  readonly #applyCommitted = (): void => {
    const startedMs = this.#options.clock.monotonicMs();
    this.#turning = true;
    while (this.#committed.length > 0) {
      if (this.#stopped) return;
      this.#applyOrHold(this.#committed.shift()!);
      if (this.#options.clock.monotonicMs() - startedMs > TURN_MS_MAX) break;
    }
    this.#turning = false;
    this.#rounds.noteProposals();
    if (this.#committed.length > 0 || this.#core.hasReady()) this.#options.wake();
  };

  #handle(ready: Ready): void {
    if (ready.softState !== null || ready.hardState !== null) this.#noteLeadership(ready);
    for (const { context, index } of ready.readStates) {
      const startedMs = this.#reads.confirmed(context, index, this.#appliedIndex);
      if (startedMs === undefined) continue;
      const nowMs = this.#options.clock.monotonicMs();
      this.times.confirmed(startedMs, nowMs);
      this.#options.observer.onReadIndex?.(nowMs - startedMs);
    }
    for (const message of ready.messages) {
      if (message.to === LOCAL_APPEND_THREAD) this.#append(message);
      else if (message.to === LOCAL_APPLY_THREAD) this.#committed.push(message);
      else if (message.type === MessageType.Snapshot) this.#snapshotting.send(message);
      else if (message.type === MessageType.Append) this.#notices.take(message);
      else if (!this.#options.links.send(message.to, message)) this.#sleep.unsent(message);
    }
  }

  #noteLeadership(ready: Ready): void {
    const { softState, hardState } = ready;
    let changed = false;
    if (hardState !== null && hardState.term !== this.#term) {
      assert(hardState.term > this.#term, "the term must not decrease");
      this.#term = hardState.term;
      changed = true;
    }
    if (softState !== null) {
      changed = true;
      if (this.#role === Role.Leader && softState.role !== Role.Leader) {
        this.#reads.lostLeadership();
        this.#proposals.reject(this.#proposals.take(), "not-leader");
      }
      this.#role = softState.role;
      this.#leader = softState.leader;
    }
    if (changed) this.#options.observer.onLeadership(this as Replica);
  }

  #append(message: Message): void {
    const { entries, snapshot } = message;
    const hardState = message.term === 0
      ? null
      : { term: message.term, vote: message.vote, commit: message.commit };
    if (snapshot !== null) this.#storage.applySnapshot(snapshot.metadata);
    if (entries.length > 0) this.#storage.append(entries);
    const deliver = () => {
      const last = entries.at(-1);
      if (last !== undefined && this.isLeader) {
        this.times.durable(last.index, this.#options.clock.monotonicMs());
      }
      this.#order.done(message.responses);
    };
    const votes = hardState !== null &&
      (hardState.term !== this.#durable.term || hardState.vote !== this.#durable.vote);
    if (snapshot === null && entries.length === 0 && !votes) {
      // A commit index change alone does not need a sync, because the next record carries it. The
      // responses must still wait for earlier records.
      return this.#options.log.afterPending(deliver);
    }
    if (hardState !== null) this.#durable = hardState;
    if (snapshot === null) {
      return this.#options.log.append({ hardState, entries, snapshot: null }, deliver);
    }
    const file = this.#options.snapshots.find(snapshot.metadata.index);
    assert(file !== undefined, "the snapshot file must exist before the core restores it");
    this.#options.log.append(
      { hardState, entries, snapshot: file.point },
      () => this.#restoreFromSnapshot(file, this.#order.begin(message.responses)),
    );
  }

  #deliver(responses: readonly Message[]): void {
    if (this.#stopped) return;
    for (const response of responses) {
      if (response.to === this.id) this.#core.step(response);
      else this.#options.links.send(response.to, response);
    }
    if (!this.#turning) this.#options.wake();
  }

  #applyOrHold(message: Message): void {
    if (this.#loading.holds) this.#loading.hold(message);
    else this.#apply(message);
  }

  #apply(message: Message): void {
    const { clock, observer } = this.#options;
    const startedMs = clock.monotonicMs();
    for (const entry of message.entries) {
      // The core must see every configuration change, even if a loaded state is already past it.
      // The exception is a change covered by a snapshot that replaced the log.
      if (entry.type !== EntryType.Normal && entry.index > this.#restoredIndex) {
        const change = entry.type === EntryType.ConfChange
          ? decodeConfChange(entry.data)
          : decodeConfChangeV2(entry.data);
        this.#applyConfChange(entry.index, change);
      }
      if (entry.index <= this.#appliedIndex) continue;
      assert(entry.index === this.#appliedIndex + 1, "entries must be applied without gaps");
      let result: Result | SharedResults<Result> | undefined;
      if (entry.type === EntryType.Normal && entry.data.length > 0) {
        result = this.machine.apply(
          entry.index,
          entry.term,
          entry.data,
          this.#proposals.awaits(entry.index),
        );
      }
      this.#appliedIndex = entry.index;
      this.#appliedTerm = entry.term;
      this.#proposals.applied(entry.index, entry.term, result);
    }
    if (message.entries.length > 0) {
      const endedMs = clock.monotonicMs();
      observer.onApplied?.(endedMs - startedMs);
      if (this.isLeader) {
        this.times.committed(this.#appliedIndex, startedMs);
        this.times.applied(this.#appliedIndex, endedMs);
      }
    }
    this.#deliver(message.responses);
    this.#reads.applied(this.#appliedIndex);
    this.#trimWindow(this.#options.windowLimits());
  }

  #trimWindow(limits: LogCacheLimits): void {
    // Do not compact past the stable index, because the unstable entries must stay contiguous with
    // storage.
    const doneIndex = Math.min(this.#appliedIndex, this.#core.stableIndex);
    this.#storage.trim(doneIndex, limits, (id) => findMatchIndex(this.#core, id));
  }

  #applyConfChange(index: LogIndex, change: AnyConfChange): void {
    const confState = this.#core.applyConfChange(change, index);
    // The entry that automatically leaves a joint configuration has no epoch, so keep the current
    // epoch.
    const confEpoch = this.#options.epochOf(change.context) ?? this.#configuration.confEpoch;
    this.#configuration = { confState, confIndex: index, confEpoch };
    this.#options.log.recordConfiguration(index, this.#configuration);
    this.#options.observer.onConfiguration(this as Replica);
  }

  // ------------------------------------------------------------------------------------- snapshots

  /**
   * Handles a snapshot message from the leader once its file is durable. The core decides whether
   * it replaces the log. A replica that lost only its state loads it even if its log is further
   * ahead.
   */
  receiveSnapshot(message: Message, wallMs: number): void {
    if (this.#stopped) return;
    assert(message.snapshot !== null, "a snapshot message must contain a snapshot");
    const { index, term } = message.snapshot.metadata;
    const inLog = this.#storage.term(index) === term;
    if (this.#awaitingSnapshot && inLog && index >= this.#appliedIndex) {
      const file = this.#options.snapshots.find(index);
      assert(file !== undefined, "the snapshot file must exist before its message is handled");
      this.#load(file, () => this.#options.log.snapshotTaken(file.point));
    }
    this.step(message, wallMs);
  }

  /** Loads a snapshot that replaced the log, and then calls `done` to notify the core. */
  #restoreFromSnapshot(file: SnapshotFile, done: () => void): void {
    this.#load(file, () => {
      this.#configuration = file.point.configuration;
      this.#restoredIndex = file.point.index;
      this.#options.observer.onConfiguration(this as Replica);
      done();
    });
  }

  #load(file: SnapshotFile, done: () => void): void {
    this.#loading.load(file, (isLast) => {
      const { index, term } = file.point;
      assert(index >= this.#appliedIndex, "the applied index must not decrease");
      this.#proposals.coveredBySnapshot(index);
      this.#appliedIndex = index;
      this.#appliedTerm = term;
      done();
      if (!isLast) return;
      this.#awaitingSnapshot = false;
      for (const message of this.#loading.release()) this.#apply(message);
      this.#reads.applied(this.#appliedIndex);
      this.#options.wake();
    });
  }
}
