// Memory and disk space as an input to placement (invariant: moves-leave-room). A replica that does
// not fit would fill its node, and a full node makes its partitions reject writes.
//
// A node's usable space is what its replicas take, plus its room for further data. Every threshold
// is a share of that space. A node gives replicas away below `TIGHT_SHARE`, and an optional move
// must leave its target more than that, so no such move causes another.

import { measureDebtBytes } from "../base/disk_debt.ts";
import type { NodeId, PartitionId } from "../base/ids.ts";
import { MiB } from "../base/limits/units.ts";
import type { Member } from "./map.ts";

/** Memory that a cold key takes at least. */
const COLD_KEY_BYTES_MIN = 16;
/** Share of its usable space below which a node's room is tight. */
const TIGHT_SHARE = 0.1;

/**
 * The room that a move must leave at its target: a share of the usable space, plus a multiple of
 * the replica's cost. Sizes are estimates, so a move that gains little allows for a large error.
 */
const MARGINS = {
  /** An operator's move, or a required move for a partition whose other nodes are as full. */
  tolerable: { share: 0, replicas: 0 },
  /** A repair, growth or a drain, or a move off a node that rejects writes. */
  required: { share: 0.05, replicas: 0 },
  /** A move that avoids a risk: off a tight or unreliable node, or into another failure domain. */
  preventive: { share: 0.15, replicas: 0 },
  /** A move that evens out the load. */
  balancing: { share: 0.2, replicas: 1 },
} as const;

export type Urgency = keyof typeof MARGINS;
type Resource = "memory" | "disk";

/** A member's report of its space. */
export interface MemberCapacity {
  /** Memory for further data, or undefined if it is unlimited or unknown. */
  readonly memoryRoomBytes?: number | undefined;
  /** Disk space for further data, beside what cleaning needs. It is negative on a full disk. */
  readonly diskRoomBytes?: number | undefined;
  /** Memory of the cache entries, which counts both as data and as room. */
  readonly cacheBytes?: number | undefined;
  /** Whether the member keeps only the keys of old records in memory. */
  readonly isTiered?: boolean;
  readonly replicas: ReadonlyMap<PartitionId, ReplicaSize>;
}

export interface ReplicaSize {
  readonly keys: number;
  /** Size of the replica's data in both tiers. Cold keys count at their compressed size. */
  readonly dataBytes: number;
  /** Size of the replica's data on disk. It defaults to `dataBytes`. */
  readonly diskBytes?: number | undefined;
  /** Memory of the index of the replica's cold values. */
  readonly coldIndexBytes?: number | undefined;
  /** Whether the figures are those of a serving leader, and so are current. */
  readonly isLeader?: boolean;
}

/** The reason why a replica does not fit a member. */
export interface Lack {
  readonly resource: Resource;
  /** Space that the replica would take. */
  readonly neededBytes: number;
  /** Space that the member must gain before the replica fits. */
  readonly missingBytes: number;
}

const SILENT: MemberCapacity = { memoryRoomBytes: 0, replicas: new Map() };

/** The members' reports, from which the room for any placement follows. */
export class Capacity {
  readonly #members: ReadonlyMap<NodeId, MemberCapacity>;
  /** The size of a new replica of each partition. */
  readonly #sizes = new Map<PartitionId, ReplicaSize>();

  /** `silent` lists the members that did not report. Any other absent member is unlimited. */
  constructor(
    members: ReadonlyMap<NodeId, MemberCapacity> = new Map(),
    silent: readonly NodeId[] = [],
  ) {
    const unknown = silent.map((nodeId) => [nodeId, SILENT] as const);
    this.#members = new Map([...members, ...unknown]);
    const replicas = members.values().flatMap((member) => member.replicas);
    for (const [partition, own] of Map.groupBy(replicas, ([partition]) => partition)) {
      this.#sizes.set(partition, estimateCopy(own.map(([, size]) => size)));
    }
  }

