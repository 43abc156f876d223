// Leader balancing as a semi-matching problem: plans leadership transfers so that each node leads
// its weighted share of partitions. The assignment is optimal when no chain of transfers improves
// it. If the placement is `gathered`, the partitions of each replica set are first pinned to one
// node, which is the nearest to its majority among the heaviest nodes.
//
// Source: Harvey, Ladner, Lovász and Tamir, "Semi-matchings for bipartite graphs and load
// balancing" (2006).

import type { NodeId, PartitionId, ReplicaId } from "../base/ids.ts";
import { compareLeaders, type LeaderCondition, takesWrites } from "./leader_rank.ts";
import {
  type ClusterMap,
  findLeaderPlacement,
  listReplicaSets,
  type PartitionEntry,
} from "./map.ts";
import { isMuchFarther, measureMajorityMs } from "./majority_distance.ts";
import { type ClusterStatus, isDamaged } from "./status.ts";

export interface LeaderTransfer {
  readonly partition: PartitionId;
  readonly from: NodeId;
  readonly to: ReplicaId;
}

/** A partition whose leader may change. */
interface Movable {
  readonly partition: PartitionId;
  /** Indexes of the nodes that may lead the partition. */
  candidates: readonly number[];
  /** Whether the candidates are restricted to a preferred zone, better links or by gathering. */
  pinned: boolean;
}

/** A movable partition, and the index of the node that leads it. */
interface Led {
  readonly movable: Movable;
  readonly from: number;
}

/**
 * Returns the transfers that balance leadership of the data partitions. `leaders` maps each
 * partition to its known leader.
 *
 * Afterwards, the leader counts of equally weighted nodes differ by at most one, provided that
 * their replica counts do too, no partition has a preferred zone, and the placement is `spread`. A
 * balanced cluster needs no transfers. Partitions with a move in progress count toward their
 * current leader but are not transferred. Partitions without a known leader are ignored.
 */
export function planLeaders(
  map: ClusterMap,
  leaders: ReadonlyMap<PartitionId, NodeId>,
  status: ClusterStatus,
): LeaderTransfer[] {
  const plan = new LeaderPlan(map, leaders, status);
  if (findLeaderPlacement(map) === "gathered") plan.gather();
  plan.leaveIneligible();
  plan.even();
  return plan.transfers();
}

function keepLowest<Node>(nodes: readonly Node[], cost: (node: Node) => number): Node[] {
  const lowest = Math.min(...nodes.map(cost));
  return nodes.filter((node) => cost(node) === lowest);
}

class LeaderPlan {
  readonly #map: ClusterMap;
  readonly #leaders: ReadonlyMap<PartitionId, NodeId>;
  readonly #status: ClusterStatus;
  readonly #numbers = new Map<NodeId, number>();
  readonly #weights: number[];
  readonly #conditions: LeaderCondition[];
  readonly #eligible: boolean[];
  readonly #counts: number[];
  /** The movable partitions each node leads. */
  readonly #led: Set<Movable>[];

