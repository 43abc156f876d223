// Data types of the Raft core: entries, messages, persistent and volatile state, and `Ready`.
// Role-specific behaviour is defined in other files.
//
// Source: Raft (Ongaro and Ousterhout, 2014), with the message set of etcd-raft.

import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";

/** Placeholder ID for no leader, no vote or no transfer target. */
export const NONE: ReplicaId = 0;
/** Pseudo ID of the local log writer, used as a message sender or recipient. */
export const LOCAL_APPEND_THREAD: ReplicaId = Number.MAX_SAFE_INTEGER;
/** Pseudo ID of the local state machine, used as a message sender or recipient. */
export const LOCAL_APPLY_THREAD: ReplicaId = Number.MAX_SAFE_INTEGER - 1;

/** Type of an entry's data. */
export enum EntryType {
  /** Application data, opaque to the core. A new leader's first entry has empty data. */
  Normal = 0,
  /** One membership change ({@linkcode ConfChange}). */
  ConfChange = 1,
  /** Several membership changes, possibly through joint consensus ({@linkcode ConfChangeV2}). */
  ConfChangeV2 = 2,
}

/**
 * One log entry. Immutable once appended, and shared between log, messages and Ready; `data` is
 * never copied by the core.
 */
export interface Entry {
  readonly term: Term;
  readonly index: LogIndex;
  readonly type: EntryType;
  readonly data: Uint8Array;
}

/** Type of an input to the core. The numeric values are part of the peer protocol. */
export enum MessageType {
  /** Local: start an election. */
  Hup = 0,
  /** Local: the leader's heartbeat interval has elapsed. */
  Beat = 1,
  /** A proposal. Followers forward it unless `disableProposalForwarding` is set. */
  Propose = 2,
  /** AppendEntries. */
  Append = 3,
  AppendResponse = 4,
  /** RequestVote. */
  Vote = 5,
  VoteResponse = 6,
  /** InstallSnapshot. */
  Snapshot = 7,
  Heartbeat = 8,
  HeartbeatResponse = 9,
  /** Local: a send to `from` failed. */
  Unreachable = 10,
  /** Local: a snapshot transfer to `from` finished. `reject` is set if it failed. */
  SnapshotStatus = 11,
  /** Local: the leader checks whether a quorum is still active. */
  CheckQuorum = 12,
  /** Request to transfer leadership to `from`. */
  TransferLeader = 13,
  /** Instruction to the target of a leadership transfer to campaign immediately. */
  TimeoutNow = 14,
  ReadIndex = 15,
  ReadIndexResponse = 16,
  PreVote = 17,
  PreVoteResponse = 18,
  /** To the log writer: make this durable, then deliver `responses`. */
  StorageAppend = 19,
  StorageAppendResponse = 20,
  /** To the state machine: apply `entries`, then deliver `responses`. */
  StorageApply = 21,
  StorageApplyResponse = 22,
  /** Local: forget the leader, but stay in the term. */
  ForgetLeader = 23,
  /** Final heartbeat before quiescence. The follower stops ticking if its log ends at `index`. */
  Quiesce = 24,
}

/** Membership as stored in snapshots and returned by `applyConfChange`. IDs are sorted. */
export interface ConfState {
  /** The incoming majority. */
  readonly voters: readonly ReplicaId[];
  readonly learners: readonly ReplicaId[];
  /** The outgoing majority; empty unless the configuration is joint. */
  readonly votersOutgoing: readonly ReplicaId[];
  /** Outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly ReplicaId[];
  /** Whether the leader leaves the joint configuration automatically. */
  readonly autoLeave: boolean;
}

export const EMPTY_CONF_STATE: ConfState = Object.freeze({
  voters: [],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
});

export interface SnapshotMetadata {
  /** Last index the snapshot covers; 0 means "no snapshot". */
  readonly index: LogIndex;
  readonly term: Term;
  readonly confState: ConfState;
}

/** A snapshot. `data` is opaque to the core and may be only a reference to the real data. */
export interface Snapshot {
  readonly data: Uint8Array;
  readonly metadata: SnapshotMetadata;
}

/** State that must be durable before any message that depends on it is sent to a peer. */
export interface HardState {
  readonly term: Term;
  readonly vote: ReplicaId;
  readonly commit: LogIndex;
}

export const EMPTY_HARD_STATE: HardState = Object.freeze({ term: 0, vote: NONE, commit: 0 });

export enum Role {
  Follower = 0,
  Candidate = 1,
  Leader = 2,
  PreCandidate = 3,
}

/** Volatile state that is reported to the application but not persisted. */
export interface SoftState {
  readonly leader: ReplicaId;
  readonly role: Role;
}

/**
 * A Raft message. Every field is always present so that all messages share one V8 hidden class.
 * Unused fields have their zero value.
 */
