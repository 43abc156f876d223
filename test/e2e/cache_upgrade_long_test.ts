// A rolling upgrade and a rollback of a cluster that is evicting its cache, with real processes.

import { assert, assertEquals } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster, type TestNode } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { connect } from "../../src/client/mod.ts";
import { buildRelease, commitNamed } from "../support/earlier_version.ts";
import { compareStates } from "./state_hashes.ts";

const WAIT_MS_MAX = 120_000;
const PARTITIONS = 2;
const PAGE = crypto.getRandomValues(new Uint8Array(65_536));
/** The first release with caches. */
const commit = commitNamed("2b2d2866");

async function callRedis(node: TestNode, name: string, ...args: string[]): Promise<unknown> {
  const redis = new Redis(node.redis.plain, "127.0.0.1");
  return await redis.call(name, ...args).finally(() => redis.disconnect());
}

Deno.test({
  name: "an upgrade and a rollback during eviction keep the rules, durable keys and equal replicas",
  ignore: commit === undefined,
  async fn() {
    const dir = buildRelease(commit!);
    await using cluster = TestCluster.start({
      nodes: 3,
      partitions: PARTITIONS,
      checkout: dir,
      redis: true,
      flags: ["--memory-max", "160M"],
    });
    await cluster.ready(WAIT_MS_MAX);
    const { nodes } = cluster;
    await using kv = await connect(nodes.map(({ http }) => http), { timeoutMs: WAIT_MS_MAX });
    await kv.admin.setCache("page:", "allkeys-lru");
    let [pages, orders] = [0, 0];
    const evictAndCompare = async () => {
      await kv.set(`order:${orders++}`, "paid");
      for (const node of nodes) await callRedis(node, "SET", `order:${orders++}`, "paid");
      const countEvicted = async () => pages - await kv.count({ prefix: "page:" });
      for (const before = await countEvicted(); await countEvicted() === before;) {
        await Promise.all(Array.from({ length: 16 }, () => kv.set(`page:${pages++}`, PAGE)));
      }
      assertEquals(await kv.count({ prefix: "order:" }), orders);
      await compareStates(nodes, PARTITIONS, WAIT_MS_MAX);
    };
    const replace = async (node: TestNode, checkout: string | undefined) => {
      cluster.signal(node, "SIGTERM");
      await node.process!.status;
      node.checkout = checkout;
      cluster.spawn(node);
      await cluster.ready(WAIT_MS_MAX);
    };

    for (const node of nodes.slice(0, 2)) await replace(node, undefined);
    await kv.admin.transfer(1, nodes[0].name);
    await kv.admin.transfer(2, nodes[2].name);
    await evictAndCompare();
    await replace(nodes[0], dir);
    await evictAndCompare();
    for (const node of [nodes[0], nodes[2]]) await replace(node, undefined);
    const policy = ["maxmemory-policy", "volatile-lru"];
    assertEquals(await callRedis(nodes[0], "CONFIG", "SET", ...policy), "OK");
    await until("the level is raised", WAIT_MS_MAX, async () => {
      await kv.admin.raiseLevel().catch(() => {});
      return (await kv.admin.view()).caches![0].redisOnly === true;
    });
    await kv.admin.setCache("page:keep:", "noeviction");
    await evictAndCompare();
    assert(await kv.count({ prefix: "page:" }) > 0);
  },
});
