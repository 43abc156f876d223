// Read-only copy of a Raft replica's state, for operators and tests.

import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import type { Progress, ProgressState } from "./progress.ts";
import type { Raft } from "./raft.ts";
import type { Config } from "./tracker.ts";
import { Role } from "./types.ts";

/** A leader's view of one replica. */
export interface ProgressStatus {
  readonly id: ReplicaId;
  /** Highest index known to match the leader's log and to be durable on the replica. */
  readonly match: LogIndex;
  readonly next: LogIndex;
  readonly state: ProgressState;
  readonly isLearner: boolean;
  /** Whether the replica has responded since the last quorum check. */
  readonly recentActive: boolean;
  /** Whether appends are paused until the replica responds. */
  readonly paused: boolean;
  /** Index of the snapshot in flight, or 0. */
  readonly pendingSnapshot: LogIndex;
  /** Number of appends in flight. */
  readonly inflightMessages: number;
  readonly inflightFull: boolean;
}

export interface Status {
  readonly id: ReplicaId;
  readonly term: Term;
  readonly vote: ReplicaId;
  readonly role: Role;
  readonly leader: ReplicaId;
  readonly leadTransferee: ReplicaId;
  readonly committed: LogIndex;
  readonly applied: LogIndex;
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly config: Config;
  /** Progress of every member, sorted by ID. Empty unless this replica is the leader. */
  readonly progress: readonly ProgressStatus[];
}

export function statusOf(raft: Raft): Status {
  return {
    id: raft.id,
    term: raft.term,
    vote: raft.vote,
    role: raft.role,
    leader: raft.leader,
    leadTransferee: raft.leadTransferee,
    committed: raft.log.committed,
    applied: raft.log.applied,
    firstIndex: raft.log.firstIndex(),
    lastIndex: raft.log.lastIndex(),
    config: raft.tracker.config,
    progress: raft.role === Role.Leader ? raft.tracker.members.map(progressStatus) : [],
  };
}

export function progressStatus(progress: Progress): ProgressStatus {
  return {
    id: progress.id,
    match: progress.match,
    next: progress.next,
    state: progress.state,
    isLearner: progress.isLearner,
    recentActive: progress.recentActive,
    paused: progress.paused(),
    pendingSnapshot: progress.pendingSnapshot,
    inflightMessages: progress.inflights.count,
    inflightFull: progress.inflights.full(),
  };
}