  /** Returns the size of the partition's data. */
  measureBytes(partition: PartitionId): number {
    return this.#sizes.get(partition)?.dataBytes ?? 0;
  }

  /** Returns the room that a member has if it is assigned the replicas of `partitions`. */
  findRoom(nodeId: NodeId, partitions: ReadonlySet<PartitionId>): Room {
    const member = this.#members.get(nodeId);
    const budgets = (["memory", "disk"] as const).flatMap((resource) =>
      member?.[`${resource}RoomBytes`] === undefined
        ? []
        : new Budget(resource, member, this.#sizes, partitions)
    );
    return new Room(budgets);
  }

  /** Explains why the member cannot take a replica, and what would make it fit. */
  describeLack({ nodeId, name }: Member, { resource, neededBytes, missingBytes }: Lack): string {
    const member = this.#members.get(nodeId);
    if (member === SILENT) return `${name} has not reported its free space`;
    const [needed, missing] = [neededBytes, missingBytes].map((bytes) => Math.ceil(bytes / MiB));
    const replica = `for a replica of ${needed} MiB, and needs ${missing} MiB more`;
    if (resource === "disk") return `${name} has no disk space ${replica}`;
    const tiering = member?.isTiered ? "" : "--tiering or ";
    return `${name} has no memory ${replica}: start it with ${tiering}a larger --memory-max`;
  }
}

/** A member's room under one assignment of replicas. */
export class Room {
  readonly #budgets: readonly Budget[];

  constructor(budgets: readonly Budget[]) {
    this.#budgets = budgets;
  }

  /** Share of the scarcer resource that is left once the member has dropped what it gives away. */
  get spareShare(): number {
    return Math.min(1, ...this.#budgets.map((budget) => budget.spareShare));
  }

  /** Whether the member should give replicas away, before it has to reject writes. */
  get isTight(): boolean {
    return this.spareShare < TIGHT_SHARE;
  }

  /** Whether the member has less room than a required move would have left it. */
  get isAlmostFull(): boolean {
    return this.spareShare < MARGINS.required.share;
  }

  /** Whether the member would be full even without any replica. */
  get isHopeless(): boolean {
    return this.#budgets.some((budget) => budget.isHopeless);
  }

  /** Returns why a further replica does not fit, or undefined if it does. */
  findLack(partition: PartitionId, urgency: Urgency): Lack | undefined {
    for (const budget of this.#budgets) {
      const lack = budget.findLack(partition, urgency);
      if (lack !== undefined) return lack;
    }
    return undefined;
  }
}

/** One resource of one member. */
class Budget {
  readonly #resource: Resource;
  readonly #member: MemberCapacity;
  readonly #sizes: ReadonlyMap<PartitionId, ReplicaSize>;
  readonly #usableBytes: number;
  /** Room once the new replicas have arrived, and before any has been dropped. */
  readonly #peakRoomBytes: number;
  /** Space that cleaning needs at that moment. */
  readonly #peakDebtBytes: number;
  readonly spareShare: number;
  readonly isHopeless: boolean;

