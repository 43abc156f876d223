// Tests the eviction of cache entries in a cluster that is short of memory.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { latin1FromBytes } from "../../../../src/base/bytes.ts";
import { RECEIPT_TYPE } from "../../../../src/base/content_type.ts";
import { MEMORY_SHORT_SHARE } from "../../../../src/base/limits.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster, withSdkCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { OPTIONS, put, txn, withServices } from "../../drivers/service_calls.ts";

const MiB = 1024 * 1024;
const LIMIT_BYTES = 4 * MiB;
const VALUE_BYTES = 16 * 1024;
/** Number of values that fill the limit. */
const FULL = LIMIT_BYTES / VALUE_BYTES;
const value = crypto.getRandomValues(new Uint8Array(VALUE_BYTES));
const names = (stem, count) => Array.from({ length: count }, (_, i) => `${stem}${i}`);

function withCaches(rules, options, body) {
  return withServices({ memoryMaxBytes: LIMIT_BYTES, ...options }, async (rig) => {
    const { apis, sleep } = rig;
    for (const [prefix, policy] of Object.entries(rules)) {
      assert((await apis[0].administration.setCache(prefix, policy, 1000)).ok);
    }
    await sleep(200);
    const write = (key, more = {}) =>
      apis[0].write(put(key, "", { value, ...more }), undefined, OPTIONS);
    await body({
      ...rig,
      write,
      /** Writes the keys from eight clients, none of which may be rejected. */
      async fill(keys, more = {}, afterEach = () => {}) {
        const left = keys.values();
        await Promise.all(
          names("", 8).map(async () => {
            for (const key of left) {
              const response = await write(key, more);
              assert(response.ok, `${key}: ${response.detail}`);
              await afterEach();
            }
          }),
        );
      },
      /** Counts the keys that exist, without using them. */
      count: (keys) =>
        keys.filter((key) => apis[0].applied(apis[0].partitionOf(key)).metadata(key)).length,
    });
  });
}

Deno.test("a cache takes five times the memory without a rejection, and stays mostly full", () =>
  withCaches({ "c/": "allkeys-lru" }, { partitions: 1 }, async ({ apis, fill, count, sleep }) => {
    const [durable, cached] = [names("d/", FULL / 4), names("c/", 5 * FULL)];
    await fill(durable);
    await fill(cached);
    await sleep(2000);
    assertEquals(count(durable), durable.length);
    const share = (count(cached) + durable.length) / FULL;
    assert(share > 0.6 && share < 0.9, `the data fills ${share} of the limit`);
    assertEquals(count(cached.slice(0, 3 * FULL)), 0);
    assertEquals(count(cached.slice(-FULL / 8)), FULL / 8);
    const hashes = await Promise.all(apis.map((api) => api.stateHashes(undefined, OPTIONS)));
    assertEquals(new Set(hashes.map((found) => JSON.stringify(found.partitions))).size, 1);
  }));

Deno.test("a small cache with several partitions is not crowded out by its watch history", () =>
  withCaches({ "c/": "allkeys-lru" }, {}, async (rig) => {
    const keys = names("c/", 3 * FULL);
    await rig.fill(keys);
    const share = rig.count(keys) / FULL;
    assert(share > 0.6, `the data fills ${share} of the limit`);
  }));

Deno.test("a node at its limit neither rejects nor warns while it holds cache entries", () =>
  withCaches({ "c/": "allkeys-lru" }, {}, async ({ apis, cluster, fill, sleep }) => {
    await fill(names("c/", FULL / 2));
    // Without a quorum, nothing is evicted.
    cluster.nodes.slice(1).forEach((node) => node.crash());
    cluster.nodes[0].residentBytes = LIMIT_BYTES;
    await sleep(10_000);
    const { isFull, fill: share } = apis[0].stats().memory;
    assert(!isFull && share < MEMORY_SHORT_SHARE, `the node reports a fill of ${share}`);
  }));

Deno.test("a node finds its cache entries behind many durable keys of the same prefix", () =>
  withCaches({ "": "volatile-lru" }, { partitions: 1 }, async ({ apis, cluster, fill, sleep }) => {
    await fill(names("account/", 2500), { value: new Uint8Array(1) });
    await fill(names("page/", FULL / 4), { ttlMs: 600_000 });
    cluster.nodes.slice(1).forEach((node) => node.crash());
    cluster.nodes[0].residentBytes = LIMIT_BYTES;
    await sleep(10_000);
    assert(!apis[0].stats().memory.isFull);
  }));

