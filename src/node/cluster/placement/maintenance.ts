// Periodic maintenance of a node's replicas: reports damaged replicas, requests missing snapshots,
// and runs the snapshot policy.

import { META_PARTITION } from "../../../base/ids.ts";
import type { Wal } from "../../../wal/mod.ts";
import { encodeReplicaRequest, RequestKind } from "../../peer/peer_codec.ts";
import { SnapshotPolicy } from "../../disk/snapshot_policy.ts";
import type { ClusterHealth } from "../health/cluster_health.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import { requestSnapshot } from "../../routing/snapshot_request.ts";

/** Interval between damage reports and snapshot requests. */
const HELP_INTERVAL_TICKS = 20;
/** Timeout of a damage report. */
const HELP_TIMEOUT_MS = 1000;

interface MaintenanceDeps extends NodeDeps {
  readonly wal: Wal;
  readonly health: ClusterHealth;
}

export class Maintenance {
  readonly #deps: MaintenanceDeps;
  readonly #snapshots: SnapshotPolicy;
  #ticks = 0;

  constructor(deps: MaintenanceDeps) {
    this.#deps = deps;
    this.#snapshots = new SnapshotPolicy(deps);
  }

  /** Runs the tasks that are due. Call once per tick. */
  tick(): void {
    this.#ticks++;
    if (this.#ticks % HELP_INTERVAL_TICKS === 0) this.#askForHelp();
    this.#snapshots.tick();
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
}
