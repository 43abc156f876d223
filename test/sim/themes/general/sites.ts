// Distant sites in the theme `general`: a read replica at the edge, or voters in several regions.
// Sites other than home reach each other through home.

import { listCoreMembers } from "../../../../src/partition/mod.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import { type Geography, HOME } from "../../world/geography.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";

export interface Sites {
  /** The site of each machine. */
  readonly machines: readonly string[];
  readonly clients: string;
  /** The round-trip time from home to each other site. */
  readonly roundTripsMs: Readonly<Record<string, number>>;
}

/** Probabilities that a seed has sites, with a read replica and without one. */
const EDGE_CHANCE = 0.6;
const REGIONS_CHANCE = 0.1;

/** Draws the sites of some seeds. The read replicas come last among the machines. */
export function drawSites(
  random: SeededRandom,
  voters: number,
  readReplicas: number,
): Sites | undefined {
  if (!random.chance(readReplicas > 0 ? EDGE_CHANCE : REGIONS_CHANCE)) return undefined;
  const regions = readReplicas > 0 && random.chance(0.7) ? [HOME] : [HOME, "near", "far"];
  const machines = [
    ...Array.from({ length: voters }, () => random.pick(regions)),
    ...Array.from({ length: readReplicas }, () => "edge"),
  ];
  const roundTripsMs = { near: 12, far: random.pick([40, 70]), edge: random.pick([80, 150]) };
  return { machines, clients: random.pick([HOME, machines.at(-1)!]), roundTripsMs };
}

export function placeHosts(
  geography: Geography,
  { machines, clients, roundTripsMs }: Sites,
  nodes: readonly SimNode[],
  clientHost: string,
): void {
  nodes.forEach(({ name }, i) => geography.place(name, machines[i]));
  geography.place(clientHost, clients);
  for (const [site, tripMs] of Object.entries(roundTripsMs)) {
    geography.setRoundTrip(HOME, site, tripMs);
  }
}

/** Returns whether a leader's round trip to its majority is far above that of another voter. */
export function hasDistantLeader(geography: Geography, nodes: readonly SimNode[]): boolean {
  return nodes.some((node) =>
    replicasOf([node]).some(({ kind, replica }) => {
      if (kind !== "data" || !replica.isLeader) return false;
      const voters = listCoreMembers(node.process!.running!.node.topology.map);
      const measureMs = (from: string) =>
        voters.map(({ name }) => 2 * geography.measureDelayMs(from, name))
          .sort((a, b) => a - b)[voters.length >> 1];
      // The slack covers the network's own delays, which the nodes measure too.
      return voters.some(({ name }) => measureMs(node.name) > 2 * measureMs(name) + 20);
    })
  );
}