Deno.test("a trickle of cache writes does not hide that durable data is filling a node", () =>
  withCaches({ "c/": "allkeys-lru" }, { partitions: 1 }, async (rig) => {
    const { apis, repeat, sleep, write } = rig;
    let count = 0;
    const tiny = { value: new Uint8Array(1) };
    const trickle = repeat(1, () => write(`c/${count++}`, tiny).then(() => sleep(1000)));
    for (const key of names("durable/", Math.round(0.91 * FULL))) await write(key);
    await sleep(60_000);
    const { fill: share } = apis[0].stats().memory;
    await trickle.stop();
    assert(share > 0.9, `the node reports a fill of ${share}`);
  }));

for (const role of ["leader", "follower"]) {
  Deno.test(`entries that are read on a ${role} outlive newer entries`, () =>
    withCaches({ "c/": "allkeys-lru" }, { partitions: 1 }, async (rig) => {
      const { apis, fill, count, leaderOf, repeat, sleep } = rig;
      const [read, unread] = [names("c/read", 20), names("c/unread", 20)];
      await fill([...read, ...unread]);
      const api = apis[(leaderOf(1) + (role === "leader" ? 0 : 1)) % 3];
      const reading = repeat(20, (i) => api.readStale(read[i], {}, OPTIONS).then(() => sleep(50)));
      await fill(names("c/", 2 * FULL), {}, () => sleep(30));
      await reading.stop();
      assertEquals(count(read), 20);
      assert(count(unread) <= 2, "only a hash collision keeps an unread entry");
    }));
}

Deno.test("a partition of busy entries loses none while another has idle ones", () =>
  withCaches({ "c/": "allkeys-lru" }, { memoryMaxBytes: LIMIT_BYTES / 2 }, async (rig) => {
    const { apis, fill, count, key, repeat, sleep } = rig;
    const inPartition = (partition, stem, n) => names(stem, n).map((s) => key(`${s}/`, partition));
    const busy = inPartition(1, "c/busy", 20);
    await fill(busy, { value: new Uint8Array(100) });
    const reading = repeat(20, (i) => apis[1].read(busy[i], OPTIONS).then(() => sleep(200)));
    await fill(inPartition(2, "c/idle", 2 * FULL), {}, () => sleep(100));
    await reading.stop();
    assertEquals(count(busy), busy.length);
  }));

Deno.test("a full cache does not prevent the repair of a lost node", () => {
  const options = { nodes: 4, partitions: 4, memoryMaxBytes: LIMIT_BYTES / 2, deadAfterMs: 5000 };
  return withCaches({ "c/": "allkeys-lru" }, options, async ({ cluster, fill, sleep }) => {
    await fill(names("c/", FULL));
    cluster.nodes[3].crash();
    while (cluster.replicaCounts(cluster.nodes[0]).n3 > 0) await sleep(1000);
    await fill(names("c/later", FULL / 4));
  });
});

Deno.test("a write that waits for eviction until its deadline is reported as not applied", () =>
  withCaches({ "c/": "allkeys-lru" }, { partitions: 1 }, async (rig) => {
    const { apis, cluster, fill, sleep } = rig;
    await fill(names("c/", FULL / 8));
    for (const node of cluster.nodes) {
      node.process.running.node.hosting.data(1).data.evict = () => Promise.resolve();
      node.residentBytes = 2 * LIMIT_BYTES;
    }
    await sleep(1000);
    const responses = await Promise.all(
      names("", 30).map((_, i) =>
        apis[i % 3].write(put("k"), undefined, { ...OPTIONS, timeoutMs: 500 + i })
      ),
    );
    assertEquals(
      new Set(responses.map((one) => `${one.code} ${one.outcome}`)),
      new Set(["busy none"]),
    );
  }));

Deno.test("the empty prefix spares leases, SDK objects, exceptions and other databases", () =>
  withCaches({ "": "allkeys-lru", "keep/": "noeviction" }, {}, async (rig) => {
    const { apis, fill, write, count } = rig;
    const spared = ["{lock/a}/1", "{queue/a}/1", "keep/a", "redis-select-1/a", "{deno/a}:k"];
    await fill([...spared, "plain"]);
    await write("receipt", { contentType: RECEIPT_TYPE });
    const lease = txn([
      { kind: "grant", key: "leased", ttlMs: 600_000 },
      put("leased", "v", { expiry: { kind: "lease", lease: 0 } }),
    ]);
    const granted = await apis[0].write(lease, undefined, OPTIONS);
    assert(granted.ok, granted.detail);
    await fill(names("c/", 2 * FULL));
    assertEquals([...spared, "receipt", "leased", "plain"].filter((key) => !count([key])), [
      "plain",
    ]);
  }));

