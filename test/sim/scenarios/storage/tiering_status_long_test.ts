// Tests that the metrics, `GET /cluster` and the status report describe a node's tiered storage.

import { assert, assertEquals } from "@std/assert";
// prom-client reads the clock when it is loaded, which a running simulation forbids.
import "../../../../src/http/metrics.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { keyAt, TieredPartition } from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

const BUDGET_BYTES = 16 * 1024;
const KEYS = 100;

function viewOf(node) {
  return node.api.cluster().tiering;
}

Deno.test("metrics and the status count hot data, cold data and cold reads", async () => {
  const options = { nodes: 1, partitions: 1, budgetBytesOf: { n0: BUDGET_BYTES } };
  await withIdleCluster(options, async (cluster) => {
    const [node] = cluster.nodes;
    const partition = new TieredPartition(cluster);
    await partition.fill(range(0, KEYS));
    assertEquals((await cluster.fetch(node, `/key/${keyAt(7)}`)).status, 200);
    const response = await cluster.fetch(node, "/metrics");
    const text = await partition.on(node, () => response.text());
    assertEquals(response.status, 200, text);
    const metric = (name) =>
      Number(new RegExp(`^pontoon_${name}\\{.*\\} (.+)$`, "m").exec(text)[1]);
    const counts = ["tiering_on", "cold_keys", "cold_reads_total", "cold_blocking_reads_total"];
    assertEquals(counts.map(metric), [1, KEYS, 1, 0]);
    assertEquals(metric("cold_read_duration_seconds_count"), 1);
    assert(metric("cold_bytes") > KEYS * 1024 && metric("cold_bytes") < KEYS * 1100);
    assert(metric("cold_index_bytes") > KEYS * 8 && metric("cold_index_bytes") < KEYS * 40);
    assertEquals(metric("value_written_bytes_total"), metric("value_file_bytes"));
    const { state, budgetBytes, hotBytes, coldBytes, coldReads } = viewOf(node);
    assertEquals(
      [state, budgetBytes, hotBytes, coldBytes, coldReads],
      ["on", BUDGET_BYTES, metric("hot_bytes"), metric("cold_bytes"), 1],
    );
  });
});

Deno.test("the status omits tiering that is off", async () => {
  const options = { nodes: 2, partitions: 1, budgetBytesOf: { n0: BUDGET_BYTES } };
  await withIdleCluster(options, async (cluster) => {
    await cluster.run(200);
    assertEquals(cluster.nodes.map((node) => viewOf(node)?.state), ["on", undefined]);
  });
});
