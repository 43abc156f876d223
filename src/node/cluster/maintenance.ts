// Periodic maintenance of a node's replicas: reports damaged replicas, requests missing snapshots,
// triggers snapshots so that the shared WAL can be truncated and a restart has little to replay,
// and transfers leadership away while the disk is full.

import { META_PARTITION } from "../../base/ids.ts";
import { LOG_SIZE_BYTES_MAX, WAL_SEGMENT_SIZE_BYTES } from "../../base/limits.ts";
import type { Replica } from "../../replica/replica.ts";
import type { Wal } from "../../wal/mod.ts";
import { encodeReplicaRequest, RequestKind } from "../peer/peer_codec.ts";
import { transferLeaderships } from "./leadership_drain.ts";
import type { Liveness } from "./liveness.ts";
import type { ClusterHealth } from "./cluster_health.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

/** Interval between damage reports and snapshot requests. */
const HELP_INTERVAL_TICKS = 20;
/** Timeout of a damage report or snapshot request. */
const HELP_TIMEOUT_MS = 1000;
/** Interval between checks of the WAL's size. */
const LOG_SIZE_INTERVAL_TICKS = 40;
/** Interval between checks of how much a restart would replay. */
const REPLAY_INTERVAL_TICKS = 5;
/** Fixed cost of a snapshot (creating and syncing its file), expressed as bytes written. */
const SNAPSHOT_COST_BYTES = 1024 * 1024;
/**
 * Snapshots are taken before the WAL reaches its size limit if they cost at most this fraction of
 * its size.
 */
const EARLY_SNAPSHOTS_SHARE = 1 / 8;
/**
 * Log between two checkpoints of a partition, as a fraction of the checkpoint's size. A higher
 * value writes fewer checkpoints, but a restart has more to replay.
 */
const LOG_PER_CHECKPOINT_SHARE = 3 / 4;
/** Interval between attempts to transfer leadership while the disk is full. */
const DISK_HANDOVER_INTERVAL_MS = 2000;

interface HousekeepingDeps extends NodeDeps {
  readonly wal: Wal;
  readonly liveness: Liveness;
  readonly health: ClusterHealth;
}

/** A replica whose latest snapshot is a checkpoint of `sizeBytes`. */
interface Checkpointed {
  readonly replica: Pick<Replica, "logBytes" | "isWritingSnapshot" | "wantSnapshot">;
  readonly sizeBytes: number;
}