  constructor(
    resource: Resource,
    member: MemberCapacity,
    sizes: ReadonlyMap<PartitionId, ReplicaSize>,
    assigned: ReadonlySet<PartitionId>,
  ) {
    this.#resource = resource;
    this.#member = member;
    this.#sizes = sizes;
    const present = [...member.replicas.values()].map((size) => this.#measure(size));
    const eventual = [...assigned].map((partition) => this.#measureAssigned(partition));
    const leaving = [...member.replicas].filter(([partition]) => !assigned.has(partition));
    const peak = [...eventual, ...leaving.map(([, size]) => this.#measure(size))];
    const totalBytes = member[`${resource}RoomBytes`]! + this.#measureUse(present);
    const cacheBytes = resource === "memory" && !member.isTiered ? member.cacheBytes ?? 0 : 0;
    this.#usableBytes = Math.max(0, totalBytes - cacheBytes);
    this.isHopeless = totalBytes < 0;
    this.#peakRoomBytes = totalBytes - this.#measureUse(peak);
    this.#peakDebtBytes = this.#measureDebt(peak);
    const roomBytes = totalBytes - this.#measureUse(eventual);
    this.spareShare = member === SILENT ? 1 : roomBytes / Math.max(1, this.#usableBytes);
  }

  findLack(partition: PartitionId, urgency: Urgency): Lack | undefined {
    const { share, replicas } = MARGINS[urgency];
    const sizeBytes = this.#measureAssigned(partition);
    // An empty replica takes nothing, but only a repair should give a tight node more to store.
    if (sizeBytes === 0 && share < TIGHT_SHARE) return undefined;
    const neededBytes = sizeBytes - this.#measure(this.#member.replicas.get(partition));
    const debtBytes = this.#measureDebt([this.#peakDebtBytes, sizeBytes]) - this.#peakDebtBytes;
    const marginBytes = share * this.#usableBytes + replicas * (neededBytes + debtBytes);
    const shortBytes = neededBytes + debtBytes + marginBytes - this.#peakRoomBytes;
    if (shortBytes <= 0) return undefined;
    // The margin grows with the space that is added.
    const missingBytes = Math.ceil(shortBytes / (1 - share));
    return { resource: this.#resource, neededBytes, missingBytes };
  }

  /** A replica that the member already has may be stuck, and so may not shrink with its leader. */
  #measureAssigned(partition: PartitionId): number {
    const [copy, own] = [this.#sizes.get(partition), this.#member.replicas.get(partition)];
    return Math.max(this.#measure(copy), this.#measure(own));
  }

  #measure(size: ReplicaSize | undefined): number {
    if (this.#resource === "disk") return measureDisk(size);
    if (size === undefined || !this.#member.isTiered) return size?.dataBytes ?? 0;
    return Math.max(size.keys * COLD_KEY_BYTES_MIN, size.coldIndexBytes ?? 0);
  }

  /** A tiered member's checkpoints omit the cold values, and its room already allows for them. */
  #measureDebt(sizesBytes: readonly number[]): number {
    return this.#resource === "disk" && !this.#member.isTiered ? measureDebtBytes(sizesBytes) : 0;
  }

  #measureUse(sizesBytes: readonly number[]): number {
    return sizesBytes.reduce((sum, bytes) => sum + bytes, this.#measureDebt(sizesBytes));
  }
}

function measureDisk(size: ReplicaSize | undefined): number {
  return size?.diskBytes ?? size?.dataBytes ?? 0;
}

/**
 * Returns the size of a new replica: the largest figures of the existing ones, which store their
 * data differently. A stuck replica may hold data that has been deleted, so it counts only up to
 * the leader's size.
 */
function estimateCopy(replicas: readonly ReplicaSize[]): ReplicaSize {
  const leaders = replicas.filter(({ isLeader }) => isLeader);
  // A cold index is compressed, so only its number of keys compares with other replicas.
  const unit = leaders.some(({ coldIndexBytes }) => coldIndexBytes) ? "keys" : "dataBytes";
  const current = Math.max(...(leaders.length > 0 ? leaders : replicas).map((one) => one[unit]));
  const scale = (one: ReplicaSize, figure: number): number =>
    one[unit] > current ? Math.ceil(figure * current / one[unit]) : figure;
  const findLargest = (measure: (size: ReplicaSize) => number): number =>
    Math.max(...replicas.map((one) => scale(one, measure(one))));
  return {
    keys: findLargest(({ keys }) => keys),
    dataBytes: findLargest(({ dataBytes }) => dataBytes),
    diskBytes: findLargest(measureDisk),
    coldIndexBytes: findLargest(({ coldIndexBytes }) => coldIndexBytes ?? 0),
  };
}
