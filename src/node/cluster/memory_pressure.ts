// Propagates memory pressure between nodes, as backpressure from followers to leaders. A follower
// must apply whatever its leader proposes, so the leader has to know before it proposes.
//
// A node that is short of memory repeatedly notifies the leaders of its partitions, which trim
// their watch history and, once the node is full, reject writes that store values. It also notifies
// the meta group, which assigns no new replica to a full node.

import { META_PARTITION, type NodeId, type PartitionId } from "../../base/ids.ts";
import { Level } from "../../base/levels.ts";
import { MEMORY_RESUME_SHARE } from "../../base/limits.ts";
import { encodeMemoryRequest } from "../peer_codec.ts";
import type { MemoryGuard } from "../hosting/memory_guard.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

/** A member's memory pressure. Below `Level.HistoryTrimAndReplicaCount`, only `None` and `Full` are sent. */
export const enum MemoryPressure {
  None = 0,
  Full = 1,
  Short = 2,
}

/** Interval between notifications while a member is short of memory. */
const TELL_INTERVAL_MS = 500;
/** Age at which a notification expires: the member is gone, or its all-clear was lost. */
const NEWS_MS_MAX = 2_000;

interface MemoryNewsDeps extends NodeDeps {
  readonly memory: MemoryGuard;
}

export class MemoryPressureTracker {
  readonly #deps: MemoryNewsDeps;
  /**
   * The last notification of each member that is short of memory, with its monotonic arrival time.
   */
  readonly #reported = new Map<NodeId, { readonly need: MemoryPressure; readonly atMs: number }>();
  /** The pressure that this node last reported. */
  #said = MemoryPressure.None;
  #nextMs = 0;

  constructor(deps: MemoryNewsDeps) {
    this.#deps = deps;
  }

  /** Records a member's notification. */
  heard(from: NodeId, need: MemoryPressure): void {
    if (need === MemoryPressure.None) this.#reported.delete(from);
    else this.#reported.set(from, { need, atMs: this.#deps.clock.monotonicMs() });
  }

  /** Returns whether a member, which may be this node, has no memory for more values. */
  isFull(nodeId: NodeId): boolean {
    if (nodeId === this.#deps.nodeId) return this.#deps.memory.isFull;
    return this.#needOf(nodeId) === MemoryPressure.Full;
  }

  #needOf(nodeId: NodeId): MemoryPressure {
    const reported = this.#reported.get(nodeId);
    if (reported === undefined) return MemoryPressure.None;
    if (this.#deps.clock.monotonicMs() - reported.atMs < NEWS_MS_MAX) return reported.need;
    this.#reported.delete(nodeId);
    return MemoryPressure.None;
  }

  /**
   * Returns whether another replica of the partition is on a node that has no memory for more
   * values.
   */
  hasFullFollower(partition: PartitionId): boolean {
    return this.#hasFollower(partition, (need) => need === MemoryPressure.Full);
  }

  /** Whether another member has reported memory pressure. */
  get isSomeoneShort(): boolean {
    return this.#reported.size > 0;
  }

  /** Returns whether another replica of the partition is on a node that is short of memory. */
  hasShortFollower(partition: PartitionId): boolean {
    return this.#hasFollower(partition, (need) => need !== MemoryPressure.None);
  }

  #hasFollower(partition: PartitionId, isMeant: (need: MemoryPressure) => boolean): boolean {
    if (this.#reported.size === 0) return false;
    const { nodeId, topology: { map } } = this.#deps;
    return map.partitions[partition]?.replicas
      .some((replica) => replica.nodeId !== nodeId && isMeant(this.#needOf(replica.nodeId))) ??
      false;
  }

  /** Sends this node's notification if it has changed or is due again. Call once per tick. */
  tick(): void {
    const { clock, memory, topology, transport, nodeId } = this.#deps;
    const { level } = topology.map;
    const isShort = level >= Level.HistoryTrimAndReplicaCount &&
      memory.memoryFill >= MEMORY_RESUME_SHARE;
    const need = memory.isFull
      ? MemoryPressure.Full
      : isShort
      ? MemoryPressure.Short
      : MemoryPressure.None;
    const nowMs = clock.monotonicMs();
    if (need === this.#said && (need === MemoryPressure.None || nowMs < this.#nextMs)) return;
    this.#said = need;
    this.#nextMs = nowMs + TELL_INTERVAL_MS;
    // The first release does not support this request.
    if (level === Level.First) return;
    const body = encodeMemoryRequest(need);
    for (const to of this.#listeners()) {
      if (to !== nodeId) transport.request(to, body, TELL_INTERVAL_MS);
    }
  }

  #listeners(): Set<NodeId> {
    const { hosting, leaders, topology } = this.#deps;
    const meta = topology.map.partitions[META_PARTITION]?.replicas ?? [];
    const listeners = new Set(meta.map(({ nodeId }) => nodeId));
    for (const [partition] of hosting.stores()) {
      const leader = leaders.leaderOf(partition);
      if (leader !== undefined) listeners.add(leader);
    }
    return listeners;
  }
}
