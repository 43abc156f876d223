// Tests the SDK's cache through outages, and its traffic while idle, in virtual time.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { sleep, withSdkCluster } from "../../drivers/sdk_cluster.ts";

const STALE = { consistency: "stale" };
const PRICES = Array.from({ length: 8 }, (_, i) => `prices/${i}`);
const times = (count, run) => Promise.all(Array.from({ length: count }, (_, i) => run(i)));

/** Ways in which a line fails. */
const CUTS = {
  silent: (_url, { signal }) =>
    new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason))),
  refused: () => Promise.reject(new TypeError("client error (Connect): network is unreachable")),
  gateway: () => Promise.resolve(new Response("Bad Gateway", { status: 502 })),
};

/** Runs a program with an office, and with shops that cache the prices behind their own lines. */
function withShops(program) {
  return withSdkCluster({ nodes: 3, partitions: 4 }, async ({ connect, fetch }) => {
    await using office = await connect();
    const reset = async () => {
      await office.clear("prices/");
      for (const key of PRICES) await office.set(key, "old");
    };
    const open = async (cacheOptions = {}) => {
      const line = { cut: undefined, paths: [] };
      const send = (url, init) => {
        line.paths.push(new URL(url).pathname);
        return (line.cut ?? fetch)(url, init);
      };
      const kv = await connect({ fetch: send, hooks: { log() {} } });
      await kv.cache({ prefix: "prices/" }, cacheOptions);
      return { kv, line, [Symbol.asyncDispose]: () => kv.close() };
    };
    /** Advances every partition, without a change of a price. */
    const advance = () => times(32, (i) => office.set(`others/${i}`, i));
    await reset();
    await program({ office, open, reset, advance, fetch });
  }, 1_800_000);
}

/** No poll may come between a call and the outage. */
const RARELY = { intervalMs: 600_000 };

const listPrices = (kv, options) => Array.fromAsync(kv.list("prices/", { ...STALE, ...options }));

async function readAll(kv) {
  const entries = [
    ...await Promise.all(PRICES.map((key) => kv.get(key, STALE))),
    ...await kv.getMany(PRICES, STALE),
    ...await listPrices(kv),
  ];
  return entries.map(({ value }) => value);
}

const ALL_OLD = Array(3 * PRICES.length).fill("old");

const HARMLESS_CALLS = {
  "writes of other keys": (kv) => times(16, (i) => kv.set(`sales/${i}`, i)),
  "a list of other keys": (kv) => Array.fromAsync(kv.list({ start: "q" })),
  "a deletion of another range": (kv) => kv.clear("sales/"),
  "a lock": async (kv) => await (await kv.lock("till")).release(),
  "an election": async (kv) => await (await kv.elect("boss", 1)).release(),
  "a lease without keys": async (kv) => await (await kv.lease("prices/0")).release(),
  "a message": async (kv) => {
    await kv.queue("jobs").send(1, { delayMs: 1 });
    for await (const message of kv.queue("jobs").receive()) return await message.done();
  },
  "a rate limit": (kv) => kv.rateLimit("visitor", { limit: 5, windowMs: 1000 }),
  "gets of prices": (kv) => kv.getMany([...PRICES, "prices/none"]),
  "a list of all keys": (kv) => Array.fromAsync(kv.list({}, { pageSize: 3 })),
  "a reverse list": (kv) => Array.fromAsync(kv.list("prices/", { pageSize: 3, reverse: true })),
  "the start of a list": (kv) => Array.fromAsync(kv.list("prices/", { limit: 2, keysOnly: true })),
  "a failed condition": (kv) => kv.set("prices/1", "new", { ifRevision: 0 }),
  "a transaction that reads prices": (kv) =>
    kv.transact(async (tx) => {
      tx.set("sales/last", [await tx.get("prices/1"), (await tx.list("prices/")).length]);
    }),
};

Deno.test("a cache serves through an outage after calls that know no newer price", () =>
  withShops(async ({ open, advance }) => {
    for (const [name, call] of Object.entries(HARMLESS_CALLS)) {
      await using shop = await open(RARELY);
      await advance();
      await call(shop.kv);
      shop.line.cut = CUTS.silent;
      assertEquals(await readAll(shop.kv).catch(String), ALL_OLD, name);
    }
  }));

