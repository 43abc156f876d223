// Records the fixture for `checkpoint_test.ts`: the data directory of a tiered node, with a snapshot
// file of format version 2, its value files, and later entries that read cold values.
//
//   deno run -A test/formats/record_checkpoint.ts test/formats/checkpoint_v23.zst

import { withIdleCluster } from "../sim/idle_cluster.ts";
import { TieredPartition } from "../sim/drivers/tiered_partition.ts";
import { packFiles } from "./archive.ts";
import { range } from "../support/arrays.ts";

await withIdleCluster({ nodes: 1, partitions: 1, budgetBytesOf: { n0: 1 } }, async (cluster) => {
  const partition = new TieredPartition(cluster);
  const [node] = cluster.nodes;
  await partition.fill(range(0, 100));
  await partition.write([partition.newPut(100)]);
  await partition.checkpoint(node);
  await partition.write([partition.touch(7), partition.newPut(101)]);
  await cluster.run(200);
  node.crash();
  Deno.writeFileSync(Deno.args[0], packFiles(node.files()));
});
