// The monitoring interface of a node: metrics, health checks and views of the cluster.

import type { CacheRule } from "../base/cache_rules.ts";
import type { LogIndex, NodeId, PartitionId } from "../base/ids.ts";
import type { Settings } from "../base/views/settings_view.ts";
import type { ToleranceView } from "../base/views/tolerance_view.ts";
import type { ClusterView, Failure, HashesResponse, RequestOptions } from "./api/api_types.ts";
import type { NodeMetrics, NodeStats } from "./metrics.ts";
import type { EdgeExchange } from "./report/edge_exchange.ts";
import type { EdgeReports } from "./report/edge_reports.ts";
import type { ClusterEvent } from "./report/event_log.ts";
import type { ProxySupport } from "./report/proxy_support.ts";
import type { KnownReport } from "./report/report_collector.ts";
import type { Readiness } from "./report/readiness.ts";
import type { SlowRequests } from "./report/slow_requests.ts";
import type { Stoppable, Tolerance } from "./report/tolerance.ts";

/** Cluster-wide status for the dashboard (`report/report_collector.ts`). */
export interface OverviewSource {
  /**
   * Returns the latest report of each node. Other nodes are included only while a dashboard is
   * open.
   */
  reports(): ReadonlyMap<NodeId, KnownReport>;
  /** Returns the tolerance according to these reports, or undefined without a cluster map. */
  recentTolerance(): Pick<Tolerance, "view"> | undefined;
  /** Returns the recent cluster events, oldest first. */
  happenings(): readonly ClusterEvent[];
  follow(onChange: () => void): () => void;
  /** The reports of the edge proxies that poll this node. */
  readonly edges: Pick<EdgeReports, "record" | "list">;
  readonly proxySupport: Pick<ProxySupport, "isComplete">;
  /** The reports of edge proxies at all members. */
  readonly edgeExchange: Pick<EdgeExchange, "fetch">;
}

/** Status of the node and its cluster. No method throws. */
export interface StatusService {
  /** The node's metrics. The HTTP layer records its own in them too. */
  readonly meters: NodeMetrics;
  readonly reportCollector: OverviewSource;
  /** The slow request log, for use by the HTTP layer. */
  readonly slowRequests: Pick<SlowRequests, "isSlow" | "record">;
  stats(): NodeStats;
  cluster(): ClusterView;
  settings(): Settings;
  /** Returns the rules for evicting cache entries, sorted by prefix. */
  caches(): readonly CacheRule[];
  /**
   * Returns the state hashes of all local replicas, or of one replica once it has reached index
   * `applied`. Replicas at the same index must have the same hash.
   */
  stateHashes(
    query: { readonly partition: PartitionId; readonly applied: LogIndex } | undefined,
    options: RequestOptions,
  ): Promise<HashesResponse | Failure>;
  /**
   * Returns whether the node is ready for traffic: it has caught up with its leaders and is not
   * stopping. With `isForStaleReads`, having a usable replica of every partition is enough.
   */
  ready(isForStaleReads?: boolean): Readiness;
  /**
   * Returns whether every partition would stay available without the given nodes, by default
   * this one. Queries all members.
   */
  stoppable(nodeIds?: readonly NodeId[]): Promise<Stoppable>;
  /**
   * Returns the failures that the cluster tolerates, if its map is known. Queries all members,
   * which test their disks with a write if `probesDisks` is set.
   */
  tolerance(probesDisks: boolean): Promise<ToleranceView | undefined>;
}
