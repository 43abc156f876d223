// The monitoring interface of a node: metrics, health checks and views of the cluster.

import type { LogIndex, NodeId, PartitionId } from "../base/ids.ts";
import type { ClusterView, Failure, HashesAnswer, RequestOptions } from "./api_types.ts";
import type { Meters, NodeFigures } from "./meters.ts";
import type { Happening } from "./report/journal.ts";
import type { KnownReport } from "./report/overview.ts";
import type { Readiness } from "./report/readiness.ts";
import type { SlowRequests } from "./report/slow_requests.ts";
import type { Stoppable } from "./report/stoppable.ts";

/** What a node can show of the whole cluster (node/report/overview.ts). */
export interface OverviewSource {
  /** By node, this one included; reports of others only while a dashboard is open. */
  reports(): ReadonlyMap<NodeId, KnownReport>;
  /** Oldest first. */
  happenings(): readonly Happening[];
  follow(onChange: () => void): () => void;
}

/** Status of the node and its cluster. No method throws. */
export interface StatusService {
  /** What this node has counted of its own work; the HTTP layer counts its part in it. */
  readonly meters: Meters;
  readonly overview: OverviewSource;
  /** The log of slow requests, for those that came by HTTP. */
  readonly slowRequests: Pick<SlowRequests, "isSlow" | "tell">;
  figures(): NodeFigures;
  cluster(): ClusterView;
  /**
   * State hashes of the replicas on this node, or of one of them once it has applied `applied`: equal
   * ones at equal index mean equal replicas.
   */
  stateHashes(
    wanted: { readonly partition: PartitionId; readonly applied: LogIndex } | undefined,
    options: RequestOptions,
  ): Promise<HashesAnswer | Failure>;
  /** Ready to take traffic: every replica caught up to a known leader, not stopping. */
  ready(): Readiness;
  /** Whether every partition would go on without this node; asks all members. */
  stoppable(): Promise<Stoppable>;
}
