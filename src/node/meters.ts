// What a node counts of its own work since its start. The node's parts write and read it; nothing is decided by it.

import { DurationHistogram } from "../base/histogram.ts";
import type { PartitionId } from "../base/ids.ts";
import type { PeerStatus } from "../transport/mod.ts";

/** The memory figures that a node reports. */
export interface MemoryState {
  /** Undefined: no limit. */
  readonly maxBytes: number | undefined;
  /** Part that is in use: of the limit or of the fullest partition's largest size, whichever is more. */
  readonly fill: number;
  /** Writes that store values are refused, in some partition at least. */
  readonly isFull: boolean;
}

/** Operations of clients that are timed one by one. */
export const OPERATIONS = ["put", "get", "delete", "ttl", "txn", "batch", "scan"] as const;
export type Operation = typeof OPERATIONS[number];

export class Meters {
  /** From the request's arrival to its answer, forwarding included. */
  readonly requests: Readonly<Record<Operation, DurationHistogram>> = Object.fromEntries(
    OPERATIONS.map((operation) => [operation, new DurationHistogram()]),
  ) as Record<Operation, DurationHistogram>;
  /** Requests of clients that this node has begun to carry out. */
  requestsBegun = 0;
  /** Answers by operation and status. */
  readonly answers = new Map(
    OPERATIONS.map((operation) => [operation, new Map<number, number>()]),
  );
  /** Requests refused before they reached a route, by reason. */
  readonly turnedAway = new Map<string, number>();
  /** The write and the sync of one batch of the log. */
  readonly sync = new DurationHistogram();
  /** Applying the entries that a group committed in one step. */
  readonly apply = new DurationHistogram();
  /** A ReadIndex round: from the request to the quorum's answer. */
  readonly readIndex = new DurationHistogram();
  /** How long a partition's leader was not known here. */
  readonly election = new DurationHistogram();
  /** From the beginning of a snapshot to its durable file. */
  readonly snapshot = new DurationHistogram();
  /** How much later than wanted a timer ran: what everything else waited, too. */
  readonly eventLoopDelay = new DurationHistogram();
  /** Times that a replica on this node became its group's leader. */
  electionsWon = 0;
  /** Transactions over several partitions that were ended here because their coordinator did not. */
  transactionsFinished = 0;
  /** Event streams open now. */
  watchers = 0;

  answered(operation: Operation, status: number, durationMs: number): void {
    this.requests[operation].observeMs(durationMs);
    const answers = this.answers.get(operation)!;
    answers.set(status, (answers.get(status) ?? 0) + 1);
  }

  refused(reason: string): void {
    this.turnedAway.set(reason, (this.turnedAway.get(reason) ?? 0) + 1);
  }
}

/** What one replica of data holds and waits for. */
export interface PartitionFigures {
  readonly partition: PartitionId;
  /** Clients' sessions whose outcomes are remembered. */
  readonly sessions: number;
  readonly rememberedOutcomes: number;
  readonly rememberedBytes: number;
  /** Of the events that watchers may still resume from. */
  readonly historyBytes: number;
  /** By transactions over several partitions; and for how long the oldest of them has kept them so, on the leader. */
  readonly lockedKeys: number;
  readonly lockedMs: number;
  /** Proposals that are not in the log yet, or not applied. */
  readonly proposals: number;
  /** Reads that wait for ReadIndex or for the state machine. */
  readonly reads: number;
}

/** Figures of this moment: they are looked up, not counted. */
export interface NodeFigures {
  readonly partitions: readonly PartitionFigures[];
  readonly requestsInFlight: number;
  readonly logBytes: number;
  readonly diskFreeBytes: number;
  readonly diskLow: boolean;
  readonly version: string;
  /** Replicas here that lost acknowledged data and wait to be replaced. */
  readonly damagedReplicas: number;
  /** Undefined where the runtime can't tell. */
  readonly memoryBytes: number | undefined;
  readonly memory: MemoryState;
  readonly heapBytes: number | undefined;
  readonly cpuSeconds: number | undefined;
  /** When the certificate that clients see ends, ms since the Unix epoch; undefined without TLS. */
  readonly certificateEndsMs: number | undefined;
  readonly links: readonly (PeerStatus & { readonly to: string; readonly up: boolean })[];
}
