// Creates the components that manage the cluster: its members, the placement of replicas and
// leaders, and its feature level.

import type { MemberDetails } from "../partition/mod.ts";
import type { Wal } from "../wal/mod.ts";
import type { CpuPressure } from "./admission/cpu_pressure.ts";
import { levelKnownBy, type NodeConfig } from "./config.ts";
import type { ReportCollector } from "./report/report_collector.ts";
import { reportDisk } from "./hosting/peer_disks.ts";
import { LeaderDiscovery, readCondition } from "./routing/leader_discovery.ts";
import { MetaProposals } from "./routing/meta_proposals.ts";
import type { NodeDeps } from "./routing/node_deps.ts";
import type { Router } from "./routing/router.ts";
import { Administration } from "./cluster/placement/administration.ts";
import { ClusterHealth } from "./cluster/health/cluster_health.ts";
import { MemberHealth } from "./cluster/health/member_health.ts";
import { FeatureLevelManager } from "./cluster/membership/feature_level_manager.ts";
import { LeaderHandover } from "./cluster/placement/leader_handover.ts";
import { LeaderTransfers } from "./cluster/placement/leader_transfers.ts";
import type { LinkCosts } from "./cluster/health/link_costs.ts";
import type { Liveness } from "./cluster/health/liveness.ts";
import { Maintenance } from "./cluster/placement/maintenance.ts";
import { Membership } from "./cluster/membership/membership.ts";
import type { MemoryPressureTracker } from "./cluster/health/memory_pressure.ts";
import { MoveWatchdog } from "./cluster/placement/move_watchdog.ts";
import type { NodeMetadataStore } from "./cluster/membership/node_metadata.ts";
import { Rebalancer } from "./cluster/placement/rebalancer.ts";
import { ReplicaReconciler } from "./cluster/placement/replica_reconciler.ts";

interface ClusterDeps extends NodeDeps {
  readonly config: NodeConfig;
  readonly details: MemberDetails;
  readonly metadata: NodeMetadataStore;
  readonly wal: Wal;
  readonly router: Router;
  readonly liveness: Liveness;
  readonly linkCosts: LinkCosts;
  readonly cpuPressure: CpuPressure;
  readonly memoryUpdates: MemoryPressureTracker;
  readonly stopping: AbortSignal;
  readonly fetchReports: ReportCollector["fetchReports"];
  readonly fetchCapacity: ReportCollector["fetchCapacity"];
}

export interface ClusterServices {
  readonly metaProposals: MetaProposals;
  readonly transfers: LeaderTransfers;
  readonly leaderDiscovery: LeaderDiscovery;
  readonly handover: LeaderHandover;
  readonly health: ClusterHealth;
  readonly reconciler: ReplicaReconciler;
  readonly watchdog: MoveWatchdog;
  readonly rebalancer: Rebalancer;
  readonly membership: Membership;
  readonly administration: Administration;
  readonly levels: FeatureLevelManager;
  readonly maintenance: Maintenance;
  readonly memberHealth: MemberHealth;
}

export function createClusterServices(deps: ClusterDeps): ClusterServices {
  const { config } = deps;
  const metaProposals = new MetaProposals(deps);
  const transfers = new LeaderTransfers(deps);
  const memberHealth: MemberHealth = new MemberHealth({
    ...deps,
    deadAfterMs: config.deadAfterMs,
    poll: (nodeId) => leaderDiscovery.poll(nodeId),
    describeSelf: () => readCondition(reportDisk(deps.wal)),
    fetchDead: async () =>
      [...(await deps.fetchReports()).values()].flatMap(({ dead }) => dead ?? []),
  });
  const leaderDiscovery = new LeaderDiscovery({
    ...deps,
    awaitsReplicas: () => memberHealth.isNew(deps.nodeId) && !deps.metadata.record.wasWhole,
    onCondition: (nodeId, condition) => memberHealth.onCondition(nodeId, condition),
  });
  const health = new ClusterHealth({ ...deps, leaderDiscovery, memberHealth });
  const watchdog = new MoveWatchdog({ ...deps, deadAfterMs: config.deadAfterMs });
  const membership = new Membership({ ...deps, memberHealth, metaProposals });
  return {
    metaProposals,
    transfers,
    leaderDiscovery,
    health,
    watchdog,
    membership,
    handover: new LeaderHandover({ ...deps, leaderDiscovery }),
    reconciler: new ReplicaReconciler({ ...deps, metaProposals }),
    rebalancer: new Rebalancer({ ...deps, health, metaProposals, transfers, watchdog }),
    administration: new Administration({ ...deps, health, membership, metaProposals }),
    levels: new FeatureLevelManager({
      ...deps,
      memberHealth,
      newest: levelKnownBy(config),
      raiseAfterMs: config.raiseLevelAfterMs,
      metaProposals,
    }),
    maintenance: new Maintenance({ ...deps, health }),
    memberHealth,
  };
}
