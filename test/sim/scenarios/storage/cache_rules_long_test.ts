// Tests which keys a cache rule covers, and when a change of a rule takes effect.

import { assert, assertEquals } from "@std/assert";
import { BYTES_TYPE, TEXT_TYPE } from "../../../../src/base/content_type.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { OPTIONS, put, withServices } from "../../drivers/service_calls.ts";

const LIMIT_BYTES = 2 * 1024 * 1024;
const value = crypto.getRandomValues(new Uint8Array(32 * 1024));
/** Number of values that fill the limit. */
const FULL = LIMIT_BYTES / value.length;
const names = (stem, count) => Array.from({ length: count }, (_, i) => `${stem}${i}`);

const CHANGES = [["removal", "cart/", undefined], ["exception", "cart/a", "noeviction"]];
for (const [name, prefix, policy] of CHANGES) {
  Deno.test(`a rule's ${name} is not acknowledged while a leader may evict by the old rule`, () =>
    withServices({ nodes: 5, partitions: 1, memoryMaxBytes: LIMIT_BYTES }, async (rig) => {
      const { apis, cluster, sleep } = rig;
      for (const one of ["cart/", "page/"]) {
        assert((await apis[0].administration.setCache(one, "allkeys-lru", 1000)).ok);
      }
      const holders = cluster.nodes.filter((_, i) => apis[i].applied(1)).slice(0, 2);
      const others = cluster.nodes.filter((node) => !holders.includes(node));
      const sides = [holders, others].map((side) => side.map((node) => node.name));
      const [stale, current] = [holders, others].map((side) => side[0].api);
      await sleep(1000);
      cluster.network.partition(...sides);
      await sleep(5000);
      const change = () => current.administration.setCache(prefix, policy, 2000);
      for (const _ of ["first", "repeated"]) assertEquals((await change()).outcome, "unknown");

      cluster.network.healAll();
      await sleep(5000);
      assert((await change()).ok);
      assert((await stale.write(put("cart/a"), undefined, OPTIONS)).ok);
      for (const key of names("page/", 2 * FULL)) {
        assert((await stale.write(put(key, "", { value }), undefined, OPTIONS)).ok);
      }
      assert((await stale.read("cart/a", OPTIONS)).record);
    }));
}

Deno.test("a leader whose map never learns of an acknowledged removal evicts nothing", () =>
  withServices({ partitions: 1, memoryMaxBytes: LIMIT_BYTES }, async (rig) => {
    const { apis, cluster, leaderOf, sleep } = rig;
    await apis[0].administration.setCache("c/", "allkeys-lru", 1000);
    await sleep(200);
    for (const { process } of cluster.nodes) process.running.node.topology.offer = () => {};
    assert((await apis[0].administration.setCache("c/", undefined, 1000)).ok);
    for (const key of names("c/", 0.9 * FULL)) {
      await apis[0].write(put(key, "", { value }), undefined, { ...OPTIONS, timeoutMs: 200 });
    }
    await sleep(2000);
    assertEquals(apis[leaderOf(1)].stats().partitions.at(-1).evictedKeys, 0);
  }));

Deno.test("CONFIG SET in database 0 evicts what Redis clients wrote, and nothing else", () => {
  const options = { nodes: 1, partitions: 1, memoryMaxBytes: LIMIT_BYTES, redis: true };
  return withSdkCluster(options, async ({ cluster, connect, fetch }) => {
    await using kv = await connect();
    const redis = await cluster.dialRedis(cluster.nodes[0]);
    const durable = { text: "v", bytes: Uint8Array.of(255), json: { paid: true }, count: "1" };
    for (const [key, one] of Object.entries(durable)) await kv.set(`sdk/${key}`, one);
    await redis.call("SET", "sdk/replaced", "v");
    await kv.set("sdk/replaced", (await kv.get("sdk/replaced")).value);
    await redis.call("SET", "sdk/incremented", "1");
    await kv.increment("sdk/incremented");
    const events = kv.watch({ prefix: "r/set" })[Symbol.asyncIterator]();
    const firstEvent = events.next();
    await sleep(200);
    for (
      const command of [
        "SET r/set v,MSET r/mset v,INCR r/incr,INCRBYFLOAT r/float 1.5,APPEND r/append v",
        "SETBIT r/bits 9 1,PFADD r/hll a,PFCOUNT r/hll,INCR r/incr,HSET r/hash f v,COPY r/set r/copy,EXPIRE r/copy 600",
        "INCR sdk/count,EXPIRE sdk/text 600,CONFIG SET maxmemory-policy allkeys-lru",
      ].join().split(",")
    ) await redis.call(...command.split(" "));

    const raw = await fetch("http://n0:80/key/r%2Fbits?raw");
    assertEquals(
      [raw.headers.get("content-type"), await raw.bytes()],
      [BYTES_TYPE, Uint8Array.of(0, 64)],
    );
    assertEquals((await kv.get("r/set")).contentType, TEXT_TYPE);
    assertEquals((await firstEvent).value.contentType, TEXT_TYPE);
    await events.return();
    assertEquals(await kv.count({ prefix: "r/" }), 9);

    for (const key of names("page", 3 * FULL)) {
      assertEquals(await redis.call("SET", key, value.toBase64()), "OK");
    }
    assertEquals([await kv.count({ prefix: "r/" }), await kv.count({ prefix: "sdk/" })], [0, 6]);
  });
});

Deno.test("CONFIG SET may narrow the policy of an operator's rule, and never widens it for other clients", () =>
  withSdkCluster({ nodes: 1, partitions: 1, redis: true }, async ({ cluster, connect }) => {
    await using kv = await connect();
    const redis = await cluster.dialRedis(cluster.nodes[0]);
    const configure = async (policy) => {
      assertEquals(await redis.call("CONFIG", "SET", "maxmemory-policy", policy), "OK");
      return (await kv.admin.view()).caches;
    };
    await kv.admin.setCache("", "allkeys-lru");
    assertEquals(await configure("volatile-lru"), [{ prefix: "", policy: "volatile-lru" }]);
    assertEquals(await configure("allkeys-lru"), [
      { prefix: "", policy: "allkeys-lru", redisOnly: true },
    ]);
    assertEquals(await configure("noeviction"), [{ prefix: "", policy: "noeviction" }]);
    for (const redisOnly of [false, true]) {
      await kv.admin.setCache("", "allkeys-lru", { redisOnly });
    }
    assertEquals((await kv.admin.view()).caches[0].redisOnly, true);
  }));
