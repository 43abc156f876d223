// The roster of a local cluster: its nodes, their roles and their sites. The flags of a later run
// add to it. This file performs no I/O.

import { READ_REPLICAS_MAX } from "../../src/base/limits.ts";
import type { Site } from "../support/sites.ts";
import {
  ClusterError,
  type ClusterOptions,
  NODES_MAX,
  type NodeSpec,
  nodeSpec,
} from "./options.ts";

/** The nodes that belong to a cluster directory. */
export interface Roster {
  readonly numbers: readonly number[];
  readonly highest: number;
  /** Number of initial nodes. */
  readonly first: number;
  /** Numbers that were assigned to read replicas, including removed ones. */
  readonly readReplicas?: readonly number[];
  /** The site of each read replica that has one, by node number. */
  readonly sites?: Readonly<Record<number, Site>>;
}

export function countVoters({ numbers, readReplicas = [] }: Roster): number {
  return numbers.filter((number) => !readReplicas.includes(number)).length;
}

export function listSites({ sites = {} }: Roster): Site[] {
  return Object.values(sites);
}

/** Counts the read replicas of `--read-replicas`, which are at no site. */
export function countLocalReadReplicas(roster: Roster): number {
  return roster.numbers.length - countVoters(roster) - listSites(roster).length;
}

/** Returns the roster with `count` further nodes. */
export function withNodes(roster: Roster, count: number, role?: "read-replica"): Roster {
  if (count <= 0) return roster;
  const { numbers, highest, readReplicas = [] } = roster;
  const more = Array.from({ length: count }, (_, index) => highest + index + 1);
  return {
    ...roster,
    numbers: [...numbers, ...more],
    highest: highest + count,
    ...role && { readReplicas: [...readReplicas, ...more] },
  };
}

/** Returns the roster without a node, and without its site. */
export function withoutNode(roster: Roster, number: number): Roster {
  const { [number]: site, ...sites } = roster.sites ?? {};
  const numbers = roster.numbers.filter((other) => other !== number);
  return { ...roster, numbers, ...site && { sites } };
}

/** Updates the parameters of a known site, or adds a read replica at a new site. */
function withSite(roster: Roster, site: Site): Roster {
  const known = roster.numbers.find((number) => roster.sites?.[number]?.name === site.name);
  const next = known === undefined ? withNodes(roster, 1, "read-replica") : roster;
  return { ...next, sites: { ...roster.sites, [known ?? next.highest]: site } };
}

function assertSitesFit(roster: Roster, { sites, clientSite, nodeOptions }: ClusterOptions): void {
  const names = listSites(roster).map(({ name }) => name);
  if (clientSite !== undefined && !names.includes(clientSite)) {
    throw new ClusterError(
      `Cannot use --client-site ${JSON.stringify(clientSite)}: ` +
        (names.length === 0 ? "the cluster has no --site" : `the sites are ${names.join(", ")}`),
    );
  }
  if (names.length > 0 && nodeOptions.includes("--dial-override")) {
    throw new ClusterError("Cannot use --dial-override in a cluster with sites, which sets it");
  }
  const { length } = roster.numbers;
  if (sites && (length > NODES_MAX || length - countVoters(roster) > READ_REPLICAS_MAX)) {
    throw new ClusterError(
      `Cannot use these sites: each adds a read replica, and a local cluster has at most ` +
        `${READ_REPLICAS_MAX} read replicas and ${NODES_MAX} nodes`,
    );
  }
}

/**
 * Returns the roster to start: the nodes of an existing cluster, plus any nodes that the flags add.
 *
 * @throws ClusterError if the flags for sites do not fit it.
 */
export function planRoster(present: Roster | undefined, options: ClusterOptions): Roster {
  const { nodes, givenShape, readReplicas = 0, sites = [] } = options;
  let roster = present ?? withNodes({ numbers: [], highest: 0, first: nodes.length }, nodes.length);
  if (givenShape.has("nodes")) roster = withNodes(roster, nodes.length - countVoters(roster));
  roster = withNodes(roster, readReplicas - countLocalReadReplicas(roster), "read-replica");
  roster = sites.reduce(withSite, roster);
  assertSitesFit(roster, options);
  return roster;
}

/** Returns the addresses, the role and the site of each node. */
export function listNodes(roster: Roster, options: ClusterOptions): NodeSpec[] {
  return roster.numbers.map((number) => {
    const site = roster.sites?.[number];
    return {
      ...nodeSpec(number, options),
      ...number > roster.first && { joins: true },
      ...roster.readReplicas?.includes(number) && { role: "read-replica" },
      ...site && { site },
    };
  });
}
