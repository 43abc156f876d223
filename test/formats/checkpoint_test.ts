// Backward compatibility test against the data directory that `record_checkpoint.ts` recorded.

import { assertEquals } from "@std/assert";
import { createHash } from "node:crypto";
import { withCluster } from "../sim/idle_cluster.ts";
import { hostedOn, keyAt, TieredPartition } from "../sim/drivers/tiered_partition.ts";
import { unpackFiles } from "./archive.ts";
import { range } from "../support/arrays.ts";

const ARCHIVE = Deno.readFileSync(new URL("checkpoint_v23.zst", import.meta.url));
const DIGEST = "88d8e00249d8045577f4ac4d06c573d2819d75542cf197edf3da70f905d654b6";

Deno.test("a node without tiering opens a recorded checkpoint with its value files and log", async () => {
  assertEquals(createHash("sha256").update(ARCHIVE).digest("hex"), DIGEST);
  await withCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    node.addFiles(unpackFiles(ARCHIVE));
    const partition = new TieredPartition(cluster);
    for (const number of range(0, 102)) partition.newPut(number);
    await partition.assertWhole();
    const { machine: { store }, snapshots } = hostedOn(node)!;
    assertEquals([snapshots.latest?.kind, store.cold!.size], ["checkpoint", 99]);
    assertEquals(typeof store.get(keyAt(7))!.expiresAtMs, "number");
  });
});
