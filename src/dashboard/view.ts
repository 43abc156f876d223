// Types of the cluster view that a node streams to its dashboard, and the function that applies a
// delta. The server (`http/dashboard`) and the page (`dashboard/page`) share them.

import type { MemoryUse } from "../base/views/memory_accounts.ts";
import type { CacheRule } from "../base/cache_rules.ts";
import type { HeardEdge } from "../base/edge_report.ts";
import type { LoadCounts } from "../base/views/load_view.ts";
import type { ResponseCounts } from "../base/views/response_counts.ts";
import type { TieringView } from "../base/views/tiering_view.ts";
import type { ToleranceView } from "../base/views/tolerance_view.ts";

/** Index of a member in {@linkcode DashboardView.members}. */
type MemberIndex = number;

/**
 * Latency histogram since node start. `counts` has one non-cumulative bucket per bound in
 * `DURATION_BOUNDS_SECONDS`, plus an overflow bucket.
 */
export interface OperationStatsRow {
  readonly count: number;
  readonly sumSeconds: number;
  readonly counts: readonly number[];
  /** How the requests ended. Omitted for syncs and applies. */
  readonly responses?: ResponseCounts;
}

export type WorkName = "put" | "get" | "scan" | "txn" | "delete" | "batch" | "sync" | "apply";

/** A member's tiered storage. */
export type TieringRow = TieringView;

/** A member. Fields that come from its own report are omitted if there is no recent report. */
export interface MemberRow {
  readonly nodeId: string;
  readonly name: string;
  readonly http: string;
  readonly state: "active" | "draining" | "drained" | "leaving";
  readonly role?: "read-replica";
  readonly zone?: string;
  readonly host?: string;
  readonly weight: number;
  /**
   * Number of data partition replicas that the cluster map assigns to it, including pending ones.
   */
  readonly replicas: number;
  /** Number of data partitions that it leads. */
  readonly leads: number;
  /** Number of entries that it lacks, in all partitions whose leaders have reported. */
  readonly lag?: number;
  /** Set if it may lack more, because its lag in some partition is unknown or only a minimum. */
  readonly isLagMinimum?: true;
  /** Age of the oldest entry that a read replica lacks, if every partition's leader knows it. */
  readonly copyAgeMs?: number;
  /** Set if it lags while data for it waits for its link. */
  readonly isLinkLimited?: true;
  /** Whether this is the node that serves the page. */
  readonly isSelf: boolean;
  /** Whether the serving node is connected to it. */
  readonly reachable: boolean;
  /** Liveness according to gossip. */
  readonly status: "alive" | "suspect" | "dead";
  readonly statusForMs?: number;
  readonly requestsPerSecond?: number;
  readonly logBytes?: number;
  readonly diskFreeBytes?: number;
  /** Whether it rejects writes because its disk is full. */
  readonly diskLow?: boolean;
  /** Whether recent fsyncs were slow. If so, leadership moves to other nodes where possible. */
  readonly diskSlow?: boolean;
  readonly version?: string;
  readonly uptimeMs?: number;
  readonly memoryBytes?: number;
  /** Fraction of its memory limit that is in use. */
  readonly memoryFill?: number;
  /** Whether it rejects writes that store values because its memory is full. */
  readonly memoryFull?: boolean;
  /** Where its memory goes. Omitted without a report. */
  readonly memoryUse?: MemoryUse;
  /** Number of cache entries that the node's replicas have evicted. */
  readonly evictedKeys?: number;
  /** Memory of its cache entries, and the memory that they may fill before they are evicted. */
  readonly cacheBytes?: number;
  readonly cacheRoomBytes?: number;
  /** Omitted if it has neither `--tiering` nor value files. */
  readonly tiering?: TieringRow;
  readonly requestsInFlight?: number;
  /** Offset of its wall clock from the median of all known clocks. */
  readonly clockErrorMs?: number;
  /** Round-trip time from the serving node. */
  readonly distanceMs?: number;
  /** Time since its last report arrived. */
  readonly reportAgeMs?: number;
  readonly work?: Readonly<Record<WorkName, OperationStatsRow>>;
}

/** One replica of a partition. */
export interface ReplicaCell {
  readonly member: MemberIndex;
  readonly role: "leader" | "voter" | "learner";
  /** The replica's part in a move in progress. */
  readonly change?: "adding" | "removing";
  /** Number of entries by which it lags the leader. Omitted without a report from the leader. */
  readonly behind?: number;
  /** Set if it has acknowledged nothing to this leader, and so may lack more. */
  readonly isBehindMinimum?: true;
  /** Set while it knows no leader. A candidate asks for votes. */
  readonly election?: "no-leader" | "candidate";
  /** Number of committed but unapplied entries. Omitted without a report from its node. */
  readonly unapplied?: number;
  /** Fault description: `corrupt: …` or `awaiting-snapshot`. */
  readonly trouble?: string;
  /** Operations that its node has executed. Omitted without a report. */
  readonly load?: LoadCounts;
}

