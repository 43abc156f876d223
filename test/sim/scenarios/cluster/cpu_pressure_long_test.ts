// Patience and slow nodes in a simulated cluster. The tests take CPU time from a node directly,
// which is much cheaper than a load.

import { assert, assertEquals } from "@std/assert";
import { range } from "../../../support/arrays.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const findReplicas = (cluster) => cluster.replicas().filter(({ partition }) => partition === 1);
const findTerm = (cluster) =>
  Math.max(...findReplicas(cluster).map(({ replica }) => replica.core.status().term));
const listLed = (cluster, node) =>
  cluster.replicas([node]).filter(({ replica }) => replica.isLeader);

/** Leaves the nodes that `select` returns almost no CPU time for `durationMs`. */
async function starve(select, durationMs, stepMs = 120) {
  for (let ms = 0; ms < durationMs; ms += stepMs, await sleep(stepMs + 1)) {
    for (const node of select()) node?.process.incarnation.charge(stepMs);
  }
}

/** Pauses the nodes, and returns whether any node was disconnected or suspected meanwhile. */
async function pause(cluster, paused, durationMs) {
  for (const node of paused) node.process.incarnation.charge(durationMs);
  const nodes = cluster.nodes.map(({ process }) => process.running.node);
  let isAlarmed = false;
  for (let ms = 0; ms < durationMs + 500; ms += 10, await sleep(10)) {
    isAlarmed ||= nodes.some((one) =>
      nodes.some((other) => other !== one && !one.transport.isConnected(other.nodeId))
    );
  }
  return isAlarmed;
}

Deno.test("overloaded nodes may pause for over a second without losing a link or a leadership", () =>
  withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster, connect }) => {
    const kv = await connect();
    const [leader, term] = [cluster.findLeader(1), findTerm(cluster)];
    for (const paused of [[leader], cluster.nodes.filter((node) => node !== leader)]) {
      await starve(() => cluster.nodes, 2000);
      // Writes keep the group awake.
      const writes = Array.from({ length: 5 }, (_, i) => sleep(50 * i).then(() => kv.set("k", i)));
      await sleep(100);
      assertEquals(await pause(cluster, paused, 1200), false);
      await Promise.all(writes);
      assertEquals(findTerm(cluster), term);
    }
  }));

Deno.test("two short stalls of a leader do not add up to an election timeout", () =>
  // A follower keeps its random timeout for a whole term, so it takes many to include a short one.
  withSdkCluster({ nodes: 3, partitions: 8 }, async ({ cluster, connect }) => {
    const kv = await connect();
    const { incarnation } = cluster.findLeader(1).process;
    const keys = range(8).map((i) => cluster.findKey(i + 1));
    const listTerms = () => cluster.replicas().map(({ replica }) => replica.term);
    const terms = listTerms();
    for (let phaseMs = 0; phaseMs < 100; phaseMs += 10) {
      await sleep(7000);
      await Promise.all(keys.map((key) => kv.set(key, phaseMs)));
      await sleep(phaseMs);
      incarnation.charge(380);
      await sleep(385);
      incarnation.charge(380);
      await sleep(375);
      // A single follower that times out cannot win, but its node no longer knows the leader.
      assertEquals(cluster.replicas().filter(({ replica }) => replica.leader === 0).length, 0);
    }
    await sleep(1000);
    assertEquals(listTerms(), terms);
  }));

Deno.test("a leader that is behind proposes nothing, and hands over although its ticks are prompt", () =>
  withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster, fetch }) => {
    const leader = cluster.findLeader(1);
    const { replica } = listLed(cluster, leader).find(({ partition }) => partition === 1);
    Object.defineProperty(replica, "isBehind", { value: true });
    const init = { method: "PUT", body: "v", headers: { "pontoon-timeout-ms": "500" } };
    const response = await fetch(`http://${leader.name}:80/key/k`, init);
    assertEquals((await response.json()).outcome, "none");
    await sleep(5000);
    assertEquals(listLed(cluster, leader).length, 0);
  }));

Deno.test("a node with little CPU time gives up its leaderships, and soon gets some back", () =>
  withSdkCluster({ nodes: 3, partitions: 3, gathersLeaders: false }, async ({ cluster }) => {
    const slow = cluster.findLeader(1);
    await starve(() => [slow], 6000);
    assertEquals(listLed(cluster, slow).length, 0);
    const { slowCpus } = await cluster.nodes[0].api.tolerance();
    assertEquals(slowCpus, [slow.name]);
    await sleep(30_000);
    assert(listLed(cluster, slow).length > 0);
  }));

Deno.test("a hot partition is handed over once, and not passed around", () =>
  withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster }) => {
    const term = findTerm(cluster);
    await starve(() => [cluster.findLeader(1)], 60_000);
    assertEquals(findTerm(cluster), term + 1);
  }));
