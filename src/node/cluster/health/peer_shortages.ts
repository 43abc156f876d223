// Propagates memory pressure between nodes, as backpressure from followers to leaders. A follower
// must apply whatever its leader proposes, so the leader has to know before it proposes.
//
// A node that is short of memory repeatedly notifies the leaders of its partitions, which trim
// their watch history and, once the node is full, reject writes that store values. It also notifies
// the meta group, which assigns no new replica to a full node. A node that is short of disk space
// adds its room, because writes could fill its disk before gossip has spread that figure.

import { META_PARTITION, type NodeId, type PartitionId } from "../../../base/ids.ts";
import { Level } from "../../../base/levels.ts";
import { FOLLOWER_DISK_FREE_BYTES_MIN, MEMORY_RESUME_SHARE } from "../../../base/limits.ts";
import { encodeMemoryRequest } from "../../peer/peer_codec.ts";
import type { MemoryGuard } from "../../pressure/memory_guard.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";

/**
 * A member's memory pressure. Below `Level.HistoryTrimAndReplicaCount`, only `None` and `Full` are
 * sent.
 */
export const enum MemoryPressure {
  None = 0,
  Full = 1,
  Short = 2,
}

/** Flag of a tiered member at its disk reserve, from `Level.Tiering` until `Level.Progress`. */
const AT_DISK_RESERVE = 4;
/**
 * Flag of a member whose writes must wait while it frees memory, by cache eviction or otherwise.
 * Requires `Level.OneCluster`.
 */
const AWAITS_EVICTION = 8;
/** Flag that tells 0.6.0, which ignores the room, of a short disk. Requires `Level.Progress`. */
const SHORT_OF_DISK = 16;
/**
 * Flag that accompanies `AWAITS_EVICTION` if the member's stores fit, so that it frees garbage and
 * the other accounts of its ledger, but no watch history. Requires `Level.Progress`.
 */
const KEEPS_HISTORIES = 32;
/** Flag of a member in the stage `claims` or a later one (`disk/queue_growth.ts`). */
const ADMITS_ONLY_CLAIMS = 64;

/** Interval between notifications while a member is short of memory. */
const TELL_INTERVAL_MS = 500;
/** Age at which a notification expires: the member is gone, or its all-clear was lost. */
const NEWS_MS_MAX = 2_000;

interface Notification {
  readonly need: number;
  /** The room on the member's disk, if that is short. */
  readonly roomBytes: number | undefined;
  readonly atMs: number;
}

interface PeerShortagesDeps extends NodeDeps {
  readonly memory: MemoryGuard;
}

export class PeerShortages {
  /** Number of notifications that have arrived. */
  receivedCount = 0;
  /** Whether this node's notification has the flag `ADMITS_ONLY_CLAIMS`. */
  admitsOnlyClaims = false;
  readonly #deps: PeerShortagesDeps;
  /**
   * The last notification of each member that is short of memory, with its monotonic arrival time.
   */
  readonly #reported = new Map<NodeId, Notification>();
  /** The pressure that this node last reported. */
  #said: number = MemoryPressure.None;
  #nextMs = 0;
  /** The room on this node's disk, if that is too small for queues' results. */
  #roomBytes: number | undefined;

  constructor(deps: PeerShortagesDeps) {
    this.#deps = deps;
  }

  /** Records a member's notification. */
  onNotification(from: NodeId, need: number, roomBytes?: number): void {
    this.receivedCount++;
    // Version 0.6.0 sends only flags, and acts like a short node with either of them.
    const hasDiskFlag = (need & (SHORT_OF_DISK | AT_DISK_RESERVE)) !== 0;
    if (hasDiskFlag && this.#deps.topology.map.level >= Level.Progress) {
      roomBytes ??= FOLLOWER_DISK_FREE_BYTES_MIN;
    }
    if (need === MemoryPressure.None) this.#reported.delete(from);
    else this.#reported.set(from, { need, roomBytes, atMs: this.#deps.clock.monotonicMs() });
  }

  /** Returns whether a member, which may be this node, has no room for more values. */
  isFull(nodeId: NodeId): boolean {
    const { memory, nodeId: own } = this.#deps;
    if (nodeId === own) return memory.isFull;
    return (this.#needOf(nodeId) & (MemoryPressure.Full | AT_DISK_RESERVE)) !== 0;
  }

  #needOf(nodeId: NodeId): number {
    const reported = this.#reported.get(nodeId);
    if (reported === undefined) return MemoryPressure.None;
    const { clock, transport } = this.#deps;
    if (clock.monotonicMs() - reported.atMs < NEWS_MS_MAX) {
      // No entries reach a member without a link, so writes need not wait for it.
      return transport.isUp(nodeId) ? reported.need : reported.need & ~AWAITS_EVICTION;
    }
    this.#reported.delete(nodeId);
    return MemoryPressure.None;
  }

  /**
   * Returns whether another replica of the partition is on a node that has no memory for more
   * values.
   */
  hasFullFollower(partition: PartitionId): boolean {
    return this.#hasFollower(partition, MemoryPressure.Full);
  }

