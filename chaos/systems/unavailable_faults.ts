// Explains why a system cannot suffer a fault, in terms of what the user can change.

import { findPowerObstacle } from "../disks/loop_disks.ts";
import type { Ability, Nemesis, System } from "../types.ts";

const NO_DISK = "its nodes have no data directories of their own";
const ONLY_PONTOON = "it works only on Pontoon";

function explainLack(ability: Ability, { nodes, links }: System): string {
  switch (ability) {
    case "processes":
    case "pauses":
      return "the runner does not control its processes";
    case "links":
      return "it has no links between nodes";
    case "packet-loss":
      return "only network namespaces drop single packets: add --net netns, as root on Linux";
    case "slow-links":
      return "network namespaces cannot delay or reset connections: use --net proxy";
    case "client-links":
      return "the runner does not proxy its clients";
    case "sites":
      return "it has no distant site: add --site to pontoon";
    case "snapshots":
      return "it works on Pontoon, etcd and a module that declares snapshots";
    case "transfers":
      return "it works on Pontoon, etcd and a module that has transferLeadership";
    case "frames":
      return links?.net === "netns"
        ? "only the proxy can duplicate messages: use --net proxy"
        : `${ONLY_PONTOON}, whose messages the proxy can tell apart`;
    case "clocks":
      return "clock faults need Linux with libfaketime (apt-get install faketime), and work " +
        "neither on Go programs nor on modules";
    case "space":
      return "full disks need root on Linux, and work only on Pontoon, etcd, Redis and cmd: programs";
    case "power":
      return findPowerObstacle() ?? NO_DISK;
    case "disks":
      return `${ONLY_PONTOON}, whose syncs the runner intercepts: try power-cut`;
    case "files":
      return nodes.length < 3
        ? "only a minority may be damaged, which needs --nodes 3 or more"
        : NO_DISK;
    case "unknown-files":
      return "Pontoon has faults of its own for this: use power-cut or replace";
    case "overload":
      return "it has no HTTP API: raise --rate instead";
    case "graceful-stop":
      return `${ONLY_PONTOON}, which is known to stop cleanly on SIGTERM: try kill`;
    case "membership":
    case "moves":
      return `${ONLY_PONTOON}, because it needs Pontoon's files or its administration API`;
  }
}

/** Returns the error for a nemesis that `system` does not support. */
export function explainUnavailable({ name, needs }: Nemesis, system: System): Error {
  const lacking = needs.find((need) => !system.abilities.has(need))!;
  return new Error(
    `Cannot run the nemesis ${name} on ${system.name}: ${
      system.hosts?.explainLack(lacking) ?? explainLack(lacking, system)
    }`,
  );
}
