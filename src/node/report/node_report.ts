// A node's report for the dashboard: figures of the process, its replicas, its counters. Plain JSON values, so that it
// travels between nodes as it is.

import type { DurationHistogram } from "../../base/histogram.ts";
import type { LogIndex, NodeId, PartitionId, ReplicaId, Term } from "../../base/ids.ts";
import type { Platform } from "../../platform/ports.ts";
import type { Wal } from "../../wal/mod.ts";
import type { MemberWatch } from "../cluster/member_watch.ts";
import type { NodeRecordKeeper } from "../cluster/node_record.ts";
import { type NodeConfig, PONTOON_VERSION } from "../config.ts";
import type { DataPartition } from "../hosting/data_partition.ts";
import type { Hosted } from "../hosting/group.ts";
import type { Hosting } from "../hosting/hosting.ts";
import type { MemoryGuard } from "../hosting/memory_guard.ts";
import type { SnapshotSend } from "../hosting/snapshot_transfers.ts";
import type { Router } from "../routing/router.ts";
import type { Elections } from "./elections.ts";
import type { Happening } from "./journal.ts";
import type { Meters } from "../meters.ts";
import type { Topology } from "../topology.ts";

/** Work that is timed: requests by operation, syncs of the log, applying entries. */
const WORKS = ["put", "get", "scan", "txn", "delete", "batch", "sync", "apply"] as const;
type Work = typeof WORKS[number];

/** A {@linkcode DurationHistogram} since the node's start. */
interface WorkCount {
  readonly count: number;
  readonly sumSeconds: number;
  /** By DURATION_BOUNDS_SECONDS; not cumulative. */
  readonly counts: readonly number[];
}

/** Keys that a transaction over several partitions has long kept locked. */
export interface LockReport {
  readonly forMs: number;
  readonly count: number;
  /** Some of them, one character a byte. */
  readonly keys: readonly string[];
  /** Those that the oldest transaction waits for, this one included. */
  readonly partitions: readonly PartitionId[];
}

/** Locks are told of from this age on: the leaders have ended them before, if they could. */
const OLD_LOCK_MS = 3_000;
const KEYS_TOLD_MAX = 3;

/** One replica on the node that reports. */
export interface ReplicaReport {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly role: "leader" | "voter" | "learner" | "none";
  readonly term: Term;
  readonly commitIndex: LogIndex;
  /** Entries committed and not yet applied here. */
  readonly unapplied: number;
  /** On the leader: by node, how many entries it is not known to hold yet. Nodes that hold all are left out. */
  readonly behind?: Readonly<Record<NodeId, number>>;
  readonly keys?: number;
  readonly asleep?: true;
  /** On the leader: locks that are old. */
  readonly locks?: LockReport;
  /** How long no leader has been known here. */
  readonly leaderlessMs?: number;
  /** As `health` of PartitionView, if it is neither `ok` nor `no-leader`. */
  readonly trouble?: string;
}

export interface NodeReport {
  readonly version: string;
  /** Starts of this data directory so far: with it, positions in the journal are of this life. */
  readonly boots: number;
  readonly uptimeMs: number;
  /** Resident memory, where the platform can tell. */
  readonly memoryBytes?: number;
  /** Part of the memory that it may use, or of what a partition can hold, that is in use. */
  readonly memoryFill?: number;
  /** Writes that store values are refused for lack of memory. */
  readonly memoryFull?: boolean;
  readonly logBytes: number;
  readonly diskFreeBytes: number;
  /** Writes are refused for lack of space. */
  readonly diskLow: boolean;
  /** Syncs have taken too long lately: other nodes lead if they can. */
  readonly diskSlow?: boolean;
  readonly requestsInFlight: number;
  readonly requestsPerSecond: number;
  /** Where clients of Redis clusters reach this node; absent if they don't. */
  readonly redis?: string;
  /** The replicas of a member that is silent for this long are built anew elsewhere. */
  readonly deadAfterMs: number;
  readonly work: Readonly<Record<Work, WorkCount>>;
  readonly replicas: readonly ReplicaReport[];
  readonly sends: readonly SnapshotSend[];
  /** New since the asker's position. */
  readonly happenings: readonly Happening[];
  /** The asker's next position. */
  readonly changes: number;
}

interface ReportParts {
  readonly config: NodeConfig;
  readonly platform: Platform;
  readonly wal: Wal;
  readonly keeper: NodeRecordKeeper;
  readonly meters: Meters;
  readonly topology: Topology;
  readonly hosting: Hosting;
  readonly memory: MemoryGuard;
  readonly memberWatch: MemberWatch;
  readonly router: Router;
  readonly elections: Elections;
  readonly startedMs: number;
}