Deno.test("only the reads of an outage's first second wait", () =>
  withShops(async ({ open }) => {
    for (const [name, cut] of Object.entries(CUTS)) {
      await using shop = await open();
      await times(16, (i) => shop.kv.set(`sales/${i}`, i));
      shop.line.cut = cut;
      for (const [pauseMs, limitMs] of [[0, 1000], [0, 1], [5000, 1], [100_000, 1]]) {
        await sleep(pauseMs);
        const startMs = performance.now();
        assertEquals(await readAll(shop.kv), ALL_OLD, name);
        assert(performance.now() - startMs < limitMs, `${name}: a read waited after ${pauseMs} ms`);
      }
      const bounded = () => shop.kv.get("prices/1", { ...STALE, maxStalenessMs: 60_000 });
      await assertRejects(bounded, PontoonError);
    }
  }));

const KEY = "prices/3";
const newPrice = (office) => office.set(KEY, "new");
const noPrice = (office) => office.delete(KEY);

/** Calls by which a shop writes or reads a change of `KEY`. */
const KNOWING_CALLS = {
  "a set": newPrice,
  "a deletion": noPrice,
  "a range deletion": (kv) => kv.clear({ start: "pq", end: "prices/4" }),
  "a transaction": (kv) => kv.atomic().set("a", 1).set("b", 1).set(KEY, "new").commit(),
  "a move": async (kv) => {
    const key = Array.from({ length: 64 }, (_, i) => `moved/${i}`)
      .find((one) => kv.partitionOf(one) === kv.partitionOf(KEY));
    await kv.txn({ then: [{ op: "move", key, from: KEY }] });
  },
  "the end of a lease": async (kv, office) => {
    const lease = await kv.lease(KEY);
    await office.set(KEY, "new", { lease: { id: lease.id } });
    await lease.release();
  },
  "a repeated transaction": async (kv, office) => {
    const write = (tx) => void (tx.set(KEY, "new"), times(8, (i) => tx.set(`z${i}`, 1)));
    for (const one of [office, kv]) await one.transact(write, { idempotencyKey: "receipt" });
  },
  "a get": async (kv, office) => (await newPrice(office), await kv.get(KEY)),
  "a get of an absent key": async (kv, office) => (await noPrice(office), await kv.get(KEY)),
  "a list": async (kv, office) => (await newPrice(office), await Array.fromAsync(kv.list())),
  "a gap between pages": async (kv, office) => {
    await noPrice(office);
    await Array.fromAsync(kv.list("prices/", { pageSize: 3 }));
  },
  "a gap between reverse pages": async (kv, office) => {
    await noPrice(office);
    await Array.fromAsync(kv.list("prices/", { pageSize: 4, reverse: true }));
  },
  "a read in a transaction": async (kv, office) => {
    await noPrice(office);
    await kv.transact((tx) => tx.get(KEY));
  },
  "a failed condition": async (kv, office) => {
    await newPrice(office);
    await kv.set(KEY, "newer", { ifRevision: 0 });
  },
};

Deno.test("a cache that lacks a change which its client knows serves nothing older", () =>
  withShops(async ({ office, open, reset }) => {
    for (const [name, call] of Object.entries(KNOWING_CALLS)) {
      await using shop = await open(RARELY);
      await call(shop.kv, office);
      shop.line.cut = CUTS.refused;
      const results = await Promise.allSettled([shop.kv.get(KEY, STALE), listPrices(shop.kv)]);
      assertEquals(results.map(({ reason }) => reason?.code), ["deadline", "deadline"], name);
      await reset();
    }
  }));