function sumSizes(checkpointed: readonly Checkpointed[]): number {
  return checkpointed.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

export class Maintenance {
  readonly #deps: HousekeepingDeps;
  #ticks = 0;
  #nextHandoverMs = 0;

  constructor(deps: HousekeepingDeps) {
    this.#deps = deps;
  }

  /** Runs the tasks that are due. Call once per tick. */
  tick(): void {
    this.#ticks++;
    if (this.#ticks % HELP_INTERVAL_TICKS === 0) this.#askForHelp();
    if (this.#ticks % LOG_SIZE_INTERVAL_TICKS === 0) this.#releaseOldSegments();
    if (this.#ticks % REPLAY_INTERVAL_TICKS === 0) this.#limitReplay();
    if (this.#deps.wal.diskLow) this.#handOverForSpace();
  }

  /**
   * Reports damaged replicas to the meta group, and requests a snapshot from the leader for each
   * replica that needs one.
   */
  #askForHelp(): void {
    const { topology, nodeId: own, hosting, health, transport } = this.#deps;
    for (const { partition, replicaId } of hosting.unusable()) {
      const body = encodeReplicaRequest(RequestKind.Suspect, partition, replicaId);
      for (const { nodeId } of topology.map.partitions[META_PARTITION]?.replicas ?? []) {
        if (nodeId === own) health.reportDamaged(partition, replicaId);
        else transport.request(nodeId, body, HELP_TIMEOUT_MS);
      }
    }
    for (const hosted of hosting.all()) {
      const { partition, replicaId } = hosted;
      if (hosted.kind !== "damaged" && hosted.replica.needsSnapshot) {
        const leader = topology.nodeOf(partition, hosted.replica.leader);
        const body = encodeReplicaRequest(RequestKind.SnapshotRequest, partition, replicaId);
        if (leader !== undefined) transport.request(leader, body, HELP_TIMEOUT_MS);
      }
    }
  }

  /**
   * Triggers snapshots of the groups that pin the oldest WAL segment, as a group with few writes
   * does until its next snapshot. This happens when the WAL reaches its size limit, or
   * earlier if the snapshots are cheap.
   */
  #releaseOldSegments(): void {
    const { wal, hosting } = this.#deps;
    const { sizeBytes } = wal;
    if (sizeBytes < WAL_SEGMENT_SIZE_BYTES) return;
    const replicas = wal.oldestPins().map((group) => hosting.get(group))
      .filter((hosted) => hosted !== undefined && hosted.kind !== "damaged")
      .map(({ replica }) => replica);
    const costBytes = replicas.reduce(
      (sum, { snapshotSizeBytesMax }) => sum + SNAPSHOT_COST_BYTES + snapshotSizeBytesMax,
      0,
    );
    // At the disk reserve, a snapshot is worth taking as soon as it frees more than it writes.
    const share = wal.diskLow && wal.extraReserveBytes > 0 ? 1 : EARLY_SNAPSHOTS_SHARE;
    // The limit grows with the checkpoints, because otherwise a large cold index would be rewritten
    // for every `LOG_SIZE_BYTES_MAX` of writes.
    const checkpointed = this.#listCheckpointed();
    const sizeBytesMax = Math.max(LOG_SIZE_BYTES_MAX, sumSizes(checkpointed));
    if (sizeBytes < sizeBytesMax && costBytes > sizeBytes * share) return;
    // A request during a checkpoint would start another as soon as it ends.
    const busy = new Set(
      checkpointed.map(({ replica }) => replica).filter((replica) => replica.isWritingSnapshot),
    );
    for (const replica of replicas) if (!busy.has(replica)) replica.wantSnapshot();
  }

  /**
   * Triggers checkpoints while a restart would replay too much, starting with those that save the
   * most replay per byte written. This staggers the partitions, so the log to replay stays near
   * half of the log between two rounds of checkpoints.
   */
  #limitReplay(): void {
    if (this.#deps.wal.sizeBytes < LOG_SIZE_BYTES_MAX / 2) return;
    const checkpointed = this.#listCheckpointed();
    if (checkpointed.length === 0) return;
    const roundBytes = Math.max(
      LOG_SIZE_BYTES_MAX,
      sumSizes(checkpointed) * LOG_PER_CHECKPOINT_SHARE,
    );
    // Evenly staggered, n partitions are 1/n, 2/n, … n/n of a round past their checkpoints.
    const replayBytesMax = roundBytes * (1 + 1 / checkpointed.length) / 2;
    const idle = checkpointed.filter(({ replica }) => !replica.isWritingSnapshot);
    let replayBytes = idle.reduce((sum, { replica }) => sum + replica.logBytes, 0);
    if (replayBytes <= replayBytesMax) return;
    const gain = ({ replica, sizeBytes }: Checkpointed) =>
      replica.logBytes / (SNAPSHOT_COST_BYTES + sizeBytes);
    for (const { replica } of idle.sort((a, b) => gain(b) - gain(a))) {
      replayBytes -= replica.logBytes;
      replica.wantSnapshot();
      if (replayBytes <= replayBytesMax) return;
    }
  }

  #listCheckpointed(): Checkpointed[] {
    const checkpointed: Checkpointed[] = [];
    for (const hosted of this.#deps.hosting.all()) {
      const { latest } = hosted.snapshots;
      if (hosted.kind === "damaged" || latest?.kind !== "checkpoint") continue;
      checkpointed.push({ replica: hosted.replica, sizeBytes: latest.sizeBytes });
    }
    return checkpointed;
  }

  /**
   * Transfers leadership to nodes with free disk space, because a leader with a full disk rejects
   * writes.
   */
  #handOverForSpace(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < this.#nextHandoverMs) return;
    this.#nextHandoverMs = nowMs + DISK_HANDOVER_INTERVAL_MS;
    const { topology, hosting, liveness } = this.#deps;
    // A node that is also full would transfer it straight back, and every transfer pauses the
    // group's writes.
    transferLeaderships(hosting, (partition, replicaId) => {
      const nodeId = topology.nodeOf(partition, replicaId);
      return nodeId !== undefined && !liveness.isFull(nodeId);
    });
  }
}