/** This node's report, but for its journal. `redis`: where clients of Redis clusters reach it. */
export function nodeReport(
  parts: ReportParts,
  redis: string | undefined,
): Omit<NodeReport, "happenings" | "changes"> {
  const { config, platform, wal, topology, hosting, memory, elections } = parts;
  const memoryBytes = platform.process.memoryBytes?.();
  return {
    version: PONTOON_VERSION,
    boots: parts.keeper.record.boots,
    uptimeMs: platform.clock.monotonicMs() - parts.startedMs,
    ...(memoryBytes === undefined ? {} : { memoryBytes }),
    memoryFill: memory.state.fill,
    memoryFull: memory.state.isFull,
    logBytes: wal.sizeBytes,
    diskFreeBytes: platform.disk.freeBytes(),
    diskLow: wal.diskLow,
    diskSlow: wal.diskSlow,
    requestsInFlight: parts.router.inFlight,
    ...(redis === undefined ? {} : { redis }),
    requestsPerSecond: parts.memberWatch.requestsPerSecond,
    deadAfterMs: config.deadAfterMs,
    work: workCounts(parts.meters),
    replicas: Array.from(
      hosting.all(),
      (hosted) => replicaReport(hosted, topology, elections.leaderlessMs(hosted.partition)),
    ),
    sends: hosting.snapshotTransfers.sends(),
  };
}

function countOf({ count, sumSeconds, counts }: DurationHistogram): WorkCount {
  return { count, sumSeconds, counts: [...counts] };
}

function workCounts({ requests, sync, apply }: Meters): Record<Work, WorkCount> {
  return {
    put: countOf(requests.put),
    get: countOf(requests.get),
    scan: countOf(requests.scan),
    txn: countOf(requests.txn),
    delete: countOf(requests.delete),
    batch: countOf(requests.batch),
    sync: countOf(sync),
    apply: countOf(apply),
  };
}

/** `leaderlessMs`: how long this node has known no leader of it. */
function replicaReport(
  hosted: Hosted,
  topology: Topology,
  leaderlessMs: number | undefined,
): ReplicaReport {
  const { partition } = hosted;
  if (hosted.kind === "damaged") {
    const { replicaId } = hosted;
    const trouble = `corrupt: ${hosted.reason}`;
    return { partition, replicaId, role: "none", term: 0, commitIndex: 0, unapplied: 0, trouble };
  }
  const { replica, replicaId } = hosted;
  const { core, configuration } = replica;
  const { confState } = configuration;
  const isVoter = confState.voters.includes(replicaId) ||
    confState.votersOutgoing.includes(replicaId);
  return {
    partition,
    replicaId,
    role: replica.isLeader
      ? "leader"
      : isVoter
      ? "voter"
      : confState.learners.includes(replicaId)
      ? "learner"
      : "none",
    term: replica.term,
    commitIndex: core.committed,
    unapplied: Math.max(0, core.committed - replica.appliedIndex),
    ...(replica.isLeader ? { behind: behindOf(hosted, topology) } : {}),
    ...(hosted.kind === "data"
      ? { keys: hosted.machine.store.size, ...(replica.isLeader ? locksOf(hosted.data) : {}) }
      : {}),
    ...(replica.asleep ? { asleep: true } : {}),
    ...(replica.leader === 0 && leaderlessMs !== undefined ? { leaderlessMs } : {}),
    ...(replica.awaitingSnapshot ? { trouble: "awaiting-snapshot" } : {}),
  };
}

function locksOf(data: DataPartition): { locks?: LockReport } {
  const forMs = data.lockedMs;
  if (forMs < OLD_LOCK_MS) return {};
  const { locks, oldest } = data.store.transactions;
  const keys = locks.within("", undefined).take(KEYS_TOLD_MAX).toArray();
  const partitions = oldest!.envelope.command.participants;
  return { locks: { forMs, count: locks.size, keys, partitions } };
}

function behindOf(
  hosted: Exclude<Hosted, { kind: "damaged" }>,
  topology: Topology,
): Record<NodeId, number> {
  const { core } = hosted.replica;
  const behind: Record<NodeId, number> = {};
  for (const { id, match } of core.status().progress) {
    const nodeId = topology.nodeOf(hosted.partition, id);
    const lag = core.lastIndex - match;
    if (nodeId !== undefined && lag > 0) behind[nodeId] = lag;
  }
  return behind;
}
