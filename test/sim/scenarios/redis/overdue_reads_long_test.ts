// Tests Redis reads of keys whose deadline has passed (invariant: reads-await-expiry).

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withRedisCluster } from "./placement.ts";
import { range } from "../../../support/arrays.ts";

Deno.test("a read of an overdue key delays no other client's read while the disks hang", () =>
  withRedisCluster({ nodes: 3, partitions: 1, seed: 1 }, async ({ cluster, dial, locate }) => {
    const { leader, followers: [follower] } = locate("k");
    for (const node of [leader, follower]) {
      const [bystander, ...readers] = await Promise.all(range(4).map(() => dial(node)));
      await bystander.call("SET", "k", "v");
      await bystander.call("SET", "short", "v", "PX", 100);
      for (const node of cluster.nodes) node.slowSyncs(500, 300);
      await sleep(150);
      const reads = [];
      for (const reader of readers) {
        reads.push(reader.call("GET", "short"));
        await sleep(10);
      }
      const startMs = performance.now();
      assertEquals(await bystander.call("GET", "k"), "v");
      const tookMs = performance.now() - startMs;
      assert(tookMs < 50, `the other client waited for ${tookMs} ms`);
      assertEquals(await Promise.all(reads), [null, null, null]);
      await sleep(2000);
    }
  }));
