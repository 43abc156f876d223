// Tests that the status routes, the metrics and the dashboard tell the truth about partial failures,
// and that the meta group survives a zone.

import { assertEquals, assertMatch } from "@std/assert";
import { summarizeHealth } from "../../../../src/dashboard/health.ts";
import { composeView } from "../../../../src/http/dashboard/build_view.ts";
// Loaded in advance, because the simulator bans what prom-client uses while it loads.
import "../../../../src/http/metrics.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { changeMap, nodeOf, writeFor } from "./requests.ts";

const get = async (cluster: IdleCluster, node: SimNode, path: string) =>
  await (await cluster.fetch(node, path)).text();

/** Returns the health banner of a dashboard that has been open for `openMs`. */
async function banner(cluster: IdleCluster, node: SimNode, openMs = 1500) {
  const { api } = nodeOf(node);
  const unfollow = api.reportCollector.follow(() => {});
  await cluster.run(openMs);
  const view = composeView({
    cluster: api.cluster(),
    figures: api.stats(),
    reports: api.reportCollector.reports(),
    tolerance: api.reportCollector.recentTolerance()?.view(),
    happenings: [],
    nowMs: 0,
  });
  unfollow();
  return summarizeHealth(view);
}

const metaVoters = (node: SimNode) => nodeOf(node).topology.map.partitions[0].replicas.length;

Deno.test("every view names a broken link, and the relay may not be stopped", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [a, , relay] = cluster.nodes;
    assertEquals((await banner(cluster, relay, 0)).tone, "busy", "unknown is not healthy");
    assertMatch((await banner(cluster, relay)).doing, /can lose 1 node\.$/);
    assertMatch(await get(cluster, a, "/metrics"), /failures_tolerated\{domain="node".*\} 1\n/);
    cluster.network.partition(["n0"], ["n1"]);
    await cluster.run(8000);
    assertMatch(
      JSON.parse(await get(cluster, relay, "/health/stoppable")).reason,
      /would lose its majority.*The link between n0 and n1 is broken/,
    );
    assertEquals((await cluster.fetch(a, "/health/stoppable")).status, 200);
    for (const node of cluster.nodes) {
      const { tone, sentence, doing } = await banner(cluster, node);
      assertEquals([tone, sentence], ["degraded", "The link between n0 and n1 is broken."]);
      assertMatch(doing, /No node can be spared: without n2/);
      assertMatch(
        await get(cluster, node, "/metrics"),
        /failures_tolerated\{domain="node".*\} 0\n[^]*links_broken\{.*\} 1\n/,
      );
    }
  });
});

Deno.test("a stalled disk is named, and no other node may be stopped", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [a, , stalled] = cluster.nodes;
    stalled.slowSyncs(60_000, 60_000);
    await writeFor(cluster, 8000);
    assertMatch(await get(cluster, a, "/health/stoppable"), /Stalled disk on n2/);
    assertEquals((await cluster.fetch(a, "/health/stoppable?nodes=n2")).status, 200);
    assertEquals((await banner(cluster, a)).sentence, "The disk of n2 has stalled.");
  });
});

Deno.test("the map stays writable without a crowded zone, which the dashboard names", async () => {
  await withIdleCluster({ nodes: 5, partitions: 4, zones: [..."bcaaa"] }, async (cluster) => {
    const [survivor] = cluster.nodes;
    assertEquals((await cluster.fetch(survivor, "/health/stoppable?zone=a")).status, 200);
    for (const node of cluster.nodes.slice(2)) node.powerCut(true);
    await cluster.run(4000);
    assertEquals(await changeMap(cluster, survivor), 200);
    const { tone, sentence, more } = await banner(cluster, survivor);
    assertEquals([tone, sentence, more], ["degraded", "Zone a is unreachable.", []]);
    assertEquals((await cluster.fetch(survivor, "/health/stoppable?zone=c")).status, 503);
  });
});

Deno.test("the number of meta voters follows the zones as members join", async () => {
  await withIdleCluster({ nodes: 5, partitions: 2, zones: [..."aaaabcc"] }, async (cluster) => {
    const [first] = cluster.nodes;
    const zonesTolerated = async () =>
      JSON.parse(await get(cluster, first, "/cluster/status")).tolerates.zone.failures;
    assertEquals([metaVoters(first), await zonesTolerated()], [5, 0]);
    assertMatch((await banner(cluster, first)).more[0].what, /not survive the loss of a zone/);
    cluster.join("n5");
    await cluster.run(3000);
    await cluster.waitForMoves(30_000);
    assertEquals([metaVoters(first), await zonesTolerated()], [3, 1]);
    cluster.join("n6");
    await cluster.run(3000);
    await cluster.waitForMoves(30_000);
    assertEquals([metaVoters(first), await zonesTolerated()], [5, 1]);
  });
});

Deno.test("a node that hears the others but can dial none of them is not ready", async () => {
  await withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    for (const other of ["n1", "n2"]) cluster.network.blackhole("n0", other);
    await writeFor(cluster, 5000);
    const [mute, other] = cluster.nodes;
    assertEquals(nodeOf(mute).api.ready().reason, "no leader is reachable");
    assertMatch((await banner(cluster, other)).sentence, /^n0 (is|has been) unreachable/);
  });
});

Deno.test("the safe-to-stop check finds a stalled disk on a node that has nothing to write", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    await cluster.run(15_000);
    cluster.nodes[2].slowSyncs(60_000, 60_000);
    assertMatch(await get(cluster, cluster.nodes[0], "/health/stoppable"), /Stalled disk on n2/);
  });
});
