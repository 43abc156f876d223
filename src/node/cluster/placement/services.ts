// Creates the components that place replicas and leaders, by themselves or for an operator.

import type { NodeId } from "../../../base/ids.ts";
import type { Capacity } from "../../../partition/mod.ts";
import type { Wal } from "../../../wal/mod.ts";
import type { CpuPressure } from "../../admission/cpu_pressure.ts";
import type { MetaProposals } from "../../routing/meta_proposals.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import type { Router } from "../../routing/router.ts";
import type { MemberDisks } from "../../disk/member_disks.ts";
import type { ClusterHealth } from "../health/cluster_health.ts";
import type { LinkCosts } from "../health/link_costs.ts";
import type { MemberPolls } from "../health/member_polls.ts";
import type { Membership } from "../membership/membership.ts";
import { Administration } from "./administration.ts";
import { LeaderHandover } from "./leader_handover.ts";
import { LeaderTransfers } from "./leader_transfers.ts";
import { Maintenance } from "./maintenance.ts";
import { MoveWatchdog, type ProgressReport } from "./move_watchdog.ts";
import { NarrowLinks } from "./narrow_links.ts";
import { Rebalancer } from "./rebalancer.ts";
import { ReplicaReconciler } from "./replica_reconciler.ts";

interface PlacementInputs {
  readonly deadAfterMs: number;
  readonly wal: Wal;
  readonly router: Router;
  readonly metaProposals: MetaProposals;
  readonly membership: Membership;
  readonly health: ClusterHealth;
  readonly memberPolls: MemberPolls;
  readonly memberDisks: MemberDisks;
  readonly linkCosts: LinkCosts;
  readonly cpuPressure: CpuPressure;
  readonly fetchReports: () => Promise<ReadonlyMap<NodeId, ProgressReport>>;
  readonly fetchCapacity: () => Promise<Capacity>;
}

export interface PlacementServices {
  readonly transfers: LeaderTransfers;
  readonly handover: LeaderHandover;
  readonly narrowLinks: NarrowLinks;
  readonly reconciler: ReplicaReconciler;
  readonly watchdog: MoveWatchdog;
  readonly rebalancer: Rebalancer;
  readonly administration: Administration;
  readonly maintenance: Maintenance;
}

export function createPlacementServices(
  core: NodeDeps,
  inputs: PlacementInputs,
): PlacementServices {
  const { cpuPressure, deadAfterMs, fetchCapacity, fetchReports, health, linkCosts } = inputs;
  const { memberDisks, memberPolls, membership, metaProposals, router, wal } = inputs;
  const transfers = new LeaderTransfers(core);
  const watchdog = new MoveWatchdog({ ...core, deadAfterMs, fetchReports });
  const planning = { ...core, health, metaProposals, fetchCapacity };
  return {
    transfers,
    watchdog,
    handover: new LeaderHandover({ ...core, wal, cpuPressure, memberPolls, linkCosts, health }),
    narrowLinks: new NarrowLinks({ ...core, cpuPressure, linkCosts, memberPolls }),
    reconciler: new ReplicaReconciler({ ...core, memberDisks, metaProposals }),
    rebalancer: new Rebalancer({ ...planning, cpuPressure, transfers, watchdog }),
    administration: new Administration({ ...planning, membership, router }),
    maintenance: new Maintenance({ ...core, wal, health }),
  };
}