export interface Message {
  type: MessageType;
  to: ReplicaId;
  from: ReplicaId;
  /** Sender's term, or 0 for local messages, proposals and ReadIndex requests. */
  term: Term;
  /** Term of the entry at `index` (Append, Vote), or of the entry at `rejectHint`. */
  logTerm: Term;
  index: LogIndex;
  entries: readonly Entry[];
  commit: LogIndex;
  /** StorageAppend only: the vote to persist. */
  vote: ReplicaId;
  snapshot: Snapshot | null;
  reject: boolean;
  /**
   * In a rejected append, the highest index at which the follower's log may match. In vote requests
   * and responses, the term of the entry at `commit`.
   */
  rejectHint: LogIndex;
  /**
   * Caller's context (ReadIndex), the leader's read sequence number (Heartbeat), or {@linkcode
   * CONTEXT_TRANSFER} (Vote). 0 means none.
   */
  context: number;
  /** Messages to deliver when a StorageAppend or StorageApply request completes. */
  responses: readonly Message[];
}

/** `context` of a vote request caused by a leadership transfer. It overrides the leader lease. */
export const CONTEXT_TRANSFER = 1;

/** A read that may be served once the state machine has applied `index`. */
export interface ReadState {
  readonly index: LogIndex;
  /** The value given to `readIndex`. */
  readonly context: number;
}

/**
 * Work that the application must perform.
 *
 * *Synchronous mode:* persist `hardState`, `entries` and `snapshot`, and sync them if `mustSync` is
 * set. Then send `messages`, apply `committedEntries` and call `advance()`.
 *
 * *Asynchronous storage writes:* send `messages` immediately and in order. Messages to {@linkcode
 * LOCAL_APPEND_THREAD} and {@linkcode LOCAL_APPLY_THREAD} are storage requests, which each thread
 * must process in order. When a request is complete (and synced), deliver its `responses`: pass
 * responses for this replica to `step` and send the others over the network. Requests and their
 * responses must not be lost or reordered while the process runs. Do not call `advance()`.
 */
export interface Ready {
  /** New soft state, or null if unchanged since the last `Ready`. */
  readonly softState: SoftState | null;
  /** New hard state, or null if unchanged since the last `Ready`. */
  readonly hardState: HardState | null;
  readonly readStates: readonly ReadState[];
  /** Entries to persist. They overwrite any stored entries at or after the first index. */
  readonly entries: readonly Entry[];
  /** Snapshot to install in stable storage. It replaces the log. */
  readonly snapshot: Snapshot | null;
  /** Entries to apply to the state machine. */
  readonly committedEntries: readonly Entry[];
  readonly messages: readonly Message[];
  /** Whether `hardState` and `entries` must be synced before dependent messages are sent. */
  readonly mustSync: boolean;
}

/** Reason that `step` or a proposal had no effect. A null result means success. */
export type StepError =
  /**
   * There is no leader, a transfer is in progress, the uncommitted size limit is reached, or the
   * leader is not a member.
   */
  | "proposal-dropped"
  /** A response from a replica outside the configuration. */
  | "peer-not-found"
  /** A peer sent a message type that may only be produced locally. */
  | "local-message";

export const NO_ENTRIES: readonly Entry[] = Object.freeze([]);
export const NO_MESSAGES: readonly Message[] = Object.freeze([]);
export const NO_DATA: Uint8Array = new Uint8Array(0);

/** Creates a message with all other fields set to their zero value. */
export function newMessage(type: MessageType, to: ReplicaId, from: ReplicaId): Message {
  return {
    type,
    to,
    from,
    term: 0,
    logTerm: 0,
    index: 0,
    entries: NO_ENTRIES,
    commit: 0,
    vote: NONE,
    snapshot: null,
    reject: false,
    rejectHint: 0,
    context: 0,
    responses: NO_MESSAGES,
  };
}

/** Returns true if `id` is a local storage thread. */
export function isLocalTarget(id: ReplicaId): boolean {
  return id === LOCAL_APPEND_THREAD || id === LOCAL_APPLY_THREAD;
}

/** Returns true if only the replica or its storage threads may produce this message type. */
export function isLocalType(type: MessageType): boolean {
  switch (type) {
    case MessageType.Hup:
    case MessageType.Beat:
    case MessageType.Unreachable:
    case MessageType.SnapshotStatus:
    case MessageType.CheckQuorum:
    case MessageType.StorageAppend:
    case MessageType.StorageAppendResponse:
    case MessageType.StorageApply:
    case MessageType.StorageApplyResponse:
    case MessageType.ForgetLeader:
      return true;
    default:
      return false;
  }
}

/** Returns true for response types, which are accepted only from known senders. */
export function isResponseType(type: MessageType): boolean {
  switch (type) {
    case MessageType.AppendResponse:
    case MessageType.VoteResponse:
    case MessageType.HeartbeatResponse:
    case MessageType.Unreachable:
    case MessageType.ReadIndexResponse:
    case MessageType.PreVoteResponse:
    case MessageType.StorageAppendResponse:
    case MessageType.StorageApplyResponse:
      return true;
    default:
      return false;
  }
}