  /** Returns whether another replica of the partition is at its disk reserve, and not in `except`. */
  hasFollowerAtReserve(partition: PartitionId, except: ReadonlySet<NodeId>): boolean {
    return this.#hasFollower(partition, AT_DISK_RESERVE, except);
  }

  /** Returns the room that another member has reported, if it is too small for queues' results. */
  findDiskRoomBytes(nodeId: NodeId): number | undefined {
    if (this.#needOf(nodeId) === MemoryPressure.None) return undefined;
    return this.#reported.get(nodeId)!.roomBytes;
  }

  /** Whether some member, which may be this node, has the flag `ADMITS_ONLY_CLAIMS`. */
  get hasMemberAdmittingOnlyClaims(): boolean {
    return this.admitsOnlyClaims ||
      this.#reported.keys().some((nodeId) => this.#needOf(nodeId) & ADMITS_ONLY_CLAIMS);
  }

  /** Sets the free disk space during a shortage. Its start and end are announced immediately. */
  announceDiskRoom(roomBytes: number | undefined): void {
    this.#roomBytes = roomBytes;
    this.tick();
  }

  /** Returns whether another replica of the partition is on a node that is freeing memory. */
  hasWaitingFollower(partition: PartitionId): boolean {
    return this.#hasFollower(partition, AWAITS_EVICTION);
  }

  /** Returns whether such a replica waits for shorter histories (invariant: shed-before-evicting). */
  hasFollowerAwaitingTrim(partition: PartitionId): boolean {
    const keeping = this.#reported.keys().filter((id) => this.#needOf(id) & KEEPS_HISTORIES);
    return this.#hasFollower(partition, AWAITS_EVICTION, new Set(keeping));
  }

  /** Whether another member has reported memory pressure. */
  get isSomeoneShort(): boolean {
    return this.#reported.keys().some((nodeId) => this.#needOf(nodeId) !== MemoryPressure.None);
  }

  /** Returns whether another replica of the partition is on a node that is short of memory. */
  hasShortFollower(partition: PartitionId): boolean {
    return this.#hasFollower(partition, MemoryPressure.Full | MemoryPressure.Short);
  }

  #hasFollower(partition: PartitionId, flags: number, except?: ReadonlySet<NodeId>): boolean {
    if (this.#reported.size === 0) return false;
    const { nodeId, topology: { map } } = this.#deps;
    return map.partitions[partition]?.replicas
      .some((replica) =>
        replica.nodeId !== nodeId && !except?.has(replica.nodeId) &&
        (this.#needOf(replica.nodeId) & flags) !== 0
      ) ??
      false;
  }

  /** Sends this node's notification if it has changed or is due again. Call once per tick. */
  tick(): void {
    const { clock, hosting, memory, topology, transport, nodeId } = this.#deps;
    const { level } = topology.map;
    const isShort = level >= Level.HistoryTrimAndReplicaCount &&
      memory.memoryFill >= MEMORY_RESUME_SHARE;
    const pressure = memory.isFull
      ? MemoryPressure.Full
      : isShort
      ? MemoryPressure.Short
      : MemoryPressure.None;
    const isAtReserve = level >= Level.Tiering && level < Level.Progress &&
      hosting.tiering.reserve.isReached;
    const isShortOfDisk = level >= Level.Progress && this.#roomBytes !== undefined;
    const isWaiting = level >= Level.OneCluster && memory.delaysWrites;
    const keepsHistories = isWaiting && level >= Level.Progress && !memory.isShort;
    const admitsOnlyClaims = level >= Level.Progress && this.admitsOnlyClaims;
    const need = pressure | (isAtReserve ? AT_DISK_RESERVE : 0) |
      (isShortOfDisk ? SHORT_OF_DISK : 0) | (admitsOnlyClaims ? ADMITS_ONLY_CLAIMS : 0) |
      (isWaiting ? AWAITS_EVICTION : 0) | (keepsHistories ? KEEPS_HISTORIES : 0);
    const nowMs = clock.monotonicMs();
    if (need === this.#said && (need === MemoryPressure.None || nowMs < this.#nextMs)) return;
    this.#said = need;
    this.#nextMs = nowMs + TELL_INTERVAL_MS;
    // The first release does not support this request.
    if (level === Level.First) return;
    const body = encodeMemoryRequest(need, isShortOfDisk ? this.#roomBytes : undefined);
    for (const to of this.#listeners(isAtReserve || isShortOfDisk || admitsOnlyClaims)) {
      if (to !== nodeId) transport.request(to, body, TELL_INTERVAL_MS);
    }
  }

  #listeners(lacksDisk: boolean): Set<NodeId> {
    const { hosting, leaders, topology } = this.#deps;
    // Other followers must know that a group needs them, and any node may run a queue's requests.
    if (lacksDisk) return new Set(topology.map.members.map(({ nodeId }) => nodeId));
    const meta = topology.map.partitions[META_PARTITION]?.replicas ?? [];
    const listeners = new Set(meta.map(({ nodeId }) => nodeId));
    for (const [partition] of hosting.stores()) {
      const leader = leaders.leaderOf(partition);
      if (leader !== undefined) listeners.add(leader);
    }
    return listeners;
  }
}