  constructor(
    map: ClusterMap,
    leaders: ReadonlyMap<PartitionId, NodeId>,
    status: ClusterStatus,
  ) {
    this.#map = map;
    this.#leaders = leaders;
    this.#status = status;
    map.members.forEach((member, i) => this.#numbers.set(member.nodeId, i));
    this.#weights = map.members.map((member) => member.weight);
    this.#conditions = map.members.map(({ nodeId, state }) => ({
      isStopped: status.down.has(nodeId),
      isFull: status.full.has(nodeId),
      isUnwanted: state !== "active" || status.slow.has(nodeId),
      unusable: status.linkCosts.get(nodeId)?.unusable ?? 0,
      relayed: status.linkCosts.get(nodeId)?.relayed ?? 0,
    }));
    this.#eligible = this.#conditions.map((node) => takesWrites(node) && !node.isUnwanted);
    this.#counts = map.members.map(() => 0);
    this.#led = map.members.map(() => new Set());
    for (const entry of map.partitions.slice(1)) this.#placeLeader(entry);
  }

  #placeLeader(entry: PartitionEntry): void {
    const status = this.#status;
    const leader = this.#leaders.get(entry.partition);
    const node = leader === undefined ? undefined : this.#numbers.get(leader);
    if (node === undefined) return;
    this.#counts[node]++;
    if (entry.move !== undefined) return;
    const voters = entry.replicas
      .filter((ref) => !isDamaged(status, entry.partition, ref.replicaId))
      .map(({ nodeId }) => this.#numbers.get(nodeId)!);
    const isBest = (voter: number) =>
      voters.every((rival) =>
        compareLeaders(this.#conditions[voter], this.#conditions[rival]) <= 0
      );
    const candidates = voters.filter((voter) => this.#eligible[voter] && isBest(voter));
    if (candidates.length === 0) return;
    const preferred = entry.preferredZone === undefined
      ? []
      : candidates.filter((candidate) => this.#map.members[candidate].zone === entry.preferredZone);
    this.#led[node].add({
      partition: entry.partition,
      candidates: preferred.length > 0 ? preferred : candidates,
      pinned: preferred.length > 0 || status.linkCosts.has(leader!),
    });
  }

  /** Pins the partitions of each replica set to one node. */
  gather(): void {
    const replicaSets = listReplicaSets(this.#map);
    const all = this.#led.flatMap((led, from) => [...led].map((movable) => ({ movable, from })));
    for (const set of Map.groupBy(all, ({ movable }) => replicaSets[movable.partition]).values()) {
      if (set.length === 1) this.#restrictSingle(set[0]);
      else this.#gatherSet(set);
    }
  }

  /**
   * Zones and links come first, so the chosen node is a candidate for as many partitions as
   * possible. Weight comes next, and then distance. Among equals, a node that leads most of the
   * partitions keeps them (invariant: placement-is-damped).
   */
  #gatherSet(set: readonly Led[]): void {
    const countLed = (node: number) => set.filter(({ from }) => from === node).length;
    const listAllowed = (node: number) =>
      set.filter(({ movable }) => movable.candidates.includes(node));
    const fill = (node: number) =>
      (this.#counts[node] - countLed(node) + set.length) / this.#weights[node];
    const nodes = [...new Set(set.flatMap(({ movable }) => movable.candidates))];
    const allowed = keepLowest(nodes, (node) => -listAllowed(node).length);
    const steady = this.#dropBackedOff(allowed, (node) => countLed(node) > 0);
    // A heavier node may be busy with other replica sets.
    const heaviest = steady.filter((node) =>
      !steady.some((other) =>
        this.#weights[other] > this.#weights[node] && fill(other) < fill(node)
      )
    );
    const leader = heaviest.find((node) => 2 * countLed(node) > set.length);
    const nearest = this.#dropDistant(heaviest, set[0].movable.partition, leader);
    const home = nearest.find((node) => node === leader) ??
      keepLowest(keepLowest(nearest, fill), (node) => -countLed(node))[0];
    for (const { movable, from } of listAllowed(home)) {
      movable.candidates = [home];
      movable.pinned = true;
      this.#shift(movable, from, home);
    }
  }

  /** Restricts the only partition of a replica set. `even` then applies the weights. */
  #restrictSingle({ movable, from }: Led): void {
    const steady = this.#dropBackedOff(movable.candidates, (node) => node === from);
    movable.candidates = this.#dropDistant(steady, movable.partition, from);
    movable.pinned ||= movable.candidates.length < steady.length;
  }

  /** Drops the nodes that are backed off and do not lead, unless no other node is left. */
  #dropBackedOff(nodes: readonly number[], leads: (node: number) => boolean): readonly number[] {
    const steady = nodes.filter((node) =>
      leads(node) || !this.#status.backedOff.has(this.#map.members[node].nodeId)
    );
    return steady.length > 0 ? steady : nodes;
  }

  /** Drops each node whose majority is much farther away than that of a node that is no lighter. */
  #dropDistant(nodes: readonly number[], partition: PartitionId, leader?: number): number[] {
    const { members, partitions } = this.#map;
    const timesMs = nodes.map((node) =>
      measureMajorityMs(partitions[partition], members[node].nodeId, this.#status)
    );
    return nodes.filter((node, i) =>
      !nodes.some((rival, j) =>
        this.#weights[rival] >= this.#weights[node] &&
        isMuchFarther(timesMs[i], timesMs[j], node === leader)
      )
    );
  }

  /**
   * Moves leadership to preferred zones, and off nodes that are draining, down, low on disk space,
   * slow or poorly connected.
   */
  leaveIneligible(): void {
    for (let from = 0; from < this.#led.length; from++) {
      for (const movable of [...this.#led[from]]) {
        const isWellPlaced = movable.pinned
          ? movable.candidates.includes(from)
          : this.#eligible[from];
        if (isWellPlaced) continue;
        const to = movable.candidates.reduce((a, b) => this.#compareFill(b, a) < 0 ? b : a);
        this.#shift(movable, from, to);
      }
    }
  }

  /**
   * Applies improving chains until none is left. Each strictly reduces the sum of count²/weight.
   */
  even(): void {
    while (this.#evenOnce());
  }

  #evenOnce(): boolean {
    const donors = [...this.#counts.keys()].filter((node) =>
      this.#eligible[node] && this.#led[node].size > 0
    ).sort((a, b) => this.#compareExcess(b, a) || a - b);
    return donors.some((donor) => this.#shedFrom(donor));
  }

  /**
   * Searches breadth-first for the least-loaded node that improves the balance with `donor`, and
   * shifts leadership along the path to it. Returns false if there is no such node.
   */
  #shedFrom(donor: number): boolean {
    const cameBy = new Map<number, { from: number; movable: Movable }>();
    const queue = [donor];
    let best = -1;
    for (let i = 0; i < queue.length; i++) {
      const node = queue[i];
      for (const movable of this.#led[node]) {
        for (const next of movable.candidates) {
          if (next === donor || cameBy.has(next)) continue;
          cameBy.set(next, { from: node, movable });
          queue.push(next);
          if (!this.#evens(donor, next)) continue;
          if (best === -1 || this.#compareFill(next, best) < 0) best = next;
        }
      }
    }
    for (let to = best; to !== -1 && to !== donor;) {
      const { from, movable } = cameBy.get(to)!;
      this.#shift(movable, from, to);
      to = from;
    }
    return best !== -1;
  }

  /** Returns a transfer for each partition whose planned leader differs from its current leader. */
  transfers(): LeaderTransfer[] {
    const transfers: LeaderTransfer[] = [];
    this.#led.forEach((led, node) => {
      const nodeId = this.#map.members[node].nodeId;
      for (const { partition } of led) {
        const from = this.#leaders.get(partition)!;
        if (from === nodeId) continue;
        const ref = this.#map.partitions[partition].replicas.find((ref) => ref.nodeId === nodeId)!;
        transfers.push({ partition, from, to: ref.replicaId });
      }
    });
    return transfers.sort((a, b) => a.partition - b.partition);
  }

  #shift(movable: Movable, from: number, to: number): void {
    this.#led[from].delete(movable);
    this.#led[to].add(movable);
    this.#counts[from]--;
    this.#counts[to]++;
  }

  #evens(from: number, to: number): boolean {
    return (2 * this.#counts[to] + 1) * this.#weights[from] <
      (2 * this.#counts[from] - 1) * this.#weights[to];
  }

  /** Compares nodes by weighted leader count after adding one leader. */
  #compareFill(a: number, b: number): number {
    return (2 * this.#counts[a] + 1) * this.#weights[b] -
      (2 * this.#counts[b] + 1) * this.#weights[a];
  }

  /** Compares nodes by weighted leader count after removing one leader. */
  #compareExcess(a: number, b: number): number {
    return (2 * this.#counts[a] - 1) * this.#weights[b] -
      (2 * this.#counts[b] - 1) * this.#weights[a];
  }
}