export interface PartitionRow {
  /** Partition number. 0 is the meta group. */
  readonly partition: number;
  /** Half-open hash slot ranges. Empty for the meta group. */
  readonly slots: readonly (readonly [start: number, end: number])[];
  readonly leader?: MemberIndex;
  readonly term?: number;
  readonly commitIndex?: number;
  readonly keys?: number;
  readonly dataBytes?: number;
  /** Long-held transaction locks: their age and count, sample keys, and the partitions involved. */
  readonly locks?: {
    readonly forMs: number;
    readonly count: number;
    readonly keys: readonly string[];
    readonly partitions: readonly number[];
  };
  /** Time for which no leader has been known. */
  readonly leaderlessMs?: number;
  readonly preferredZone?: string;
  readonly replicas: readonly ReplicaCell[];
}

/** A replica move in progress. */
export interface MoveRow {
  readonly partition: number;
  readonly beganEpoch: number;
  readonly to: readonly string[];
  readonly from: readonly string[];
  readonly phase: "learning" | "promoted";
  readonly cancelled: boolean;
  /** Bytes sent so far, while a snapshot of `sizeBytes` is in flight. */
  readonly sentBytes?: number;
  readonly sizeBytes?: number;
  /** Lag in entries of the slowest new replica. */
  readonly behind?: number;
  /** Set if a new replica has no data yet: it awaits a snapshot or has not been reached. */
  readonly empty?: true;
  readonly waitingFor?: string;
}

/** A cluster event, or `count` consecutive events of the same kind. */
export interface EventRow {
  readonly atMs: number;
  readonly kind: string;
  /** Name of the affected member or edge proxy. */
  readonly member: string;
  readonly count: number;
  readonly partitions: readonly number[];
  /** Number of data partitions affected, if `partitions` does not name them all. */
  readonly partitionCount?: number;
  readonly hasAllPartitions?: true;
  /** For elections, the names of the leaders that were lost. */
  readonly lost?: readonly string[];
  /** The names of all members, if the row merges the events of several. */
  readonly members?: readonly string[];
  readonly term?: number;
  readonly durationMs?: number;
  readonly to?: readonly string[];
  readonly from?: readonly string[];
}

export interface EdgeSummary {
  /** The newest reports of some proxies. The absent ones come first, and the untroubled ones last. */
  readonly rows: readonly HeardEdge[];
  readonly count: number;
  readonly followingCount: number;
  /** Number of proxies that are silent or have stopped. */
  readonly absentCount: number;
  /** Number of proxies whose outbox waits for an operator. */
  readonly outboxTroubleCount: number;
  /** The reports of some of those, which `rows` may lack. */
  readonly outboxTroubles: readonly HeardEdge[];
  /** Names of the members whose reports are missing. */
  readonly unknown: readonly string[];
}

export interface DashboardView {
  /** Wall clock time of the serving node. */
  readonly atMs: number;
  readonly clusterId: string;
  readonly version: string;
  readonly epoch: number;
  /** Name of the reader's token, if the cluster requires one. */
  readonly tokenName?: string | undefined;
  /** Target replication factor of data partitions. */
  readonly copies?: number;
  /** The reason why the serving node is not ready, if it is not. */
  readonly waitsFor?: string;
  /** Time after which an unreachable member's replicas are replaced. */
  readonly deadAfterMs: number;
  /** Members, sorted by name, with the read replicas last. */
  readonly members: readonly MemberRow[];
  /** Omitted until the serving node has a cluster map. */
  readonly tolerance?: ToleranceView;
  /** Names of the members that lead nothing because there are too few partitions. */
  readonly idleMembers?: readonly string[];
  /** The name of the member at which all leaders are gathered. */
  readonly soleLeader?: string | undefined;
  /**
   * The cache rules. Omitted if there are none, or if the reader's token is limited to prefixes.
   */
  readonly caches?: readonly CacheRule[] | undefined;
  /** Omitted if no edge proxy has reported, or if the reader's token is limited to prefixes. */
  readonly edges?: EdgeSummary | undefined;
  /** Partitions, sorted by number. */
  readonly partitions: readonly PartitionRow[];
  readonly moves: readonly MoveRow[];
  /** Number of moves that were yet to begin at the last planning pass. Omitted if none were. */
  readonly plannedMoves?: number | undefined;
  /** Queued and blocked rebalancing steps. Only the meta group's leader knows them. */
  readonly plan?: {
    readonly waiting: number;
    readonly blocked: readonly { readonly partition: number; readonly reason: string }[];
  };
  /** Recent events, oldest first. */
  readonly happenings: readonly EventRow[];
}

/**
 * One event of the stream. The first is a full view. Later ones contain only the partitions that
 * changed, and omit `happenings` if there are no new events.
 */
export type DashboardFrame =
  & Omit<DashboardView, "happenings">
  & Partial<Pick<DashboardView, "happenings">>
  & { readonly whole: boolean };

/** Applies a frame to the previous view. */
export function applyFrame(
  before: DashboardView | undefined,
  frame: DashboardFrame,
): DashboardView {
  const { whole, happenings, partitions, ...rest } = frame;
  if (whole || before === undefined) {
    return { ...rest, partitions, happenings: happenings ?? [] };
  }
  const changed = new Map(partitions.map((row) => [row.partition, row]));
  const rows = before.partitions.map((row) => {
    const now = changed.get(row.partition);
    changed.delete(row.partition);
    return now ?? row;
  });
  return {
    ...rest,
    partitions: changed.size === 0 ? rows : [...rows, ...changed.values()],
    happenings: happenings ?? before.happenings,
  };
}