Deno.test("volatile-lru evicts only keys with a TTL, and then the memory is full", () =>
  withCaches({ "": "volatile-lru" }, {}, async ({ fill, write, count }) => {
    const [expiring, lasting] = [names("e/", 2 * FULL), names("l/", 2 * FULL)];
    await fill(expiring, { ttlMs: 600_000 });
    let written = 0;
    let response;
    while ((response = await write(lasting[written])).ok) written++;
    assertEquals([response.code, count(expiring), count(lasting)], ["memory-full", 0, written]);
    assert(written > 0.6 * FULL, `only ${written} values fit`);
  }));

Deno.test("a rule frees a full cluster without emptying the cache, and its removal ends eviction", () =>
  withCaches({}, {}, async ({ apis, write, count, sleep }) => {
    const keys = names("c/", 3 * FULL);
    let written = 0;
    while ((await write(keys[written])).ok) written++;
    assertEquals(count(keys), written);
    await apis[0].administration.setCache("c/", "allkeys-lru", 1000);
    await sleep(5000);
    const kept = count(keys);
    assert(kept < written && kept > 0.7 * written, `${kept} of ${written} are left`);
    await apis[0].administration.setCache("c/", undefined, 1000);
    await sleep(200);
    const before = written;
    while ((await write(keys[written])).ok) written++;
    assertEquals(count(keys), kept + written - before);
  }));

Deno.test("the leader evicts for its smallest follower", () =>
  withCaches(
    { "c/": "allkeys-lru" },
    { partitions: 1, memoryMaxBytes: 8 * LIMIT_BYTES, memoryMaxBytesOf: { n2: LIMIT_BYTES } },
    async ({ apis, fill, count, sleep }) => {
      await apis[0].transfers.transfer(1, "n0", 1000);
      const keys = names("c/", 3 * FULL);
      await fill(keys);
      await sleep(2000);
      assert(count(keys) > 0.6 * FULL && count(keys) < FULL, `${count(keys)} are left`);
    },
  ));

Deno.test("a full read replica causes no eviction", () =>
  ignoringProcessExit(() =>
    withCaches(
      { "c/": "allkeys-lru" },
      { memoryMaxBytes: 8 * LIMIT_BYTES, memoryMaxBytesOf: { r: LIMIT_BYTES } },
      async ({ cluster, fill, count, sleep }) => {
        const replica = cluster.join("r", "read-replica");
        await sleep(3000);
        const keys = names("c/", 2 * FULL);
        await fill(keys);
        await sleep(5000);
        assert(replica.api.stats().memory.isFull);
        assertEquals(count(keys), keys.length);
      },
    )
  ));

Deno.test("a small read replica stops at its own limit while the voters evict", () =>
  ignoringProcessExit(() =>
    withCaches(
      { "c/": "allkeys-lru" },
      { memoryMaxBytesOf: { r: LIMIT_BYTES / 4 } },
      async ({ cluster, fill, sleep }) => {
        await fill(names("c/", FULL / 8));
        const replica = cluster.join("r", "read-replica");
        await sleep(3000);
        await fill(names("c/more", 1.5 * FULL), {}, () => sleep(100));
        assert(replica.api.stats().memory.isFull);
      },
    )
  ));

Deno.test("tiered nodes move values to disk instead of evicting them", () =>
  withCaches(
    { "c/": "allkeys-lru" },
    { budgetBytesOf: { n0: MiB, n1: MiB, n2: MiB } },
    async ({ fill, count }) => {
      const keys = names("c/", 2 * FULL);
      await fill(keys);
      assertEquals(count(keys), keys.length);
    },
  ));

Deno.test("a reserved key is skipped, and the others are evicted meanwhile", () =>
  withCaches({ "c/": "allkeys-lru" }, { partitions: 1 }, async (rig) => {
    const { apis, fill, count, repeat, sleep } = rig;
    await fill(["c/reserved", "c/free"]);
    const accesses = [{ start: "c/reserved", isRange: false, writes: true }];
    const reservation = await apis[0].reserve({ accesses, owner: "" }, OPTIONS);
    const renewing = repeat(1, () => apis[0].renewReservation(reservation).then(() => sleep(100)));
    await fill(names("c/", 1.5 * FULL));
    await renewing.stop();
    assertEquals([count(["c/reserved"]), count(["c/free"])], [1, 0]);
  }));

