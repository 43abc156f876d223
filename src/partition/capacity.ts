// Memory as an input to placement. A replica that does not fit would fill its node, and a full
// follower makes its leaders reject writes.

import type { NodeId, PartitionId } from "../base/ids.ts";
import { MiB } from "../base/limits/units.ts";
import type { Member, PartitionEntry } from "./map.ts";

/**
 * Memory that a cold key takes at least. The estimates here are optimistic, so that they never
 * block a replica that would fit.
 */
const COLD_KEY_BYTES_MIN = 16;

/** A member's report of its memory. */
export interface MemberCapacity {
  /** Memory for further data, or undefined if it is unlimited or unknown. */
  readonly roomBytes: number | undefined;
  /** Whether the member keeps only the keys of old records in memory. */
  readonly isTiered: boolean;
  readonly replicas: ReadonlyMap<PartitionId, ReplicaSize>;
}

export interface ReplicaSize {
  readonly keys: number;
  /** Size of the replica's data in both tiers. */
  readonly dataBytes: number;
}

const SILENT: MemberCapacity = { roomBytes: 0, isTiered: false, replicas: new Map() };

export class Capacity {
  readonly #members: ReadonlyMap<NodeId, MemberCapacity>;
  /** The largest replica of each partition. */
  readonly #sizes = new Map<PartitionId, ReplicaSize>();

  /** `silent` lists the members that did not report. Any other absent member is unlimited. */
  constructor(
    members: ReadonlyMap<NodeId, MemberCapacity> = new Map(),
    silent: readonly NodeId[] = [],
  ) {
    const unknown = silent.map((nodeId) => [nodeId, SILENT] as const);
    this.#members = new Map([...members, ...unknown]);
    for (const { replicas } of members.values()) {
      for (const [partition, size] of replicas) {
        const largestBytes = this.#sizes.get(partition)?.dataBytes ?? 0;
        if (size.dataBytes > largestBytes) this.#sizes.set(partition, size);
      }
    }
  }

  roomBytes(nodeId: NodeId): number {
    return Math.max(0, this.#members.get(nodeId)?.roomBytes ?? Infinity);
  }

  /** Returns the further memory that the member needs to hold a replica of the partition. */
  neededBytes({ partition, replicas, move }: PartitionEntry, nodeId: NodeId): number {
    const member = this.#members.get(nodeId);
    const isOn = (ref: { readonly nodeId: NodeId }) => ref.nodeId === nodeId;
    if (member === undefined || replicas.some(isOn) && !move?.adding.some(isOn)) return 0;
    const measure = (size: ReplicaSize | undefined) =>
      size === undefined ? 0 : member.isTiered ? size.keys * COLD_KEY_BYTES_MIN : size.dataBytes;
    const loadedBytes = measure(member.replicas.get(partition));
    return Math.max(0, measure(this.#sizes.get(partition)) - loadedBytes);
  }

  /** Explains why the member cannot take a replica of the partition. */
  describeLack(entry: PartitionEntry, { nodeId, name }: Member): string {
    if (this.#members.get(nodeId) === SILENT) return `${name} has not reported its free memory`;
    const neededMiB = Math.ceil(this.neededBytes(entry, nodeId) / MiB);
    return `${name} has no memory for a replica of ${neededMiB} MiB: ` +
      "start it with --tiering or a larger --memory-max";
  }
}
