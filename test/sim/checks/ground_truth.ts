// The real state of each group: which machines hold its voters, and which of those work. It follows
// the groups' own Raft configurations and the simulated machines, and never the cluster map or the
// nodes' reports, so the checks can hold those against it.

import type { PartitionId, ReplicaId } from "../../../src/base/ids.ts";
import type { Replica } from "../../../src/replica/replica.ts";
import type { Invariants } from "./invariants.ts";
import type { SimNetwork } from "../world/network.ts";
import type { SimNode } from "../world/sim_node.ts";

/** Time for which a voter may store nothing of the entries that it lacks. */
export const STUCK_MS = 10_000;

/** The parts of a run that the checks use. */
export interface CheckedCluster {
  readonly network: SimNetwork;
  readonly nodes: readonly SimNode[];
  readonly invariants: Invariants;
}

export interface Voter {
  readonly node: SimNode;
  /** The running replica, or undefined if it is down, damaged or gone with its disk. */
  readonly replica: Replica | undefined;
}

/** Returns whether the machine runs, and has no fault of its own except for lost disk space. */
export function isResponsive({ process, hasSlowDisk, isInCrashLoop }: SimNode): boolean {
  return process?.running !== undefined && !process.stopping && !process.incarnation.isPaused &&
    !hasSlowDisk && !isInCrashLoop;
}

/** Returns whether the machine runs, and has no fault of its own. */
export function isHealthy(node: SimNode): boolean {
  return isResponsive(node) && !node.hasDiskFault;
}

/** Returns the number of further voters that the sets can lose, or less than 0 without a majority. */
export function measureMargin<T>(sets: readonly (readonly T[])[], counts: (voter: T) => boolean) {
  return Math.min(...sets.map((set) => set.filter(counts).length - (set.length >> 1) - 1));
}

export class GroundTruth {
  readonly cluster: CheckedCluster;
  /** The meta group and the data partitions. */
  readonly groups: readonly PartitionId[];
  /** Last time that each replica stored an entry or lacked none, and its index at that time. */
  readonly #progress = new WeakMap<Replica, { atMs: number; index: number }>();

  constructor(cluster: CheckedCluster, partitionCount: number) {
    this.cluster = cluster;
    this.groups = Array.from({ length: partitionCount + 1 }, (_, partition) => partition);
  }

  get nowMs(): number {
    return this.cluster.network.scheduler.nowMs;
  }

  /** Returns the voters of the newest configuration. During a change, a group has two sets. */
  listVoterSets(partition: PartitionId): Voter[][] {
    const { configurations } = this.cluster.invariants.factsOf(partition);
    const text = configurations.get(Math.max(...configurations.keys())) ?? "[]";
    return this.#locate(partition, JSON.parse(text).slice(0, 2));
  }

  #locate(partition: PartitionId, sets: readonly (readonly ReplicaId[])[]): Voter[][] {
    const { living } = this.cluster.invariants.factsOf(partition);
    return sets.filter(({ length }) => length > 0).map((ids) =>
      ids.map((id) => {
        const { node, replica } = living.get(id) ?? { node: this.cluster.nodes[0] };
        const hosted = node.process?.running?.node.hosting.get(partition);
        const isRunning = hosted?.kind !== "damaged" && hosted?.replica === replica &&
          !(node.mayBeDamaged && replica?.needsSnapshot);
        return { node, replica: isRunning ? replica : undefined };
      })
    );
  }

  /**
   * Returns whether a majority of the voters runs on machines that are `usable`. The survivors may
   * not have learnt that the newest configuration is committed, so their own must have one too.
   */
  hasMajority(partition: PartitionId, usable: (node: SimNode) => boolean): boolean {
    const counts = ({ node, replica }: Voter) => replica !== undefined && usable(node);
    const sets = this.listVoterSets(partition);
    if (sets.length === 0 || measureMargin(sets, counts) < 0) return false;
    const known = sets.flat().filter(counts).map(({ replica }) => replica!.configuration)
      .reduce((a, b) => b.confIndex > a.confIndex ? b : a).confState;
    return measureMargin(this.#locate(partition, [known.voters, known.votersOutgoing]), counts) >=
      0;
  }

  /** Returns for how long the voter has lacked a committed entry without storing any. */
  measureStuckMs(replica: Replica): number {
    const { stableIndex: index } = replica.core;
    const { committedIndex } = this.cluster.invariants.factsOf(replica.group);
    const last = this.#progress.get(replica);
    if (last?.index === index && index < committedIndex) return this.nowMs - last.atMs;
    this.#progress.set(replica, { atMs: this.nowMs, index });
    return 0;
  }

  /** Formats the machines of a group's voters. A dagger marks a voter that is not healthy. */
  describe(partition: PartitionId): string {
    const format = ({ node, replica }: Voter) =>
      node.name + (replica && isHealthy(node) ? "" : "†");
    const sets = this.listVoterSets(partition).map((set) => set.map(format).sort().join());
    return `partition ${partition} on ${sets.join(" and ")}`;
  }
}
