// Runs popular Redis libraries, unmodified, against a real three-node cluster.

import { assert, assertEquals } from "@std/assert";
import { createCache } from "cache-manager";
import { RedisStore } from "connect-redis";
import { Redis } from "ioredis";
import { Keyv } from "keyv";
import KeyvRedis from "@keyv/redis";
import { BurstyRateLimiter, RateLimiterRedis } from "rate-limiter-flexible";
import { createClient } from "redis";
import Redlock from "redlock";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { startBalancer } from "../../../scripts/support/reverse_proxy.ts";
import { lacks } from "../../support/needs.ts";

function addressOf({ redis }): string {
  return `127.0.0.1:${redis.plain}`;
}

Deno.test("session, cache, rate limit and lock libraries for Redis work unmodified", async (t) => {
  await using cluster = TestCluster.start({ nodes: 3, partitions: 4, redis: true });
  await cluster.ready();
  await runLibraries(t, cluster.nodes.map(({ redis }) => redis.plain));
});

Deno.test({
  name: "the libraries also work behind a round-robin TCP balancer",
  ignore: lacks("haproxy"),
  async fn(t) {
    await using cluster = TestCluster.start({ nodes: 3, partitions: 4, redis: true });
    await cluster.ready();
    await using balancer = await startBalancer(cluster.nodes.map(addressOf));
    await runLibraries(t, Array(3).fill(balancer.port));
  },
});

async function runLibraries(t: Deno.TestContext, ports: readonly number[]): Promise<void> {
  const client = await createClient({ url: `redis://127.0.0.1:${ports[0]}` }).connect();
  const io = new Redis(ports[1]);

  await t.step("connect-redis", async () => {
    const store = new RedisStore({ client, prefix: "sess:", scanCount: 50 });
    const session = { cookie: { originalMaxAge: 60_000 }, user: "ann" };
    // deno-lint-ignore no-explicit-any -- a session as the library's types want it has more
    for (let i = 0; i < 300; i++) await store.set(`s${i}`, session as any);
    assertEquals((await store.get("s7") as unknown as typeof session).user, "ann");
    assertEquals(await store.length(), 300);
    await store.destroy("s7");
    assertEquals(await store.get("s7") ?? undefined, undefined);
    assert(await io.ttl("sess:s8") > 1000);
    await store.clear();
    assertEquals(await store.length(), 0);
  });

  await t.step("keyv with @keyv/redis", async () => {
    const keyv = new Keyv({
      store: new KeyvRedis(`redis://127.0.0.1:${ports[2]}`),
      namespace: "k",
    });
    await keyv.set("a", { n: 1 }, 60_000);
    assertEquals(await keyv.get("a"), { n: 1 });
    assertEquals(
      [await keyv.has("a"), await keyv.delete("a"), await keyv.has("a")],
      [true, true, false],
    );
    for (let i = 0; i < 200; i++) await keyv.set(`n${i}`, i);
    await keyv.clear();
    assertEquals(await keyv.get("n5"), undefined);
    await keyv.disconnect();
  });

  await t.step("cache-manager", async () => {
    const store = new Keyv({ store: new KeyvRedis(`redis://127.0.0.1:${ports[0]}`) });
    const cache = createCache({ stores: [store], ttl: 60_000 });
    let computed = 0;
    const compute = () => Promise.resolve(++computed);
    assertEquals([await cache.wrap("w", compute), await cache.wrap("w", compute)], [1, 1]);
    await cache.del("w");
    assertEquals(await cache.wrap("w", compute), 2);
    await cache.disconnect();
  });

  await t.step("rate-limiter-flexible", async () => {
    for (const storeClient of [io, client]) {
      const keyPrefix = storeClient === io ? "io" : "redis";
      const useRedisPackage = storeClient === client;
      const options = { storeClient, useRedisPackage, keyPrefix, points: 30, duration: 60 };
      const limiter = new RateLimiterRedis(options);
      const outcomes = await Promise.allSettled(
        Array.from({ length: 50 }, () => limiter.consume("ip")),
      );
      assertEquals(outcomes.filter(({ status }) => status === "fulfilled").length, 30);
      assertEquals((await limiter.get("ip"))?.consumedPoints, 50);
      assert(await io.pttl(`${keyPrefix}:ip`) > 50_000);
    }
    const [slow, burst] = [1, 2].map((points) =>
      new RateLimiterRedis({ storeClient: io, keyPrefix: `b${points}`, points, duration: 60 })
    );
    const bursty = new BurstyRateLimiter(slow, burst);
    const results = [];
    for (let i = 0; i < 4; i++) {
      results.push(await bursty.consume("ip").then(() => "yes", () => "no"));
    }
    assertEquals(results, ["yes", "yes", "yes", "no"]);
  });

  await t.step("redlock", async () => {
    const locks = [io, new Redis(ports[0])].map((one) => new Redlock([one], { retryCount: 0 }));
    const lock = await locks[0].lock("locks:a", 10_000);
    assertEquals(await locks[1].lock("locks:a", 10_000).catch(() => "taken"), "taken");
    await (await lock.extend(20_000)).unlock();
    const next = await locks[1].lock("locks:a", 10_000);
    assertEquals(await lock.unlock().catch(() => "not mine"), "not mine");
    await next.unlock();
    await locks[1].quit();
  });

  await t.step("pub/sub across nodes", async () => {
    const listener = await client.duplicate().connect();
    const heard: string[] = [];
    const { promise, resolve } = Promise.withResolvers<void>();
    const hear = (message: string, channel: string) => {
      heard.push(`${channel}: ${message}`);
      if (message === "end") resolve();
    };
    await listener.subscribe("news", hear);
    await listener.pSubscribe("n?ws", hear);
    for (const message of ["one", "two", "end"]) await io.publish("news", message);
    await promise;
    assertEquals(heard.filter((_, i) => i % 2 === 0), ["news: one", "news: two", "news: end"]);
    listener.destroy();
  });

  await t.step("a pool of connections shares cursors and scripts", async () => {
    const pool = ports.map((port) => new Redis(port));
    const digest = await pool[0].script("LOAD", "return redis.call('SET', KEYS[1], 1)");
    for (let i = 0; i < 60; i++) await pool[i % 3].evalsha(digest, 1, `pool:${i}`);
    const found = [];
    for (let page = 0, cursor = "0"; page === 0 || cursor !== "0"; page++) {
      const [next, keys] = await pool[page % 3].scan(cursor, "MATCH", "pool:*", "COUNT", 5);
      found.push(...keys);
      cursor = next;
    }
    assertEquals(found.length, 60);
    for (const one of pool) one.disconnect();
  });

  client.destroy();
  io.disconnect();
}
