// Keeps a voter whose disk is short of space from filling it, so that it can recover by itself
// (invariant: follower-keeps-room). Each node decides from the free space that the members gossip.
//
// - If a partition has a majority with room, a follower without room stops following it, as a read
//   replica does (`replication_pause.ts`). To the group, it is then like a dead voter.
// - Otherwise the group needs that follower, which keeps following. The leader then rejects the
//   writes that grow the data, so that the deletes can be committed.
// - A follower that is behind catches up only down to `DISK_RECOVERY_BYTES_MIN`. The exception is
//   one partition at a time that has shrunk enough to free space.

import type { NodeId, PartitionId } from "../../base/ids.ts";
import {
  DISK_RECOVERY_BYTES_MIN,
  DISK_ROOM_MARGIN,
  FOLLOWER_DISK_FREE_BYTES_MIN,
} from "../../base/limits.ts";
import { intendedVoters, type ReplicaRef } from "../../partition/mod.ts";
import { fitsDisk } from "../../snapshot/mod.ts";
import type { Wal } from "../../wal/mod.ts";
import { SHRUNK_SHARE } from "../pressure/snapshot_policy.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import type { Liveness } from "./liveness.ts";
import { COMPARE_INTERVAL_MS, findShrinking, type LeaderSizes } from "./replication_pause.ts";

interface DiskShortageDeps extends NodeDeps {
  readonly wal: Pick<Wal, "spareBytes" | "freeBytes" | "noteDeclined">;
  readonly liveness: Pick<Liveness, "findDiskFreeBytes">;
  readonly reportCollector: LeaderSizes;
}

export class DiskShortage {
  readonly #deps: DiskShortageDeps;
  /** The members that are short of space, which may include this node. */
  #short: ReadonlySet<NodeId> = new Set();
  /** Callback that ends the polling of reports, which lasts as long as this node's shortage. */
  #stopPolling: (() => void) | undefined;
  #shrinking: PartitionId | undefined;
  #nextCompareMs = 0;

  constructor(deps: DiskShortageDeps) {
    this.#deps = deps;
  }

  get shortMembers(): ReadonlySet<NodeId> {
    return this.#short;
  }

  /** Returns whether the partition cannot commit without a voter that is short of space. */
  needsShortVoter(partition: PartitionId): boolean {
    if (this.#short.size === 0) return false;
    const replicas = this.#deps.topology.map.partitions[partition]?.replicas ?? [];
    return replicas.some(({ nodeId }) => this.#short.has(nodeId)) && !this.#hasMajority(replicas);
  }

  /** Pauses or resumes the data partitions. Call on every tick. */
  tick(): void {
    const { clock, hosting, log, nodeId, reportCollector, topology, wal } = this.#deps;
    const members = topology.map.members.map((member) => member.nodeId);
    this.#short = new Set(members.filter((member) => this.#isShort(member)));
    if (!this.#short.has(nodeId)) return this.#resume();
    if (this.#stopPolling === undefined) {
      this.#stopPolling = reportCollector.follow(() => {});
      log.log("warn", "disk space is short: following only the partitions that need this node", {
        event: "replication.paused",
        reason: "the disk is full",
      });
    }
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#nextCompareMs) {
      this.#nextCompareMs = nowMs + COMPARE_INTERVAL_MS;
      this.#shrinking = findShrinking(
        this.#deps,
        (leaderBytes, ownBytes) =>
          leaderBytes < SHRUNK_SHARE * ownBytes && fitsDisk(leaderBytes, wal.freeBytes),
      );
    }
    const others = topology.index.dataPartitions.filter((one) => one !== this.#shrinking);
    const paused = others.filter((partition) => this.#isDispensable(partition));
    hosting.pause(paused);
    hosting.pauseCatchUp(wal.spareBytes < DISK_RECOVERY_BYTES_MIN ? others : []);
    if (paused.length > 0) wal.noteDeclined();
  }

  #resume(): void {
    if (this.#stopPolling === undefined) return;
    const { hosting, log } = this.#deps;
    this.#stopPolling();
    this.#stopPolling = this.#shrinking = undefined;
    hosting.pause([]);
    hosting.pauseCatchUp([]);
    log.log("info", "following all partitions again", { event: "replication.resumed" });
  }

  #isShort(member: NodeId): boolean {
    const { liveness, nodeId, wal } = this.#deps;
    const freeBytes = member === nodeId ? wal.spareBytes : liveness.findDiskFreeBytes(member);
    const margin = this.#short.has(member) ? DISK_ROOM_MARGIN : 1;
    return freeBytes !== undefined && freeBytes < margin * FOLLOWER_DISK_FREE_BYTES_MIN;
  }

  /** Returns whether this node has a follower of the partition that the group can do without. */
  #isDispensable(partition: PartitionId): boolean {
    const { hosting, topology } = this.#deps;
    if (hosting.data(partition)?.replica.isLeader !== false) return false;
    const entry = topology.map.partitions[partition];
    // A voter that is being replaced may be damaged.
    const doubtful = entry.move?.removing ?? [];
    return [entry.replicas, intendedVoters(entry)]
      .every((voters) => this.#hasMajority(voters, doubtful));
  }

  /** Returns whether a majority of `voters` is connected, has room and is not `doubtful`. */
  #hasMajority(voters: readonly ReplicaRef[], doubtful: readonly ReplicaRef[] = []): boolean {
    const { nodeId: own, transport } = this.#deps;
    const able = voters.filter(({ nodeId, replicaId }) =>
      !this.#short.has(nodeId) && (nodeId === own || transport.isUsable(nodeId)) &&
      !doubtful.some((other) => other.replicaId === replicaId)
    );
    return 2 * able.length > voters.length;
  }
}
