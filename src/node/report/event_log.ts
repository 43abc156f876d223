// Bounded in-memory log of node and cluster events, for operators. Old entries are dropped, so no
// logic may depend on an entry being present.

import { META_PARTITION, type NodeId, type PartitionId, type Term } from "../../base/ids.ts";
import { CLUSTER_EVENTS_KEPT_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

/** Events that only the affected node observes. Other nodes receive them in its reports. */
const OWN_KINDS = [
  "started",
  "elected",
  "outage-began",
  "outage-ended",
  "disk-low",
  "disk-room",
  "disk-slow",
] as const;
/** Events that every node observes through the cluster map or gossip. */
const SHARED_KINDS = [
  "suspect",
  "dead",
  "alive",
  "joined",
  "left",
  "draining",
  "leaving",
  "active",
  "move-began",
  "move-done",
  "move-cancelled",
] as const;
type HappeningKind = typeof OWN_KINDS[number] | typeof SHARED_KINDS[number];

/** One event, or a burst of events of one kind. Sent between nodes: see `wire_types.ts`. */
export interface ClusterEvent {
  /**
   * ID that increases within one run of the node. It stays the same when events are merged into the
   * entry.
   */
  readonly id: number;
  /**
   * Sequence number of the entry's last update, with which a reader requests only newer changes.
   */
  readonly change: number;
  /** Wall-clock time on the node that observed the event. */
  readonly atMs: number;
  readonly kind: HappeningKind;
  /** The node that the event concerns. */
  readonly nodeId: NodeId;
  /** Number of events merged into this entry. */
  readonly count: number;
  /** The first `PARTITIONS_NAMED_MAX` partitions affected. */
  readonly partitions: readonly PartitionId[];
  /** Number of data partitions affected, if `partitions` does not name them all. */
  readonly partitionCount?: number;
  /** The name of a member that has left, which the cluster map no longer has. */
  readonly name?: string;
  /** For elections, the leaders that were lost. */
  readonly lost?: readonly NodeId[];
  /** Term of the last election. */
  readonly term?: Term;
  /** Duration of the slowest sync or failover, or of an outage. */
  readonly durationMs?: number;
  /** For a move, the nodes that gain (`to`) and lose (`from`) a replica. */
  readonly to?: readonly NodeId[];
  readonly from?: readonly NodeId[];
}

/** The optional fields of an event. */
type HappeningDetails =
  & { readonly partition?: PartitionId; readonly partitions?: readonly PartitionId[] }
  & Pick<ClusterEvent, "name" | "lost" | "term" | "durationMs" | "to" | "from">;

const PARTITIONS_NAMED_MAX = 8;
/**
 * Maximum gap between events that are merged into one entry. A single node failure causes many
 * elections.
 */
const ROW_GAP_MS = 2_000;
/** Maximum time that one entry covers, so that a steady trickle of events produces several. */
const ROW_MS_MAX = 10_000;
/** Kinds of events that are merged. Moves are not, because each lists its own nodes. */
const ROWS: ReadonlySet<HappeningKind> = new Set(["elected", "disk-slow"]);
const OWN: ReadonlySet<HappeningKind> = new Set(OWN_KINDS);

interface Kept {
  happening: ClusterEvent;
  readonly beganMs: number;
  lastMs: number;
  readonly partitions: Set<PartitionId>;
}

export class EventLog {
  readonly #clock: Clock;
  #entries: Kept[] = [];
  #nextId = 1;
  #changes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The sequence number of the latest change. */
  get changes(): number {
    return this.#changes;
  }

  note(kind: HappeningKind, nodeId: NodeId, details: HappeningDetails = {}): void {
    const nowMs = this.#clock.monotonicMs();
    const { partition, partitions: affected = [], ...more } = details;
    const change = ++this.#changes;
    // The transfers that follow a failover are not a part of it.
    const last = this.#entries.findLast(({ happening }) =>
      happening.kind === kind && happening.nodeId === nodeId && !happening.lost === !more.lost
    );
    const isInRow = last !== undefined && ROWS.has(kind) &&
      nowMs - last.lastMs < ROW_GAP_MS && nowMs - last.beganMs < ROW_MS_MAX;
    if (isInRow) {
      const { happening } = last;
      if (partition !== undefined) last.partitions.add(partition);
      last.lastMs = nowMs;
      last.happening = {
        ...happening,
        ...more,
        ...longer(happening, more),
        ...more.lost && { lost: [...new Set([...happening.lost ?? [], ...more.lost])] },
        ...describePartitions(last.partitions),
        change,
        count: happening.count + 1,
      };
      return;
    }
    const partitions = new Set(partition === undefined ? affected : [partition]);
    this.#entries.push({
      partitions,
      beganMs: nowMs,
      lastMs: nowMs,
      happening: {
        id: this.#nextId++,
        change,
        atMs: this.#clock.wallMs(),
        kind,
        nodeId,
        count: 1,
        ...describePartitions(partitions),
        ...more,
      },
    });
    if (this.#entries.length > CLUSTER_EVENTS_KEPT_MAX) this.#entries.shift();
  }

  /** Returns the entries added or updated after `change`, oldest first. */
  since(change: number): ClusterEvent[] {
    return this.#entries.map(({ happening }) => happening)
      .filter((event) => event.change > change);
  }

  /** Does the same as `since`, but omits the events that every node observes. */
  ownSince(change: number): ClusterEvent[] {
    return this.since(change).filter(({ kind }) => OWN.has(kind));
  }
}

function describePartitions(
  all: ReadonlySet<PartitionId>,
): Pick<ClusterEvent, "partitions" | "partitionCount"> {
  const partitions = all.values().take(PARTITIONS_NAMED_MAX).toArray();
  if (partitions.length === all.size) return { partitions };
  return { partitions, partitionCount: all.size - Number(all.has(META_PARTITION)) };
}

function longer(before: ClusterEvent, now: HappeningDetails): { durationMs?: number } {
  if (before.durationMs === undefined && now.durationMs === undefined) return {};
  return { durationMs: Math.max(before.durationMs ?? 0, now.durationMs ?? 0) };
}
