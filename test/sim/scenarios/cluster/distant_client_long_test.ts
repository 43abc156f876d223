// The SDK and the tools behind a narrow link: their results, the bytes that cross, and their round
// trips. All times are simulated.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { withDistantClient } from "../../drivers/distant_client.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";

const [KIB, MIB] = [1024, 1024 * 1024];
const SLOW = { megabits: 2, roundTripMs: 40 };
const PREFIX = { prefix: "item/" };
const STALE = { consistency: "stale" };

const repeatSize = (count, sizeBytes) => new Array(count).fill(sizeBytes);

/** Writes random values of these sizes at home, and returns them by key. */
async function fill({ connectAtHome, random }, sizes, first = 0) {
  const values = new Map(
    sizes.map((size, i) => [`item/${String(first + i).padStart(5, "0")}`, random.bytes(size)]),
  );
  await using kv = await connectAtHome();
  const results = await kv.batch([...values].map(([key, value]) => ({ op: "put", key, value })));
  assert(results.every(({ op }) => op === "put"));
  return values;
}

const digest = (key, value) => `${key} ${value.length} ${value.subarray(-12)}`;

async function assertListed(list, values) {
  const found = await Array.fromAsync(list, ({ key, value }) => digest(key, value));
  assertEquals(found, Array.from(values, ([key, value]) => digest(key, value)));
}

/** Asserts that the values have crossed once, in base64 at most, and have kept the link busy. */
function assertFits({ downBytes, upBytes, utilization }, values, utilizationMin = 0.75) {
  const sizeBytes = values.values().reduce((sum, { length }) => sum + 200 + length * 4 / 3, 0);
  assert(Math.max(downBytes, upBytes) < 1.1 * sizeBytes, `${[downBytes, upBytes, sizeBytes]}`);
  assert(utilization > utilizationMin, `the link was used to ${utilization}`);
}

for (const [megabits, roundTripMs, count] of [[2, 40, 200], [20, 80, 640]]) {
  Deno.test(`a listing crosses ${megabits} Mbit/s once, at the link's rate`, () =>
    withDistantClient({ megabits, roundTripMs }, async (site) => {
      const values = await fill(site, repeatSize(count, 16 * KIB));
      await using kv = await site.connect();
      assertFits(await site.measure(() => assertListed(kv.list(PREFIX), values)), values);
    }));
}

Deno.test("small values take full pages, and a sudden run of large values still arrives", () =>
  withDistantClient(SLOW, async (site) => {
    const values = await fill(site, [
      ...repeatSize(4000, 60),
      ...repeatSize(24, 128 * KIB),
      ...repeatSize(2500, 60),
    ]);
    await using kv = await site.connect();
    const listing = () => Array.fromAsync(kv.list(PREFIX).pages(), ({ entries }) => entries);
    const usage = await site.measure(listing);
    await assertListed(usage.result.flat(), values);
    assertFits(usage, values);
    assertEquals(usage.result.slice(0, 2).map(({ length }) => length), [2000, 2000]);
    assertEquals(usage.paths.length, usage.result.length, "no page is requested twice");
    const small = await site.measure(() => Array.fromAsync(kv.list(PREFIX, { limit: 4000 })));
    assertEquals(small.paths.length, 2);
  }));

Deno.test("concurrent listings share the link", () =>
  withDistantClient({ megabits: 5, roundTripMs: 40 }, async (site) => {
    const values = await fill(site, repeatSize(80, 16 * KIB));
    await using kv = await site.connect();
    await Promise.all(Array.from({ length: 8 }, () => assertListed(kv.list(PREFIX), values)));
  }));

Deno.test("an explicit page size and a node that ignores the hint give whole pages", () =>
  withDistantClient({ megabits: 5, roundTripMs: 40 }, async (site) => {
    const values = await fill(site, repeatSize(150, 16 * KIB));
    const toOldNode = (url, { headers: { accept: _, ...headers }, ...init }) =>
      site.fetch(url, { ...init, headers });
    for (const [options, pageSize] of [[{}, 150], [{ fetch: toOldNode }, undefined]]) {
      await using kv = await site.connect(options);
      const usage = await site.measure(() => assertListed(kv.list(PREFIX, { pageSize }), values));
      assertEquals(usage.paths, ["/keys"]);
    }
  }));

Deno.test("a large value crosses once in each direction, and so do many at once", () =>
  withDistantClient(SLOW, async (site) => {
    const value = site.random.bytes(1.25 * MIB);
    await using kv = await site.connect();
    // The first put goes to a seed's address, and the second to the one that the leader advertises.
    for (const sent of [value.slice(0, MIB), value]) {
      assertEquals((await site.measure(() => kv.set("large", sent))).paths, ["/key/large"]);
    }
    const get = await site.measure(() => kv.get("large"));
    assertEquals(digest("", get.result.value), digest("", value));
    assertFits(get, new Map([["large", value]]));
    // These share one response.
    const values = await fill(site, repeatSize(80, 16 * KIB));
    const gets = await site.measure(() => Promise.all(values.keys().map((key) => kv.get(key))));
    await assertListed(gets.result, values);
    assertFits(gets, values);
  }));

