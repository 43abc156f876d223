// Transfers a node's leaderships while its disk or CPU is slow or its links are worse than those of
// other voters. Each leader decides for itself, because the meta group's leader may be the impaired
// node, or unable to reach it. The rebalancer evens out the leaders afterwards.

import type { NodeId, PartitionId } from "../../../base/ids.ts";
import type { Wal } from "../../../wal/mod.ts";
import type { CpuPressure } from "../../admission/cpu_pressure.ts";
import type { MemberPolls } from "../health/member_polls.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { transferLeaderships } from "./leadership_drain.ts";
import type { LinkCosts } from "../health/link_costs.ts";
import type { Liveness } from "../health/liveness.ts";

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
  readonly wal: Pick<Wal, "diskSlow">;
  readonly cpuPressure: Pick<CpuPressure, "isSlow">;
  readonly memberPolls: MemberPolls;
  readonly linkCosts: LinkCosts;
  readonly liveness: Liveness;
}

/** A node's impairments as a leader, the most serious first. Lower values are better. */
type Rank = readonly number[];

function isBetter(a: Rank, b: Rank): boolean {
  const first = a.findIndex((value, i) => value !== b[i]);
  return first !== -1 && a[first] < b[first];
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
    const { clock, cpuPressure, hosting, linkCosts, nodeId, topology, wal } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (!wal.diskSlow) this.#lastFastMs = nowMs;
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + INTERVAL_MS;
    const isSlow = nowMs - this.#lastFastMs >= SLOW_FOR_MS || cpuPressure.isSlow(nodeId);
    if (!isSlow && !linkCosts.lasting().has(nodeId)) return;
    const own = this.#rank(nodeId);
    const better = new Set(
      topology.map.members.map((member) => member.nodeId)
        .filter((other) => isBetter(this.#rank(other), own)),
    );
    if (better.size === 0) return;
    const started = transferLeaderships(
      hosting,
      (partition, replicaId) => {
        if (nowMs - (this.#attemptedMs.get(partition) ?? -Infinity) < RETRY_MS) return false;
        const transferee = topology.nodeOf(partition, replicaId);
        return transferee !== undefined && better.has(transferee) &&
          this.#canWin(transferee, partition);
      },
    );
    for (const partition of started) this.#attemptedMs.set(partition, nowMs);
  }

  /** Ranks a member. `planLeaders` must not undo a transfer to a better rank. */
  #rank(nodeId: NodeId): Rank {
    const { linkCosts, liveness, memberPolls, topology } = this.#deps;
    // The links of a member that has not announced them count as no better than this node's.
    const { unusable, relayed } = linkCosts.of(nodeId) ?? linkCosts.of(this.#deps.nodeId)!;
    const isUnwanted = memberPolls.isSlow(nodeId) ||
      topology.member(nodeId)?.state !== "active";
    return [
      memberPolls.isStalled(nodeId),
      liveness.isFull(nodeId),
      unusable,
      isUnwanted,
      relayed,
    ]
      .map(Number);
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
