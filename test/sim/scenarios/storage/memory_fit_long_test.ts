// Tests that a node stays within its memory limit while it replays its log, and when it joins.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { hostedOn, TieredPartition } from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

Deno.test("a tiered node applies its memory limit while it replays its log", async () => {
  await withIdleCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    const restart = async (config) => {
      node.crash();
      node.reconfigure({ snapshotLogBytes: 64 * MiB, ...config });
      await partition.catchUp(node);
    };
    const partition = new TieredPartition(cluster);
    await restart({});
    for (let from = 0; from < 12_000; from += 500) await partition.fill(range(from, from + 500));
    let peakBytes = 0;
    cluster.afterEvent = () => {
      const tiering = node.process?.running?.node.hosting.tiering;
      peakBytes = Math.max(peakBytes, tiering?.budget.usedBytes ?? 0);
    };
    // The budget alone would keep everything in memory.
    await restart({ memoryMaxBytes: 4 * MiB, tiering: { budgetBytes: 64 * MiB } });
    assert(peakBytes > 0 && peakBytes < 8 * MiB, `the data reached ${peakBytes / KiB} KiB`);
    await partition.assertWhole();
  });
});

/** Runs `body` on `nodes` nodes with 6 MiB of data, after a node with 4 MiB of memory has joined. */
function withSmallNode(nodes: number, body) {
  const options = { nodes, partitions: 1, memoryMaxBytesOf: { small: 4 * MiB } };
  return withIdleCluster(options, async (cluster) => {
    const partition = new TieredPartition(cluster);
    for (let from = 0; from < 6000; from += 500) await partition.fill(range(from, from + 500));
    const small = cluster.join("small");
    await cluster.run(4000);
    await body(partition, small);
  });
}

Deno.test("a node gets no replica that exceeds its memory, until it has tiering", () =>
  withSmallNode(1, async (partition, small) => {
    const { cluster } = partition;
    assertEquals(hostedOn(small), undefined);
    const plans = cluster.nodes.flatMap((node) => cluster.view(node).plan ?? []);
    assertStringIncludes(plans[0].blocked[0].reason, "small has no memory for a replica of 7 MiB");
    await partition.fill([0]);
    small.crash();
    small.reconfigure({ tiering: { budgetBytes: MiB } });
    await partition.catchUp(small);
    await cluster.waitForMoves(30_000);
    await partition.assertWhole();
  }));

Deno.test("moves and drains need a node with memory, and pick it", () =>
  withSmallNode(3, async ({ cluster }, small) => {
    const [first] = cluster.nodes;
    const move = await cluster.post(first, "/cluster/partitions/1/move", {
      from: "n1",
      to: "small",
    });
    assertEquals(move.status, 409);
    assertStringIncludes(move.json.detail, "small has no memory");
    const drain = () => cluster.post(first, "/cluster/members", { action: "drain", node: "n1" });
    assertStringIncludes((await drain()).json.detail, "small has no memory");
    const large = cluster.join("large");
    await cluster.run(2000);
    assertEquals((await drain()).status, 200);
    await cluster.until("a replica", 20_000, () => hostedOn(large)?.machine.store.size === 6000);
    assertEquals(hostedOn(small), undefined);
  }));
