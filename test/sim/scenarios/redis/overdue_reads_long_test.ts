// Tests reads of keys whose deadline has passed (invariant: reads-await-expiry).

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { settle, withRedisCluster } from "./placement.ts";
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

for (const [nodes, partitions] of [[3, 1], [1, 4]]) {
  Deno.test(`only a read that would return an overdue key fails (${partitions} partitions)`, () =>
    withRedisCluster(
      { nodes, partitions, seed: 1 },
      async ({ cluster, connect, fetch, dial, locate }) => {
        const kv = await connect();
        const lease = await kv.lease("{host}", { ttlMs: 3000 });
        await kv.set("x{host}", "v", { lease });
        const before = range(8).map((i) => `a${i}`);
        for (const key of [...before, "n"]) await kv.set(key, "v");
        await kv.set("m", "v", { ttlMs: 1000 });
        const { leader, followers: [follower = leader] } = locate("m");
        const redis = await dial(follower);
        for (const node of cluster.nodes) node.slowSyncs(40_000, 40_000);
        await sleep(6000);
        for (const node of [leader, follower]) {
          const send = (path, init) => fetch(`http://${node.config.http}${path}`, init);
          const scan = async (query) => {
            const response = await send(`/keys?${query}`);
            const { keys, count } = await response.json();
            return response.ok ? count ?? keys.map(({ key }) => key) : response.status;
          };
          const queries = {
            "limit=8": before,
            "limit=9": 503,
            "prefix=n": ["n"],
            "prefix=x": 503,
            "end=x&reverse&limit=1": ["n"],
            "end=x&reverse&limit=2": 503,
            "prefix=a&countOnly": 8,
            "end=n&countOnly": 503,
          };
          assertEquals(await Promise.all(Object.keys(queries).map(scan)), Object.values(queries));
          const operations = ["m", "x{host}", ...before].map((key) => ({ op: "get", key }));
          const headers = { "content-type": "application/json" };
          const body = JSON.stringify({ operations });
          const { results } = await (await send("/batch", { method: "POST", headers, body }))
            .json();
          assertEquals(results.map(({ status }) => status), [503, 503, ...before.map(() => 200)]);
        }
        const replies = [...before, "m", ...before].map((key) => settle(redis.call("GET", key)));
        const found = before.map(() => "v");
        assertEquals(await Promise.all(replies), [...found, "TRYAGAIN", ...found]);
      },
    ));
}