Deno.test("a late poll does not bring back a key that the client has found absent", () =>
  withShops(async ({ office, open, fetch }) => {
    await using shop = await open({ intervalMs: 2000 });
    await office.set("prices/brief", "new");
    const [polled, release] = [Promise.withResolvers(), Promise.withResolvers()];
    shop.line.cut = async (url, init) => {
      const response = await fetch(url, init);
      if (!url.includes("/watch")) return response;
      const text = await response.text();
      polled.resolve();
      await release.promise;
      return new Response(text);
    };
    await polled.promise;
    await office.delete("prices/brief");
    assertEquals((await shop.kv.get("prices/brief")).value, null);
    release.resolve();
    shop.line.cut = CUTS.refused;
    await sleep(10);
    await assertRejects(() => shop.kv.get("prices/brief", STALE), PontoonError);
  }));

Deno.test("an outage hides overdue keys, and they return with the line", () =>
  withShops(async ({ office, open }) => {
    await using lease = await office.lease("prices/0", { ttlMs: 3000 });
    await office.set("prices/0", "old", { lease });
    await using shop = await open();
    await sleep(5000);
    shop.line.cut = CUTS.silent;
    const keysOf = async (options) => (await listPrices(shop.kv, options)).map(({ key }) => key);
    assertEquals(await keysOf({ limit: 2 }), PRICES.slice(1, 3));
    assertEquals(await keysOf({ reverse: true }), PRICES.slice(1).reverse());
    assertEquals((await shop.kv.get("prices/0", STALE)).value, null);
    await sleep(100_000);
    shop.line.cut = undefined;
    await sleep(1500);
    assertEquals(await readAll(shop.kv), ALL_OLD);
  }));

Deno.test("a large collection fails no list during an outage", () =>
  withShops(async ({ office, open }) => {
    const contentType = "application/x-redis-hash+json";
    for (let page = 0, ifRevision = 0; page < 4; page++) {
      const fields = Array.from({ length: 500 }, (_, i) => [`${page}/${i}`, "x".repeat(1000)]);
      const items = Object.fromEntries(fields);
      ifRevision =
        (await office.addItems("prices/table", items, { contentType, ifRevision })).revision;
    }
    await using shop = await open();
    const online = await listPrices(shop.kv);
    assertEquals(online.at(-1).long, true);
    shop.line.cut = CUTS.refused;
    assertEquals(await listPrices(shop.kv), online);
  }));

Deno.test("any response ends an outage, and slow calls begin none", () =>
  withShops(async ({ office, open, fetch }) => {
    const other = Array.from({ length: 64 }, (_, i) => `version/${i}`)
      .find((key) => office.partitionOf(key) === office.partitionOf(KEY));
    await using shop = await open(RARELY);
    await shop.kv.set(other, 0);
    shop.line.cut = CUTS.refused;
    assertEquals((await shop.kv.get(KEY, STALE)).value, "old");
    await office.atomic().set(other, 1).set(KEY, "new").commit();
    shop.line.cut = async (url, init) => {
      if (!url.endsWith("/health/live")) await sleep(2000);
      return await fetch(url, init);
    };
    for (const line of [undefined, shop.line.cut]) {
      shop.line.cut = line;
      await shop.kv.get(other);
      assertEquals((await shop.kv.get(KEY, STALE)).value, "new");
    }
  }));

Deno.test("a read-through cache serves the keys that it has through an outage", () =>
  withShops(async ({ open }) => {
    await using shop = await open({ ...RARELY, keep: "read" });
    await times(16, (i) => shop.kv.set(`sales/${i}`, i));
    for (const key of [KEY, "prices/none"]) await shop.kv.get(key, STALE);
    shop.line.cut = CUTS.silent;
    assertEquals((await shop.kv.get(KEY, STALE)).value, "old");
    await assertRejects(() => shop.kv.get("prices/1", STALE), PontoonError);
  }));

Deno.test("an idle cache only polls, and a call or a failure refreshes the map", () =>
  withShops(async ({ open }) => {
    await using shop = await open();
    const listPaths = async (work) => {
      shop.line.paths.length = 0;
      await work();
      return new Set(shop.line.paths);
    };
    await sleep(1000);
    assertEquals(await listPaths(() => sleep(60_000)), new Set(["/watch"]));
    assert((await listPaths(() => shop.kv.changes({ prefix: "sales/" }))).has("/cluster"));
    await sleep(1000);
    shop.line.cut = CUTS.refused;
    assert((await listPaths(() => sleep(2000))).has("/cluster"));
  }));
