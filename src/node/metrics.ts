// The node's metrics: counters and histograms since startup, and the types of its gauges.

import { DurationHistogram } from "../base/histogram.ts";
import type { PartitionId } from "../base/ids.ts";
import type { LoadCounts } from "../base/views/load_view.ts";
import type { MemoryUse } from "../base/views/memory_accounts.ts";
import type { PeerStatus } from "../transport/mod.ts";
import type { ValueStats } from "../values/mod.ts";
import type { TieringView } from "./api/api_types.ts";

/** State of the node's tiered storage. */
export interface TieringStats {
  readonly state: TieringView["state"];
  /** Size of the data in memory beyond which values move to disk. Undefined if tiering is off. */
  readonly budgetBytes: number | undefined;
  /** Memory of the stores, without their cold indexes. */
  readonly hotBytes: number;
  /** Memory of the cold indexes. */
  readonly indexBytes: number;
  readonly coldKeys: number;
  readonly values: ValueStats;
}

/** Memory usage as the node reports it. */
export interface MemoryState {
  /** The memory limit, or undefined if there is none. */
  readonly maxBytes: number | undefined;
  /**
   * Fraction in use of the limit or of the fullest partition's maximum size, whichever is higher.
   */
  readonly fill: number;
  /** Whether writes that store values are rejected in at least one partition. */
  readonly isFull: boolean;
}

/** Client operations that have their own latency histogram. */
export const OPERATIONS = ["put", "get", "delete", "ttl", "txn", "batch", "scan"] as const;
export type Operation = typeof OPERATIONS[number];

export class NodeMetrics {
  /** Latency from a request's arrival to its response, including forwarding. */
  readonly requests: Readonly<Record<Operation, DurationHistogram>> = Object.fromEntries(
    OPERATIONS.map((operation) => [operation, new DurationHistogram()]),
  ) as Record<Operation, DurationHistogram>;
  /** Number of client requests that this node has started to execute. */
  requestsBegun = 0;
  /** Response counts by operation and HTTP status. */
  readonly responseCounts = new Map(
    OPERATIONS.map((operation) => [operation, new Map<number, number>()]),
  );
  /** Counts of requests rejected before routing, by reason. */
  readonly turnedAway = new Map<string, number>();
  /** Time to write and sync one WAL batch. */
  readonly sync = new DurationHistogram();
  /** Time to apply the entries that a group committed in one step. */
  readonly apply = new DurationHistogram();
  /** Time from a ReadIndex request to the quorum's confirmation. */
  readonly readIndex = new DurationHistogram();
  /** Time for which this node knew no leader of a partition. */
  readonly election = new DurationHistogram();
  /** Time from the start of a snapshot until its file is durable. */
  readonly snapshot = new DurationHistogram();
  /** Lateness of a timer, which shows how long all other work was delayed. */
  readonly eventLoopDelay = new DurationHistogram();
  /** Time for which a request waited at the admission gate, if it had to. */
  readonly admissionDelay = new DurationHistogram();
  /** Number of requests that the admission gate has rejected as `overloaded`. */
  admissionRejections = 0;
  /** Number of elections won by replicas on this node. */
  electionsWon = 0;
  /** The part of `electionsWon` that leadership transfers have started. */
  transfersWon = 0;
  /**
   * Number of cross-partition transactions that recovery resolved here in place of their
   * coordinator.
   */
  transactionsFinished = 0;
  /** Number of open watch streams. */
  watchers = 0;

  /** Counts a request of any frontend. One that waits for another client has no `durationMs`. */
  recordResponse(operation: Operation, status: number, durationMs: number | undefined): void {
    if (durationMs !== undefined) this.requests[operation].observeMs(durationMs);
    const responses = this.responseCounts.get(operation)!;
    responses.set(status, (responses.get(status) ?? 0) + 1);
  }

  refused(reason: string): void {
    this.turnedAway.set(reason, (this.turnedAway.get(reason) ?? 0) + 1);
  }
}

/** Gauges of one data replica. */
export interface PartitionStats {
  readonly partition: PartitionId;
  readonly load: LoadCounts;
  /** Approximate size of the data in memory and on disk. */
  readonly dataBytes: number;
  /** Number of keys that have a TTL. */
  readonly expiringKeys: number;
  /** Number of expired keys that the replica has removed since it was loaded. */
  readonly expiredKeys: number;
  /** Number of cache entries that the replica has evicted since it was loaded. */
  readonly evictedKeys: number;
  /** Number of client sessions in the idempotency table. */
  readonly sessions: number;
  readonly rememberedOutcomes: number;
  readonly rememberedBytes: number;
  /** Size of the retained watch history. */
  readonly historyBytes: number;
  /**
   * Number of keys locked by cross-partition transactions. On the leader, `lockedMs` is the age of
   * the oldest lock.
   */
  readonly lockedKeys: number;
  readonly lockedMs: number;
  /** Partition time minus the cluster's wall clock, as last logged. */
  readonly wallOffsetMs: number;
  /** Number of proposals that are queued or not yet applied. */
  readonly proposals: number;
  /** Number of reads that wait for a ReadIndex or for the state machine. */
  readonly reads: number;
}

/** Gauges of the node, sampled on request. */
export interface NodeStats {
  readonly partitions: readonly PartitionStats[];
  /** The load of all partitions, including those that have left the node. */
  readonly load: LoadCounts;
  readonly requestsInFlight: number;
  /** Number of requests that wait at the admission gate. */
  readonly requestsWaiting: number;
  readonly logBytes: number;
  readonly diskFreeBytes: number;
  /** Fraction in use of the disk space that data may take. */
  readonly diskFill: number;
  readonly diskLow: boolean;
  readonly version: string;
  /** Number of local replicas that lost acknowledged data and wait to be replaced. */
  readonly damagedReplicas: number;
  /** Resident memory, or undefined if the runtime does not report it. */
  readonly memoryBytes: number | undefined;
  readonly memory: MemoryState;
  readonly memoryUse: MemoryUse;
  readonly tiering: TieringStats;
  readonly heapBytes: number | undefined;
  readonly cpuSeconds: number | undefined;
  /**
   * Expiry of the client-facing certificate in milliseconds since the Unix epoch, or undefined
   * without TLS.
   */
  readonly certificateEndsMs: number | undefined;
  /** Whether the TLS files have been replaced by ones that the node does not use. */
  readonly isCertificateRejected: boolean | undefined;
  readonly links: readonly (PeerStatus & { readonly to: string; readonly up: boolean })[];
}
