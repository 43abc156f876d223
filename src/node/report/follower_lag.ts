// Measures the lag of a leader's followers, for display.
//
// A new leader starts every follower's match index at 0, so the difference to its last index is the
// length of the whole log until the follower responds. Such a follower gets a lower bound instead.
// Safety checks must not use the bound, because the follower may lack much more.
//
// The age of a read replica's copy is that of the oldest entry that it has not acknowledged. It
// takes no messages, and the leader knows it while the read replica is cut off.

import type { LogIndex, NodeId, PartitionId, ReplicaId } from "../../base/ids.ts";
import { ProgressState } from "../../raft/mod.ts";
import type { HostedReplica } from "../hosting/hosted_replica.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { Topology } from "../topology.ts";
import { EntryTimes } from "./entry_times.ts";

export interface Lag {
  readonly matchIndex: LogIndex;
  /** Number of entries that the follower lacks. */
  readonly lag: number;
  /** Present if the follower has acknowledged nothing to this leader, and so may lack more. */
  readonly isLagMinimum?: true;
  /** Age of a read replica's copy of a data partition, unless the leader has not run that long. */
  readonly copyAgeMs?: number;
}

export class FollowerLag {
  readonly #topology: Topology;
  readonly #hosting: ReplicaManager;
  /**
   * The last index of each local replica when a member disconnected. It keeps that member's lag
   * from starting again with every new leader.
   */
  readonly #indexesAtLoss = new Map<NodeId, Map<PartitionId, LogIndex>>();
  /** Followers keep the times too, because they may become leaders. */
  #entryTimes: WeakMap<object, EntryTimes> | undefined;
  #tickMs = 0;

  constructor(topology: Topology, hosting: ReplicaManager) {
    this.#topology = topology;
    this.#hosting = hosting;
  }

  /** Samples the logs while the cluster has a read replica. Call on every tick. */
  tick(nowMs: number): void {
    if (this.#topology.map.members.every(({ role }) => role === undefined)) {
      this.#entryTimes = undefined;
      return;
    }
    this.#tickMs = nowMs;
    this.#entryTimes ??= new WeakMap();
    for (const hosted of this.#hosting.all()) {
      if (hosted.kind !== "data") continue;
      const { replica } = hosted;
      const times = this.#entryTimes.get(replica);
      if (times === undefined) {
        this.#entryTimes.set(replica, new EntryTimes(replica.core.lastIndex));
      } else times.sample(replica.core.lastIndex, nowMs);
    }
  }

  onDisconnected(nodeId: NodeId): void {
    for (const known of this.#indexesAtLoss.keys()) {
      if (this.#topology.member(known) === undefined) this.#indexesAtLoss.delete(known);
    }
    if (this.#indexesAtLoss.has(nodeId)) return;
    const indexes = new Map<PartitionId, LogIndex>();
    for (const hosted of this.#hosting.all()) {
      if (hosted.kind === "damaged") continue;
      const { isLeader, isKeepingUp, core } = hosted.replica;
      // The member may have been far ahead of a replica that is catching up.
      if (isLeader || isKeepingUp) indexes.set(hosted.partition, core.lastIndex);
    }
    this.#indexesAtLoss.set(nodeId, indexes);
  }

  onConnected(nodeId: NodeId): void {
    // This node may have been the one that was cut off, while the others received entries.
    if (this.#indexesAtLoss.has(nodeId)) this.#indexesAtLoss.clear();
  }

  /** Returns the lag of each replica of the group. It is empty unless `hosted` is the leader. */
  measure(hosted: Exclude<HostedReplica, { kind: "damaged" }>): Map<ReplicaId, Lag> {
    const { partition, replica } = hosted;
    const lags = this.#countMissingEntries(hosted);
    const times = this.#entryTimes?.get(replica);
    if (times === undefined) return lags;
    for (const [id, lag] of lags) {
      if (!this.#topology.isReadReplica(this.#topology.nodeOf(partition, id) ?? "")) continue;
      const copyAgeMs = times.findAgeMs(replica.core.lastIndex - lag.lag + 1, this.#tickMs);
      if (copyAgeMs !== undefined) lags.set(id, { ...lag, copyAgeMs });
    }
    return lags;
  }

  #countMissingEntries(
    { partition, replica }: Exclude<HostedReplica, { kind: "damaged" }>,
  ): Map<ReplicaId, Lag> {
    const { progress, firstIndex, lastIndex } = replica.core.status();
    const added = this.#topology.map.partitions[partition]?.move?.adding ?? [];
    return new Map(progress.map(({ id, match, next, state }): [ReplicaId, Lag] => {
      // A replica that a move adds starts empty.
      if (match > 0 || added.some(({ replicaId }) => replicaId === id)) {
        return [id, { matchIndex: match, lag: Math.max(0, lastIndex - match) }];
      }
      const nodeId = this.#topology.nodeOf(partition, id) ?? "";
      const heldIndexMax = Math.min(
        // A probe starts at the leader's last index at its election, and rejections lower it.
        (state === ProgressState.Snapshot ? firstIndex : next) - 1,
        this.#indexesAtLoss.get(nodeId)?.get(partition) ?? Infinity,
      );
      return [id, {
        matchIndex: 0,
        lag: Math.max(0, lastIndex - heldIndexMax),
        isLagMinimum: true,
      }];
    }));
  }
}
