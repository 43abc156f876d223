// Creates the components that observe the members: gossip, polls, and the verdicts that follow.

import type { Wal } from "../../../wal/mod.ts";
import type { CpuPressure } from "../../admission/cpu_pressure.ts";
import { MemberDisks } from "../../disk/member_disks.ts";
import { reportDisk } from "../../hosting/peer_disks.ts";
import { LeaderDiscovery } from "../../routing/leader_discovery.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import type { NodeId } from "../../../base/ids.ts";
import type { NodeMetadataStore } from "../membership/node_metadata.ts";
import { ClusterHealth } from "./cluster_health.ts";
import type { LinkCosts } from "./link_costs.ts";
import type { Liveness } from "./liveness.ts";
import { MemberHealth } from "./member_health.ts";
import { MemberPolls, readCondition } from "./member_polls.ts";
import type { PeerShortages } from "./peer_shortages.ts";

interface HealthInputs {
  readonly deadAfterMs: number;
  readonly metadata: NodeMetadataStore;
  readonly wal: Wal;
  readonly liveness: Liveness;
  readonly linkCosts: LinkCosts;
  readonly cpuPressure: CpuPressure;
  readonly peerShortages: PeerShortages;
  readonly fetchReports: () => Promise<ReadonlyMap<NodeId, { readonly dead?: readonly NodeId[] }>>;
}

export interface HealthServices {
  readonly memberPolls: MemberPolls;
  readonly memberDisks: MemberDisks;
  readonly memberHealth: MemberHealth;
  readonly health: ClusterHealth;
}

export function createHealthServices(core: NodeDeps, inputs: HealthInputs): HealthServices {
  const { cpuPressure, deadAfterMs, linkCosts, liveness, peerShortages, metadata, wal } = inputs;
  const memberHealth: MemberHealth = new MemberHealth({
    ...core,
    deadAfterMs,
    metadata,
    liveness,
    poll: (nodeId) => memberPolls.poll(nodeId),
    describeSelf: () => readCondition(reportDisk(wal)),
    fetchDead: async () =>
      [...(await inputs.fetchReports()).values()].flatMap(({ dead }) => dead ?? []),
  });
  const memberPolls: MemberPolls = new MemberPolls({
    ...core,
    wal,
    cpuPressure,
    linkCosts,
    leaderDiscovery: new LeaderDiscovery(core),
    awaitsReplicas: () => memberHealth.isNew(core.nodeId) && !metadata.record.wasWhole,
    sharesShortage: () => memberDisks.sharesShortage,
    onCondition: (nodeId, condition) => memberHealth.onCondition(nodeId, condition),
  });
  const memberDisks = new MemberDisks({ ...core, wal, liveness, memberPolls, peerShortages });
  const health = new ClusterHealth({
    ...core,
    liveness,
    linkCosts,
    memberHealth,
    memberPolls,
    peerShortages,
  });
  return { memberPolls, memberDisks, memberHealth, health };
}
