// Tests that a node stays within its memory limit while it replays its log.

import { assert } from "@std/assert";
import { KiB, MiB } from "../../src/base/limits/units.ts";
import { withIdleCluster } from "./idle_cluster.ts";
import { range, TieredPartition } from "./tiered_partition.ts";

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
    cluster.scheduler.afterEvent = () => {
      const tiering = node.life?.running?.node.hosting.tiering;
      peakBytes = Math.max(peakBytes, tiering?.budget.usedBytes ?? 0);
    };
    // The budget alone would keep everything in memory.
    await restart({ memoryMaxBytes: 4 * MiB, tiering: { budgetBytes: 64 * MiB } });
    assert(peakBytes > 0 && peakBytes < 8 * MiB, `the data reached ${peakBytes / KiB} KiB`);
    await partition.assertWhole();
  });
});
