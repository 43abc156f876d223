// Transfers a node's leaderships while its disk is full, its disk or CPU is slow, or its links are
// worse than those of other voters. Each leader decides for itself, because the meta group's leader
// may be the impaired node, or unable to reach it. The rebalancer evens out the leaders afterwards.

import type { NodeId, PartitionId } from "../../../base/ids.ts";
import { compareLeaders } from "../../../partition/mod.ts";
import { holdsCommittedEntries } from "../../../replica/followers.ts";
import type { Wal } from "../../../wal/mod.ts";
import type { CpuPressure } from "../../admission/cpu_pressure.ts";
import type { MemberPolls } from "../health/member_polls.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { transferLeaderships } from "./leadership_drain.ts";
import type { LinkCosts } from "../health/link_costs.ts";
import type { ClusterHealth } from "../health/cluster_health.ts";

/**
 * Interval between checks. No follower counts as active just after Raft's quorum check, so the
 * interval must not be a multiple of the election timeout.
 */
const INTERVAL_MS = 150;
/** A group's pause after an attempt. A failed transfer stops its writes for an election timeout. */
const RETRY_MS = 1000;
/** Time for which the disk must be slow, by which the other members have reported their disks. */
const SLOW_FOR_MS = 2500;

interface HandoverDeps extends NodeDeps {
  readonly wal: Pick<Wal, "diskLow" | "diskSlow">;
  readonly cpuPressure: Pick<CpuPressure, "isSlow">;
  readonly memberPolls: MemberPolls;
  readonly linkCosts: LinkCosts;
  readonly health: Pick<ClusterHealth, "describeLeader">;
}

export class LeaderHandover {
  readonly #deps: HandoverDeps;
  /** The time of each group's last attempt. */
  readonly #attemptedMs = new Map<PartitionId, number>();
  #nextMs = 0;
  #lastFastMs = 0;

  constructor(deps: HandoverDeps) {
    this.#deps = deps;
  }

  /** Starts the transfers that are due. Call on every tick. */
  tick(): void {
    const { clock, cpuPressure, health, hosting, linkCosts, nodeId, topology, wal } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (!wal.diskSlow) this.#lastFastMs = nowMs;
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + INTERVAL_MS;
    const isSlow = nowMs - this.#lastFastMs >= SLOW_FOR_MS || cpuPressure.isSlow(nodeId);
    if (!isSlow && !wal.diskLow && !linkCosts.lasting().has(nodeId)) return;
    const own = health.describeLeader(nodeId);
    const better = new Set(
      topology.map.members.map((member) => member.nodeId)
        .filter((other) => compareLeaders(health.describeLeader(other), own) < 0),
    );
    if (better.size === 0) return;
    const started = transferLeaderships(hosting, (partition, replicaId, core) => {
      if (nowMs - (this.#attemptedMs.get(partition) ?? -Infinity) < RETRY_MS) return false;
      // A full node polls no disks. A follower whose disk hangs answers heartbeats, but lags.
      if (wal.diskLow && !holdsCommittedEntries(core, replicaId)) return false;
      const transferee = topology.nodeOf(partition, replicaId);
      return transferee !== undefined && better.has(transferee) &&
        this.#canWin(transferee, partition);
    });
    for (const partition of started) this.#attemptedMs.set(partition, nowMs);
  }

  /** Returns whether `transferee` can get a majority of the votes. */
  #canWin(transferee: NodeId, partition: PartitionId): boolean {
    const { linkCosts, memberPolls, topology } = this.#deps;
    const { replicas } = topology.map.partitions[partition];
    const voting = replicas.filter(({ nodeId }) =>
      linkCosts.reaches(transferee, nodeId) &&
      !memberPolls.isStalled(nodeId)
    );
    return 2 * voting.length > replicas.length;
  }
}
