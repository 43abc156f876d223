// Client-side routing table: maps keys to partitions, and partitions to replicas and leaders. Its
// epoch never decreases. A stale entry is harmless, because the node responds with a 421 redirect.

import { isReplaced, listVoters } from "../../base/roles.ts";
import { hashSlot, SLOT_COUNT } from "../../base/slot.ts";
import type { ClusterView } from "../admin.ts";
import type { NodePool } from "./node_pool.ts";
import type { PooledNode } from "./pooled_node.ts";
import type { Member } from "../types.ts";

/** Fields of `GET /cluster` that routing uses. */
export interface ClusterDocument extends
  Pick<
    ClusterView,
    "clusterId" | "epoch" | "version" | "cutOff" | "leaderPlacement" | "members" | "routing"
  > {
  /** The prefixes that the responder copies, if it is an edge proxy. */
  readonly edge?: {
    readonly prefixes: readonly ({ readonly prefix: string } | { readonly prefix64: string })[];
  };
}

/** Placeholder partition that is used until the first map arrives. */
export const UNKNOWN_PARTITION = 0;

interface PartitionRoute {
  readonly replicas: readonly PooledNode[];
  /** The replicas in an order that all partitions share. Empty unless the leaders are gathered. */
  readonly readOrder: readonly PooledNode[];
  leader: PooledNode | undefined;
  /** Node ID of the last leader that was taken from a map. */
  listedLeader?: string | undefined;
}

const NO_ROUTE: PartitionRoute = { replicas: [], readOrder: [], leader: undefined };

export class Routing {
  readonly #pool: NodePool;
  #clusterId = "";
  #epoch = -1;
  #members: readonly Member[] = [];
  #partitionOfSlot = new Uint16Array(SLOT_COUNT);
  #routes = new Map<number, PartitionRoute>();
  #leaderMovedMs = -Infinity;

  constructor(pool: NodePool) {
    this.#pool = pool;
  }

  get epoch(): number {
    return this.#epoch;
  }

  /** Time at which a map last named another leader than before, for any partition. */
  get leaderMovedMs(): number {
    return this.#leaderMovedMs;
  }

  get hasMap(): boolean {
    return this.#epoch >= 0;
  }

  get members(): readonly Member[] {
    return this.#members;
  }

  /** IDs of all data partitions, in ascending order. */
  get partitions(): number[] {
    return [...this.#routes.keys()];
  }

  /** Returns the key's partition, or {@linkcode UNKNOWN_PARTITION} before the first map. */
  partitionOf(latin1: string): number {
    return this.#partitionOfSlot[hashSlot(latin1)];
  }

  replicasOf(partition: number | undefined): readonly PooledNode[] {
    return (this.#routes.get(partition ?? UNKNOWN_PARTITION) ?? NO_ROUTE).replicas;
  }

  leaderOf(partition: number): PooledNode | undefined {
    return (this.#routes.get(partition) ?? NO_ROUTE).leader;
  }

  /**
   * Returns the replica at which a busy client reads the partition, so that these reads share one
   * confirmation. The partitions take the replicas in a round robin, which comes to the leader last.
   */
  findReadTarget(partition: number): PooledNode | undefined {
    const { readOrder, leader } = this.#routes.get(partition) ?? NO_ROUTE;
    if (readOrder.length === 0 || leader === undefined) return undefined;
    return readOrder[(readOrder.indexOf(leader) + partition) % readOrder.length];
  }

  /** Records a partition's leader, or forgets it if `leader` is undefined. */
  setLeader(partition: number, leader: PooledNode | undefined): void {
    const route = this.#routes.get(partition);
    if (route !== undefined) route.leader = leader;
  }

  /**
   * Adopts `document` if its epoch is newer, and returns whether it did. Otherwise only takes
   * leaders from it. Throws `TypeError` if the map belongs to another cluster.
   */
  adopt(document: ClusterDocument): boolean {
    if (document.members.length === 0 || document.routing.length === 0) return false;
    if (this.#clusterId !== "" && document.clusterId !== this.#clusterId) {
      throw new TypeError(
        `Cannot use the map of cluster ${document.clusterId}: connected to ${this.#clusterId}`,
      );
    }
    const urls = new Map(
      document.members.map(({ nodeId, http }) => [nodeId, this.#pool.resolveUrl(http)]),
    );
    const nodeOf = (nodeId: string | undefined) => {
      const url = nodeId === undefined ? undefined : urls.get(nodeId);
      return url === undefined ? undefined : this.#pool.at(url);
    };
    if (document.epoch <= this.#epoch) {
      const isCurrent = document.epoch === this.#epoch && !document.cutOff;
      for (const { partition, leader } of document.routing) {
        const route = this.#routes.get(partition);
        if (route === undefined || leader === undefined) continue;
        // A redirect may be newer than a map, but transactions are never redirected.
        // A node without a replica may still name a leader that has failed.
        const isNews = isCurrent && leader !== route.listedLeader &&
          !nodeOf(leader)?.health.isSilent;
        if (!isNews && route.leader !== undefined) continue;
        this.#noteLeader(partition, leader);
        route.listedLeader = leader;
        route.leader = nodeOf(leader);
      }
      return false;
    }
    this.#clusterId = document.clusterId;
    this.#epoch = document.epoch;
    this.#members = document.members.map(({ nodeId, name, http }) => ({
      nodeId,
      name,
      url: this.#pool.resolveUrl(http),
    }));
    // A request to the address of a replaced machine would wait for its timeout.
    const core = listVoters(document.members).filter((member) => !isReplaced(member)).map((
      { nodeId },
    ) => ({ url: urls.get(nodeId)! }));
    // Every read replica has all partitions, so the first partition lists them all.
    const readers = (document.routing[0].readers ?? []).flatMap((nodeId) => nodeOf(nodeId) ?? []);
    this.#pool.setMembers(core, document.clusterId, readers);
    for (const { nodeId, zone } of document.members) nodeOf(nodeId)!.zone = zone;
    const routes = new Map<number, PartitionRoute>();
    const partitionOfSlot = new Uint16Array(SLOT_COUNT);
    const isGathered = document.leaderPlacement?.placement === "gathered" &&
      document.routing.length > 1;
    for (const { partition, slots, replicas, leader } of document.routing) {
      for (const [start, end] of slots) partitionOfSlot.fill(partition, start, end);
      this.#noteLeader(partition, leader);
      routes.set(partition, {
        replicas: replicas.map(nodeOf).filter((node) => node !== undefined),
        readOrder: isGathered ? replicas.toSorted().flatMap((one) => nodeOf(one) ?? []) : [],
        leader: nodeOf(leader) ?? this.leaderOf(partition),
        listedLeader: leader ?? this.#routes.get(partition)?.listedLeader,
      });
    }
    this.#routes = routes;
    this.#partitionOfSlot = partitionOfSlot;
    return true;
  }

  #noteLeader(partition: number, leader: string | undefined): void {
    const before = this.#routes.get(partition)?.listedLeader;
    if (leader === undefined || before === undefined || leader === before) return;
    this.#leaderMovedMs = performance.now();
  }
}
