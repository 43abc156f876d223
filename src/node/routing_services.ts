// Creates the components that take a request to the leader of its partition.

import { CutOffDetector } from "./cluster/health/cut_off.ts";
import { LinkCosts } from "./cluster/health/link_costs.ts";
import { CommandForwarder } from "./routing/command_forwarding.ts";
import { FollowerReads, type FollowerReadsDeps } from "./routing/follower_reads.ts";
import { LeaderIndexProbe } from "./routing/leader_index_probe.ts";
import { MetaProposals } from "./routing/meta_proposals.ts";
import type { NodeDeps } from "./routing/node_deps.ts";
import { Router } from "./routing/router.ts";

export interface RoutingServices {
  readonly linkCosts: LinkCosts;
  readonly cutOff: CutOffDetector;
  readonly router: Router;
  readonly indexProbe: LeaderIndexProbe;
  readonly forwarder: CommandForwarder;
  readonly metaProposals: MetaProposals;
}

export function createRoutingServices(
  deps: NodeDeps & FollowerReadsDeps,
  stopping: AbortSignal,
): RoutingServices {
  const linkCosts = new LinkCosts(deps);
  const cutOff = new CutOffDetector({ ...deps, linkCosts });
  const followerReads = new FollowerReads(deps);
  const router = new Router({ ...deps, cutOff, followerReads, stopping });
  const indexProbe = new LeaderIndexProbe({ ...deps, router });
  const forwarder = new CommandForwarder(router);
  const metaProposals = new MetaProposals({ ...deps, stopping });
  return { linkCosts, cutOff, router, indexProbe, forwarder, metaProposals };
}
