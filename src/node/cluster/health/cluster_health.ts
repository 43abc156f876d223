// Collects which members are unreachable, dead or constrained, and which replicas are damaged. Each
// node builds its own view from its connections, gossip and damage reports. The meta group's leader
// also knows which members can take a write, and uses its view to plan repairs.

import type { NodeId, PartitionId, ReplicaId } from "../../../base/ids.ts";
import {
  ALL_HEALTHY,
  type ClusterStatus,
  hasLostQuorum,
  type LeaderCondition,
  lostVoters,
} from "../../../partition/mod.ts";
import type { MemberPolls } from "./member_polls.ts";
import type { PeerShortages } from "./peer_shortages.ts";
import type { MemberHealth } from "./member_health.ts";
import type { LinkCosts } from "./link_costs.ts";
import type { Liveness } from "./liveness.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";

/** Interval between checks for partitions that have lost their quorum to damage. */
const LOST_INTERVAL_MS = 500;
/**
 * Time before a lost quorum is logged. A quorum can appear lost until the meta group learns that a
 * replacement has become a voter.
 */
const LOST_AFTER_MS = 5000;
/** Advice to the operator when a partition has no quorum left to repair it. */
const LOST_REMEDY =
  "recover the data of the healthy replicas into a new cluster (deno task kv recover), or restore a " +
  "backup (deno task kv restore); never put old copies of data directories back";

interface ClusterHealthDeps extends NodeDeps {
  readonly liveness: Liveness;
  readonly memberPolls: MemberPolls;
  readonly linkCosts: LinkCosts;
  readonly peerShortages: PeerShortages;
  readonly memberHealth: MemberHealth;
}

export class ClusterHealth {
  readonly #deps: ClusterHealthDeps;
  readonly #damaged = new Map<PartitionId, Set<ReplicaId>>();
  /**
   * For each partition without a majority of healthy replicas, the time when that was first seen,
   * or Infinity once it has been logged.
   */
  readonly #lostQuorums = new Map<PartitionId, number>();
  #nextLostMs = 0;

  constructor(deps: ClusterHealthDeps) {
    this.#deps = deps;
  }

  /** Records a node's report that its replica is damaged. */
  reportDamaged(partition: PartitionId, replicaId: ReplicaId): void {
    const known = this.#damaged.get(partition) ?? new Set();
    this.#damaged.set(partition, known.add(replicaId));
  }

  /** Updates member reachability and checks for lost quorums. Call on every tick. */
  tick(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#deps.memberHealth.update();
    if (nowMs < this.#nextLostMs) return;
    this.#nextLostMs = nowMs + LOST_INTERVAL_MS;
    this.#logLostQuorums(nowMs);
  }

  /** Whether `status` is complete enough to plan with. It is not just after an election. */
  get isInformed(): boolean {
    return this.#deps.memberHealth.isInformed;
  }

  status(): ClusterStatus {
    const { hosting, topology, peerShortages, memberPolls, memberHealth } = this.#deps;
    // A node has no peer connections until its replicas are loaded, so every member would seem
    // down.
    if (!hosting.isLoaded) return ALL_HEALTHY;
    memberHealth.update();
    const members = topology.map.members.map(({ nodeId }) => nodeId);
    return {
      ...ALL_HEALTHY,
      ...memberHealth.judge(),
      full: new Set(members.filter((id) => this.#isFull(id))),
      slow: new Set(
        members.filter((id) => memberPolls.isSlow(id) || memberHealth.keepsFailing(id)),
      ),
      linkCosts: this.#deps.linkCosts.lasting(),
      roundTripsMs: memberPolls.roundTripsMs,
      memoryFull: new Set(members.filter((nodeId) => peerShortages.isFull(nodeId))),
      damaged: this.#damaged,
    };
  }

  /** Returns what this node knows now about a member as a leader. */
  describeLeader(nodeId: NodeId): LeaderCondition {
    const { linkCosts, memberPolls, topology } = this.#deps;
    return {
      // The links of a member that has not announced them count as no better than this node's.
      ...linkCosts.of(nodeId) ?? linkCosts.of(this.#deps.nodeId)!,
      isStopped: memberPolls.isStalled(nodeId),
      isFull: this.#isFull(nodeId),
      isUnwanted: memberPolls.isSlow(nodeId) || topology.member(nodeId)?.state !== "active",
    };
  }

  #isFull(nodeId: NodeId): boolean {
    const { liveness, peerShortages } = this.#deps;
    // A member's own notification arrives seconds before its gossip.
    return liveness.isFull(nodeId) || peerShortages.findDiskRoomBytes(nodeId) !== undefined;
  }

  /** Forgets damaged replicas that are no longer in the cluster map. */
  forgetReplaced(): void {
    const { map } = this.#deps.topology;
    for (const [partition, replicaIds] of this.#damaged) {
      const entry = map.partitions[partition];
      for (const replicaId of replicaIds) {
        const named = entry?.replicas.some((ref) => ref.replicaId === replicaId) ||
          entry?.learners.some((ref) => ref.replicaId === replicaId);
        if (!named) replicaIds.delete(replicaId);
      }
      if (replicaIds.size === 0) this.#damaged.delete(partition);
    }
  }

  /**
   * Logs each partition that has lost its quorum. Every node that knows of the damage does so,
   * because the lost partition may be the meta group.
   */
  #logLostQuorums(nowMs: number): void {
    if (this.#damaged.size === 0) return;
    const { topology: { map }, log } = this.#deps;
    const status = this.status();
    for (const partition of this.#damaged.keys()) {
      const entry = map.partitions[partition];
      if (entry === undefined || !hasLostQuorum(entry, status)) {
        this.#lostQuorums.delete(partition);
        continue;
      }
      const sinceMs = this.#lostQuorums.get(partition) ?? nowMs;
      const isCertain = nowMs - sinceMs >= LOST_AFTER_MS;
      this.#lostQuorums.set(partition, isCertain ? Infinity : sinceMs);
      if (!isCertain) continue;
      log.log("error", "partition stays down: most of its replicas lost acknowledged data", {
        event: "partition.quorum_damaged",
        partition,
        damaged: lostVoters(entry, status),
        remedy: LOST_REMEDY,
      });
    }
  }
}
