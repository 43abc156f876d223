// Leader cache: finds each partition's leader from the local replica or, without one, from hints in
// other nodes' responses. A stale entry costs an extra hop but never affects correctness.

import { registerGauges } from "../../base/gauges.ts";
import { META_PARTITION, type NodeId, type PartitionId } from "../../base/ids.ts";
import type { Clock } from "../../platform/ports.ts";
import type { ReadVote } from "../../raft/mod.ts";
import type { Transport } from "../../transport/mod.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { DataPartition } from "../serving/data_partition.ts";
import type { Topology } from "../topology.ts";

/** Where to send a request for a partition. */
export type Route =
  | { readonly kind: "local"; readonly partition: DataPartition }
  /**
   * `http` is the leader's client address. It is undefined if the node is only a replica that may
   * know the leader.
   */
  | { readonly kind: "remote"; readonly nodeId: NodeId; readonly http: string | undefined }
  | { readonly kind: "unknown" };

interface LeaderCacheDeps {
  readonly clock: Clock;
  readonly nodeId: NodeId;
  readonly topology: Topology;
  readonly transport: Transport;
  readonly hosting: ReplicaManager;
  /** Whether nodes serve clients over TLS. This is the same on all nodes of a cluster. */
  readonly isSecure: boolean;
}

export class LeaderCache {
  readonly #deps: LeaderCacheDeps;
  /** Leader hints for partitions without a local replica, each with the map's epoch at the time. */
  readonly #noted = new Map<PartitionId, { nodeId: NodeId; epoch: number }>();
  #rotation = 0;
  #waiting: { deadlineMs: number; resolve: () => void }[] = [];

  constructor(deps: LeaderCacheDeps) {
    this.#deps = deps;
    registerGauges(deps.clock, { "requests that await a leader": () => this.#waiting.length });
  }

  /** Returns the node that leads a data partition, if it is known. */
  leaderOf(partition: PartitionId): NodeId | undefined {
    const hosted = this.#deps.hosting.following(partition);
    if (hosted === undefined) return this.#recall(partition);
    const { leader } = hosted.replica;
    return leader === 0 ? undefined : this.#deps.topology.nodeOf(partition, leader);
  }

  /**
   * Returns whether this node knows no leader of a data partition, or has lost contact with that
   * leader or with a majority of the voters. A leader steps down only some time after such a loss.
   */
  seemsLeaderless(partition: PartitionId): boolean {
    const { nodeId: own, topology, transport } = this.#deps;
    const isHeard = (nodeId: NodeId) => nodeId === own || transport.isResponsive(nodeId);
    const leader = this.leaderOf(partition);
    if (leader === undefined || !isHeard(leader)) return true;
    const { replicas } = topology.map.partitions[partition];
    return 2 * replicas.filter(({ nodeId }) => isHeard(nodeId)).length <= replicas.length;
  }

  /** Returns the local replica's vote that its leader is current, for a read that has started. */
  castReadVote(partition: PartitionId): ReadVote | undefined {
    return this.#deps.hosting.data(partition)?.replica.castReadVote();
  }

  /** Returns the node that leads the meta group, if the local meta replica knows it. */
  metaLeader(): NodeId | undefined {
    const meta = this.#deps.hosting.meta();
    return meta && this.#deps.topology.nodeOf(META_PARTITION, meta.replica.leader);
  }

  /** Returns the known leaders of all data partitions. */
  known(): ReadonlyMap<PartitionId, NodeId> {
    const leaders = new Map<PartitionId, NodeId>();
    for (const { partition } of this.#deps.topology.map.partitions) {
      const leader = partition === 0 ? undefined : this.leaderOf(partition);
      if (leader !== undefined) leaders.set(partition, leader);
    }
    return leaders;
  }

  /** Records a hint that `nodeId` leads `partition`. Undefined clears the hint. */
  note(partition: PartitionId, nodeId: NodeId | undefined): void {
    if (nodeId === undefined) this.#noted.delete(partition);
    else this.#noted.set(partition, { nodeId, epoch: this.#deps.topology.epoch });
  }

  /**
   * Returns the hint, unless a later map gives its node no replica. That node may be about to leave
   * the cluster, which would make the outcome of a write unknown.
   */
  #recall(partition: PartitionId): NodeId | undefined {
    const { topology } = this.#deps;
    const hint = this.#noted.get(partition);
    if (hint === undefined || hint.epoch === topology.epoch) return hint?.nodeId;
    const { replicas, move } = topology.map.partitions[partition];
    const host = [...replicas, ...move?.adding ?? []].find(({ nodeId }) => nodeId === hint.nodeId);
    this.note(partition, host?.nodeId);
    return host?.nodeId;
  }

  route(partition: PartitionId): Route {
    const hosted = this.#deps.hosting.following(partition);
    if (hosted !== undefined && hosted.replica.isLeader && hosted.replica.serving) {
      return { kind: "local", partition: hosted.data };
    }
    let nodeId = this.leaderOf(partition);
    let leads = true;
    // If the cached leader is unknown or unreachable, any node with a replica can name the current
    // one.
    if (hosted === undefined && (nodeId === undefined || !this.#deps.transport.isUp(nodeId))) {
      nodeId = this.replicaElsewhere(partition);
      leads = false;
    }
    if (
      nodeId === undefined || nodeId === this.#deps.nodeId || !this.#deps.transport.isUp(nodeId)
    ) {
      return { kind: "unknown" };
    }
    // A client is redirected only to a leader, never to a node that merely may know it.
    const http = leads ? this.#deps.topology.member(nodeId)?.http : undefined;
    const scheme = this.#deps.isSecure ? "https://" : "";
    return { kind: "remote", nodeId, http: http && scheme + http };
  }

  /** Returns the next reachable node with a replica of the partition, in round-robin order. */
  replicaElsewhere(partition: PartitionId): NodeId | undefined {
    const replicas = this.#deps.topology.map.partitions[partition]?.replicas ?? [];
    for (let i = 0; i < replicas.length; i++) {
      const { nodeId } = replicas[this.#rotation++ % replicas.length];
      if (this.#deps.transport.isUp(nodeId)) return nodeId;
    }
    return undefined;
  }

  /** Wakes all waiters. Call when a leader, a connection or the cluster map changes. */
  changed(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { resolve } of waiting) resolve();
  }

  /** Resolves at the next change, or at the first tick after `deadlineMs`. */
  nextChange(deadlineMs: number): Promise<void> {
    return new Promise((resolve) => this.#waiting.push({ deadlineMs, resolve }));
  }

  /** Wakes the waiters whose deadline has passed. Call on every tick. */
  expire(): void {
    if (this.#waiting.length === 0) return;
    const nowMs = this.#deps.clock.monotonicMs();
    const waiting = this.#waiting;
    this.#waiting = waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const { deadlineMs, resolve } of waiting) if (deadlineMs <= nowMs) resolve();
  }
}
