// Random partial failures with a progress check. A seed draws a cluster with zones, breaks links and
// stalls disks. The expectations follow from the injected faults alone, never from the nodes' views:
//
// 1. After 10 s, a node serves every group of whose working voters it reaches a majority, directly
//    or through one peer.
// 2. After nodes stop that the safe-to-stop check allows, every group is writable.
// 3. The margins of the status view agree with that check.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { findUnserved, nodeOf, writeFor } from "./requests.ts";

const RECOVERY_MS = 10_000;
const FOREVER_MS = 3_600_000;

/** The injected faults. */
class Faults {
  readonly #cluster: IdleCluster;
  readonly #cut = new Set<string>();
  readonly stalled = new Set<SimNode>();
  readonly text: string[] = [];

  constructor(cluster: IdleCluster) {
    this.#cluster = cluster;
  }

  cut(a: SimNode, b: SimNode, how: "silent" | "refusing" | "one-way" | "dial"): void {
    const { network } = this.#cluster;
    if (how === "silent") network.partition([a.name], [b.name]);
    else if (how === "one-way") network.dropPackets(a.name, b.name);
    else if (how === "dial") network.blackhole(a.name, b.name);
    else for (const [from, to] of [[a, b], [b, a]]) network.refuse(from.name, to.name);
    this.#cut.add(`${a.name} ${b.name}`).add(`${b.name} ${a.name}`);
    this.text.push(`${a.name}-${b.name} ${how}`);
  }

  stall(node: SimNode): void {
    node.slowSyncs(FOREVER_MS, FOREVER_MS);
    this.stalled.add(node);
    this.text.push(`${node.name} stalled`);
  }

  reaches(a: SimNode, b: SimNode): boolean {
    const isDirect = (from: SimNode, to: SimNode) => !this.#cut.has(`${from.name} ${to.name}`);
    return this.#cluster.nodes.some((via) => via.process && isDirect(a, via) && isDirect(via, b));
  }

  /**
   * Returns the nodes that must serve a group. There are none in the rare graphs in which no voter is
   * within two hops of them all.
   */
  obligedFor(partition: number): SimNode[] {
    const { nodes } = this.#cluster;
    const { replicas } = nodeOf(nodes[0]).topology.map.partitions[partition];
    const working = nodes.filter((node) =>
      !this.stalled.has(node) && replicas.some(({ nodeId }) => nodeId === nodeOf(node).nodeId)
    );
    const obliged = nodes.filter((node) =>
      2 * working.filter((voter) => this.reaches(node, voter)).length > replicas.length
    );
    const canLead = (voter: SimNode) =>
      obliged.includes(voter) && obliged.every((node) => this.reaches(node, voter));
    return working.some(canLead) ? obliged : [];
  }
}

function inject(cluster: IdleCluster, random: SeededRandom): Faults {
  const faults = new Faults(cluster);
  const cutChance = random.pick([0.15, 0.3, 0.5]);
  for (const [i, a] of cluster.nodes.entries()) {
    for (const b of cluster.nodes.slice(0, i)) {
      const how = random.pick(["silent", "refusing", "one-way", "dial"] as const);
      if (random.chance(cutChance)) faults.cut(a, b, how);
    }
  }
  if (random.chance(0.4)) faults.stall(random.pick(cluster.nodes));
  return faults;
}

async function mayStop(cluster: IdleCluster, asked: SimNode, query: string): Promise<boolean> {
  const { status } = await cluster.fetch(asked, `/health/stoppable?${query}`);
  assert(status === 200 || status === 503, `${status}`);
  return status === 200;
}

/** Returns the sets of one or two nodes, and the zones, that `asked` allows to stop. */
async function listAllowed(cluster: IdleCluster, asked: SimNode): Promise<SimNode[][]> {
  const { nodes } = cluster;
  // The first request may start the sync that reveals a stall, and with it a change of leaders.
  await cluster.fetch(asked, "/cluster/status");
  await cluster.run(5000);
  const { tolerates } = await (await cluster.fetch(asked, "/cluster/status")).json();
  const zones = [...Map.groupBy(nodes, ({ config }) => config.zone)];
  const ofNodes = (set: SimNode[]) => [`nodes=${set.map(({ name }) => name)}`, set] as const;
  const kinds = [
    [tolerates.node.failures >= 1, nodes.map((node) => ofNodes([node]))],
    [
      tolerates.node.failures >= 2,
      nodes.flatMap((a, i) => nodes.slice(0, i).map((b) => ofNodes([a, b]))),
    ],
    [tolerates.zone.failures >= 1, zones.map(([zone, set]) => [`zone=${zone}`, set] as const)],
  ] as const;
  const allowed: SimNode[][] = [];
  for (const [isTolerated, sets] of kinds) {
    const before = allowed.length;
    for (const [query, set] of sets) if (await mayStop(cluster, asked, query)) allowed.push(set);
    assertEquals(allowed.length - before === sets.length, isTolerated, JSON.stringify(tolerates));
  }
  return allowed;
}

export function runScenario(seed: number): Promise<void> {
  const random = new SeededRandom(seed).stream("partial failures");
  const nodes = random.pick([3, 4, 5, 5, 6]);
  const partitions = random.pick([2, 4]);
  const zones = Array.from({ length: nodes }, () => `z${random.int(4)}`);
  return withIdleCluster({ nodes, partitions, seed, zones }, async (cluster) => {
    await cluster.waitForMoves(30_000);
    const faults = inject(cluster, random);
    const context = `seed ${seed}, zones ${zones}: ${faults.text.join(", ")}`;
    const groups = [...Array(partitions + 1).keys()];
    await writeFor(cluster, RECOVERY_MS);
    for (const node of cluster.nodes) {
      const due = groups.filter((partition) => faults.obligedFor(partition).includes(node));
      assertEquals(await findUnserved(cluster, node, due), [], context);
    }
    const allowed = await listAllowed(cluster, random.pick(cluster.nodes));
    if (allowed.length === 0) return;
    // The best-connected nodes are the most dangerous to stop.
    const risk = (set: SimNode[]) =>
      set.reduce((sum, node) => sum + 1 / (1 + nodeOf(node).transport.brokenLinks().length), 0);
    const stopped = random.chance(0.7)
      ? allowed.reduce((a, b) => risk(b) > risk(a) ? b : a)
      : random.pick(allowed);
    for (const node of stopped) node.powerCut(random.chance(0.5));
    await writeFor(cluster, RECOVERY_MS);
    for (const partition of groups) {
      let isWritable = false;
      for (const node of cluster.nodes.filter(({ process }) => process !== undefined)) {
        isWritable ||= (await findUnserved(cluster, node, [partition])).length === 0;
      }
      assert(
        isWritable,
        `${context}: partition ${partition} without ${stopped.map((n) => n.name)}`,
      );
    }
  });
}