Deno.test("CONFIG SET makes one database a cache, whose evictions Redis clients can see", () => {
  const options = { nodes: 3, partitions: 1, memoryMaxBytes: LIMIT_BYTES, redis: true };
  return withIdleCluster(options, async (cluster) => {
    const [user, durable, subscriber] = [
      await RedisUser.connect(cluster, cluster.nodes[0]),
      await RedisUser.connect(cluster, cluster.nodes[1]),
      await RedisUser.connect(cluster, cluster.nodes[2]),
    ];
    const policy = async (one) => (await one.call("CONFIG", "GET", "maxmemory-policy"))[1];
    await user.call("SELECT", 1);
    assertMatch(await user.call("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu"), /one of/);
    assertEquals(await user.call("CONFIG", "SET", "maxmemory-policy", "volatile-lru"), "OK");
    await cluster.run(200);
    assertEquals([await policy(user), await policy(durable)], ["volatile-lru", "noeviction"]);
    await subscriber.call("SUBSCRIBE", "__keyspace@1__:large");
    await durable.call("SET", "other", "v", "EX", 600);
    const tracker = await RedisUser.connect(cluster, cluster.nodes[1]);
    await tracker.pipeline([["HELLO", 3], ["SELECT", 1], ["CLIENT", "TRACKING", "ON", "NOLOOP"]]);
    await tracker.pipeline([["SET", "tracked", "v", "EX", 600], ["GET", "tracked"]]);
    await user.pipeline([
      ["SADD", "large", ...names("member", 5000)],
      ["EXPIRE", "large", 600],
      ["SET", "persisted", "v", "EX", 600],
      ["PERSIST", "persisted"],
    ]);
    const text = latin1FromBytes(value);
    for (const key of names("c", 1.5 * FULL)) {
      assertEquals(await user.call("SET", key, text, "EX", 600), "OK");
    }
    assertEquals(await user.pipeline([["SCARD", "large"], ["GET", "persisted"]]), [0, "v"]);
    assertEquals(await durable.call("GET", "other"), "v");
    assertEquals(await user.pipeline([["SADD", "large", "x"], ["SCARD", "large"]]), [1, 1]);
    await cluster.run(1000);
    const evicted = 1.5 * FULL + 4 - await user.call("DBSIZE");
    assertStringIncludes(await user.call("INFO", "stats"), `evicted_keys:${evicted}\r`);
    assertEquals(tracker.client.pushes, [["invalidate", ["tracked"]]]);
    const events = [];
    while (events.at(-1) !== "evicted") events.push((await subscriber.next())[2]);
    assert(!events.includes("del"), events.join());
  });
});

Deno.test("watches mark an eviction, and the SDK's caches drop the key", () => {
  const options = { nodes: 3, partitions: 1, memoryMaxBytes: LIMIT_BYTES / 4 };
  return withSdkCluster(options, async ({ connect, fetch }) => {
    await using writer = await connect();
    await using kv = await connect();
    await using lazy = await connect();
    await writer.admin.setCache("c/", "allkeys-lru");
    await writer.set("c/old/a", "v");
    await using _all = await kv.cache({ prefix: "c/old/" });
    await using _read = await lazy.cache({ prefix: "c/old/" }, { keep: "read" });
    const readBoth = () =>
      Promise.all(
        [kv, lazy].map(async (one) => (await one.get("c/old/a", { consistency: "stale" })).value),
      );
    assertEquals(await readBoth(), ["v", "v"]);
    const events = kv.watch({ prefix: "c/old/" })[Symbol.asyncIterator]();
    const first = events.next();
    const { body } = await fetch("http://n1:80/watch?prefix=c/old/");
    await sleep(200);
    for (const key of names("c/", FULL / 2)) await writer.set(key, value);

    const { type, key, evicted } = (await first).value;
    assertEquals({ type, key, evicted }, { type: "delete", key: "c/old/a", evicted: true });
    await events.return();
    let text = "";
    for await (const chunk of body) {
      if (/event: ?delete[^}]*\}/.test(text += latin1FromBytes(chunk))) break;
    }
    assertMatch(text, /"key":"c\/old\/a","revision":\d+,"evicted":true/);
    await sleep(2000);
    assertEquals(await readBoth(), [null, null]);
  });
});