Deno.test("timeoutMs and an explicit attemptTimeoutMs end a response that is arriving", () =>
  withDistantClient(SLOW, async (site) => {
    const [key] = (await fill(site, [MIB])).keys();
    const durationsMs = [];
    const hooks = { onAttempt: ({ durationMs }) => durationsMs.push(durationMs) };
    await using kv = await site.connect({ hooks });
    const startedMs = performance.now();
    await assertRejects(
      () => kv.get(key, { timeoutMs: 4000 }),
      PontoonError,
      "bytes of the response",
    );
    assert(performance.now() - startedMs < 4010);
    await using strict = await site.connect({ hooks, attemptTimeoutMs: 2500 });
    durationsMs.length = 0;
    await strict.get(key, { timeoutMs: 60_000 });
    assert(durationsMs.length > 1 && durationsMs[0] < 2700, `${durationsMs}`);
  }));

Deno.test("a node that goes silent during a transfer is left within the attempt's timeout", () =>
  withDistantClient({ megabits: 5, roundTripMs: 40 }, async (site) => {
    const [[key, value]] = await fill(site, [2 * MIB]);
    const calls = {
      get: (kv) => kv.get(key, { timeoutMs: 30_000 }),
      put: (kv) => kv.set(key, value, { timeoutMs: 30_000 }),
    };
    for (const [name, call] of Object.entries(calls)) {
      for (const [silentAtMs, leftByMs] of [[500, 2700], [3000, 4400]]) {
        const attempts = [];
        let host;
        const fetch = (url, init) => {
          if (url.includes("/key")) host ??= new URL(url).hostname;
          return site.fetch(url, init);
        };
        const hooks = { onAttempt: (attempt) => attempts.push(attempt) };
        await using kv = await site.connect({ fetch, hooks });
        await sleep(200);
        const running = call(kv);
        await sleep(silentAtMs);
        site.network.partition(["site"], [host]);
        await running;
        site.network.healAll();
        const [{ code, durationMs }] = attempts;
        assertEquals(code, "AttemptTimeout");
        assert(durationMs > silentAtMs && durationMs < leftByMs, `${name}: ${durationMs}`);
        await sleep(5000);
      }
    }
  }));

Deno.test("a cache loads, catches up with a burst, and warns once while it serves offline", () =>
  withDistantClient(SLOW, async (site) => {
    const loaded = await fill(site, repeatSize(160, 16 * KIB));
    const warnings = [];
    const log = (level, message) => level === "warn" && warnings.push(message);
    await using kv = await site.connect({ hooks: { log } });
    const loading = await site.measure(() => kv.cache(PREFIX));
    assertFits(loading, loaded);
    const cache = loading.result;
    const burst = await fill(site, repeatSize(160, 16 * KIB), loaded.size);
    const values = new Map([...loaded, ...burst]);
    const writtenMs = performance.now();
    const catchUp = await site.measure(async () => {
      for (; cache.size < values.size; await sleep(100)) {
        assert(cache.ageMs >= performance.now() - writtenMs - 1, "a partial poll resets no age");
      }
    });
    assertFits(catchUp, burst);
    assertEquals(warnings, []);

    site.link.down.setCut(true);
    await sleep(150_000);
    assertEquals(warnings, ["cache keeps failing to refresh; it serves old data"]);
    await assertListed(kv.list(PREFIX, STALE), values);
    site.link.down.setCut(false);
    await sleep(45_000);
    assert(cache.ageMs < 2000 && cache.error === undefined);
  }));

for (const [count, sizeBytes] of [[200, 16 * KIB], [3, 900 * KIB], [8000, 100]]) {
  Deno.test(`export, import and restore move values of ${sizeBytes} bytes once`, () =>
    withDistantClient(SLOW, async (site) => {
      const values = await fill(site, repeatSize(count, sizeBytes));
      await using home = await site.connectAtHome();
      assertFits(await site.measure(() => site.run(["export", "items.ndjson"])), values);
      await site.run(["backup", "items.kvb"]);
      for (const command of [["import", "items.ndjson"], ["restore", "items.kvb"]]) {
        await site.run(["del", "--prefix", PREFIX.prefix]);
        assertFits(await site.measure(() => site.run(command)), values, 0.7);
        await assertListed(home.list(PREFIX), values);
      }
    }));
}

Deno.test("follow copies keys and their later changes once", () =>
  withDistantClient({ ...SLOW, hasTarget: true }, async (site) => {
    const follow = ["follow", site.source.urls, site.target.urls];
    const copied = await fill(site, repeatSize(160, 16 * KIB));
    // The tool reads more than it writes, because it verifies and audits the target.
    const measureWrites = async (step) => ({ ...await site.measure(step), downBytes: 0 });
    assertFits(await measureWrites(() => site.run(follow, /^Following/)), copied, 0.5);
    const changed = await fill(site, repeatSize(160, 16 * KIB), copied.size);
    assertFits(await measureWrites(() => site.run([...follow, "--finish"])), changed, 0.5);
    await using target = await site.connectAtHome(site.target);
    await assertListed(target.list(PREFIX), new Map([...copied, ...changed]));
  }));
