// Tests that a node keeps its leaderships through stalls that are shorter than an election timeout.

import { assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

Deno.test("a leader that runs only briefly between stalls is not replaced", async () => {
  await withSdkCluster({ nodes: 3, partitions: 12 }, async ({ cluster, connect, fetch }) => {
    const countElections = async () => {
      let count = 0;
      for (const { name } of cluster.nodes) {
        const page = await (await fetch(`http://${name}:80/metrics`)).text();
        const read = (kind) => +new RegExp(`^pontoon_${kind}_won_total.* (.*)`, "m").exec(page)[1];
        count += read("elections") - read("transfers");
      }
      return count;
    };
    const kv = await connect();
    const wakeGroups = () => Promise.all(Array.from({ length: 60 }, (_, i) => kv.set(`k${i}`, i)));
    await wakeGroups();
    const before = await countElections();
    for (const { process: { incarnation } } of cluster.nodes) {
      await wakeGroups();
      for (let stall = 0; stall < 4; stall++) {
        incarnation.pause();
        await sleep(330);
        incarnation.resume();
        await sleep(5);
      }
      await sleep(6000);
    }
    assertEquals(await countElections(), before);
  });
});
