// Periodic maintenance of a node's replicas: reports damaged replicas, requests missing snapshots,
// runs the snapshot policy, and transfers leadership away while the disk is full.

import { META_PARTITION } from "../../../base/ids.ts";
import { holdsCommittedEntries } from "../../../replica/followers.ts";
import type { Wal } from "../../../wal/mod.ts";
import { encodeReplicaRequest, RequestKind } from "../../peer/peer_codec.ts";
import { SnapshotPolicy } from "../../disk/snapshot_policy.ts";
import { transferLeaderships } from "./leadership_drain.ts";
import type { ClusterHealth } from "../health/cluster_health.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { requestSnapshot } from "../../routing/snapshot_request.ts";

/** Interval between damage reports and snapshot requests. */
const HELP_INTERVAL_TICKS = 20;
/** Timeout of a damage report. */
const HELP_TIMEOUT_MS = 1000;
/** Pause after a transfer of leadership while the disk is full. */
const DISK_HANDOVER_INTERVAL_MS = 2000;

interface MaintenanceDeps extends NodeDeps {
  readonly wal: Wal;
  readonly health: ClusterHealth;
}

export class Maintenance {
  readonly #deps: MaintenanceDeps;
  readonly #snapshots: SnapshotPolicy;
  #ticks = 0;
  #nextHandoverMs = 0;

  constructor(deps: MaintenanceDeps) {
    this.#deps = deps;
    this.#snapshots = new SnapshotPolicy(deps);
  }

  /** Runs the tasks that are due. Call once per tick. */
  tick(): void {
    this.#ticks++;
    if (this.#ticks % HELP_INTERVAL_TICKS === 0) this.#askForHelp();
    this.#snapshots.tick();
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
      if (hosted.kind !== "damaged" && hosted.replica.needsSnapshot) {
        requestSnapshot(this.#deps, hosted.replica);
      }
    }
  }

  /**
   * Transfers leadership to nodes with free disk space, because a leader with a full disk rejects
   * writes.
   */
  #handOverForSpace(): void {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs < this.#nextHandoverMs) return;
    const { hosting } = this.#deps;
    // A node that is also full would transfer it straight back, and every transfer pauses the
    // group's writes. A node whose disk hangs still answers heartbeats, but falls behind.
    const started = transferLeaderships(hosting, (partition, replicaId) => {
      const hosted = hosting.get(partition);
      return hosted !== undefined && hosted.kind !== "damaged" &&
        !hosted.replica.isUnfitToLead(replicaId) &&
        holdsCommittedEntries(hosted.replica.core, replicaId);
    });
    if (started.length > 0) this.#nextHandoverMs = nowMs + DISK_HANDOVER_INTERVAL_MS;
  }
}
