// Ghost state for the invariant checks: facts about each Raft group and replica, collected across
// all nodes and restarts. The other files in this directory update and check it.

import type { LogIndex, PartitionId, ReplicaId, Term } from "../../../../src/base/ids.ts";
import type { Config } from "../../../../src/raft/mod.ts";
import type { Replica } from "../../../../src/replica/replica.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { Violation } from "./violation.ts";

/** Votes and acknowledgements that a replica has sent and must honour across restarts. */
export interface Commitments {
  /** Candidate that the replica voted for, by term. */
  readonly votes: Map<Term, ReplicaId>;
  /** Highest term in which the replica voted or acknowledged entries. */
  term: Term;
  /** Highest committed index that the replica acknowledged. */
  committedIndex: LogIndex;
  /** Highest index acknowledged in `acknowledgedTerm`, the latest term with an acknowledgement. */
  acknowledgedIndex: LogIndex;
  acknowledgedTerm: Term;
}

/** Entry terms of one replica's log at the last check. */
export interface HeldLog {
  /** Term by index. The array is sparse where the replica never held an entry. */
  readonly terms: Term[];
  /** First index in the log. Earlier entries were compacted or covered by a snapshot. */
  firstIndex: LogIndex;
  lastIndex: LogIndex;
  lastTerm: Term;
}

/** Facts on which all replicas of a group must agree. */
export interface GroupFacts {
  readonly group: PartitionId;
  /** The leader of each term. */
  readonly leaders: Map<Term, ReplicaId>;
  /** Highest index committed by each term's leader. */
  readonly commits: Map<Term, LogIndex>;
  /** Terms of committed entries, by index. */
  readonly committedTerms: Term[];
  /** Highest index that any replica knew to be committed. */
  committedIndex: LogIndex;
  /** Term of the preceding entry, keyed by an entry's index and term. */
  readonly previousTerms: Map<number, Term>;
  /** Data of applied entries. */
  readonly entries: Map<LogIndex, string>;
  /** State hashes, by index. */
  readonly states: Map<LogIndex, string>;
  /** Latest incarnation of each replica. */
  readonly living: Map<ReplicaId, Watched>;
  /** Terms of the membership changes that leaders appended, by index. */
  readonly changes: Map<LogIndex, Term>;
  /** Configurations, by the index at which they took effect. */
  readonly configurations: Map<LogIndex, string>;
  /** Replicas that any version of the cluster map has removed as voters. */
  readonly leavers: Set<ReplicaId>;
  readonly held: Map<ReplicaId, HeldLog>;
  readonly promises: Map<ReplicaId, Commitments>;
  /** Terms in which each replica cast a vote for a forwarded read. */
  readonly readVotes: Map<ReplicaId, Set<Term>>;
  /** Targets of the latest leader's transfers. It may pick another before the first has won. */
  readonly transferees: Set<ReplicaId>;
}

export function newGroupFacts(group: PartitionId): GroupFacts {
  return {
    group,
    leaders: new Map(),
    commits: new Map(),
    committedTerms: [],
    committedIndex: 0,
    previousTerms: new Map(),
    entries: new Map(),
    states: new Map(),
    living: new Map(),
    changes: new Map(),
    configurations: new Map(),
    leavers: new Set(),
    held: new Map(),
    promises: new Map(),
    readVotes: new Map(),
    transferees: new Set(),
  };
}

/** Observed state of one incarnation of a replica. */
export interface Watched {
  readonly node: SimNode;
  readonly process: number;
  readonly replica: Replica;
  readonly facts: GroupFacts;
  /** The partitions that have prepared each attempt. All replicas of the cluster share this map. */
  readonly prepareVotes: Map<string, Set<PartitionId>>;
  term: Term;
  role: number;
  commit: LogIndex;
  applied: LogIndex;
  /** Index at which the state hash was last checked. */
  stateIndex: LogIndex;
  /** Highest index that each replica acknowledged to this leader in `acknowledgedTerm`. */
  readonly acknowledged: Map<ReplicaId, LogIndex>;
  acknowledgedTerm: Term;
  /**
   * Replicas that granted a pre-vote since the last campaign. Late grants count, as in etcd-raft.
   */
  readonly preVotes: Set<ReplicaId>;
  /** Term of the replica after it last received TimeoutNow. */
  transferTerm: Term;
  /** Time of the last message from the leader, on the replica's own clock. */
  heardLeaderMs: number;
  /** Configuration of the core at the last check. */
  configuration: Config;
  /** Configurations of the core and of the replica that were last compared. */
  coreConfiguration: unknown;
  replicaConfiguration: unknown;
  /** Records a violation detected inside the node's code, where it must not be thrown. */
  report(violation: Violation): void;
}

/** Formats the node, incarnation, partition and replica for a violation message. */
export function describeReplica({ node, process, replica }: Watched): string {
  return `${node.name} incarnation ${process}, partition ${replica.group}, replica ${replica.id}`;
}
