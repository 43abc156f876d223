// The dependencies that most components of a node share. `node.ts` creates them.

import type { NodeId } from "../../base/ids.ts";
import type { Clock, Log } from "../../platform/ports.ts";
import type { Transport } from "../../transport/mod.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { Topology } from "../topology.ts";
import type { LeaderCache } from "./leader_cache.ts";

export interface NodeDeps {
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeId: NodeId;
  readonly topology: Topology;
  readonly transport: Transport;
  readonly hosting: ReplicaManager;
  readonly leaders: LeaderCache;
}
