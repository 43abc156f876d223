// Tests the options and metadata of `kv.transact`, work that its callback does not await, and its
// idempotency keys, on simulated nodes.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PontoonError } from "../../../../src/client/mod.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const SMALL = { nodes: 1, partitions: 2 };
const valuesOf = async (kv, ...keys) => (await kv.getMany(keys)).map(({ value }) => value);

Deno.test("a transaction commits nothing if work that it did not await goes on to write", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const kv = await connect();
    await kv.atomic().set("a", 100).set("b", 100).commit();
    const add = async (tx, key, by) => tx.set(key, await tx.get(key) + by);
    const strays = [
      (tx) => add(tx, "b", 30),
      async (tx) => (await tx.get("x"), await tx.get("y"), await add(tx, "b", 30)),
      async (tx) => (await tx.list("x"), await sleep(5), tx.delete("b")),
      async (tx) => {
        for (let i = 0; i < 10; i++) await Promise.resolve();
        tx.guard({ guard: { key: "b", exists: false } });
      },
    ];
    for (const stray of strays) {
      const transfer = async (tx) => {
        await add(tx, "a", -30);
        stray(tx).catch(() => {});
      };
      await assertRejects(() => kv.transact(transfer), TypeError, "Await all", String(stray));
      assertEquals(await valuesOf(kv, "a", "b"), [100, 100]);
    }
  }));

Deno.test("reads that the callback did not await do not prevent the commit", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const kv = await connect();
    await kv.transact((tx) => {
      tx.get("x").then(() => tx.get("y"));
      tx.set("a", 1);
    });
    assertEquals(await valuesOf(kv, "a"), [1]);
  }));

Deno.test("every write of a transaction honors ifRevision", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const kv = await connect();
    const writes = [
      (tx, options) => tx.set("k", "2", options),
      (tx, options) => tx.increment("k", 1, options),
      (tx, options) => tx.touch("k", 60_000, options),
      (tx, options) => tx.delete("k", options),
    ];
    for (const write of writes) {
      const { revision: outdated } = await kv.set("k", "0");
      const { revision } = await kv.set("k", "1");
      const run = (ifRevision) =>
        kv.transact((tx) => (tx.set("log", 1), write(tx, { ifRevision })));
      for (const wrong of [outdated, 0]) {
        const { code, outcome, problem } = await assertRejects(() => run(wrong), PontoonError);
        assertEquals(
          [code, outcome, problem],
          ["condition-failed", "none", {
            key: "k",
            revision,
          }],
        );
      }
      assertEquals(await valuesOf(kv, "k", "log"), ["1", null]);
      await run(revision);
      assert((await kv.get("k")).revision !== revision);
      await kv.delete("log");
    }
  }));

Deno.test("a read-modify-write can keep the TTL, lease, content type and 64-bit integers", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const kv = await connect();
    const contentType = "application/ld+json";
    const { revision } = await kv.set("k", '{"id":9007199254740993,"n":1}', {
      contentType,
      ttlMs: 60_000,
    });
    await kv.transact(async (tx) => {
      const entry = await tx.getEntry("k", { json: "text" });
      const [listed] = await tx.listEntries("k", { json: "text" });
      for (const { ttlMs, ...rest } of [entry, listed]) {
        const { value } = entry;
        assertEquals(rest, { key: "k", value, contentType, revision, createRevision: revision });
        assert(ttlMs > 59_000 && ttlMs <= 60_000, `${ttlMs}`);
      }
      tx.set("k", entry.value.replace('"n":1', '"n":2'), { contentType, keepTtl: true });
      assertEquals((await tx.get("k")).n, 2);
      assert((await tx.getEntry("k")).ttlMs > 59_000);
    });
    const stored = await kv.get("k", { json: "text" });
    assertEquals(
      [stored.value, stored.contentType],
      ['{"id":9007199254740993,"n":2}', contentType],
    );
    assert(stored.ttlMs > 59_000);

    const lease = await kv.lease("{t}");
    await kv.transact((tx) => (tx.set("{t}a", 1, { lease }), tx.increment("{t}b", 1, { lease })));
    await kv.transact(async (tx) => tx.set("{t}a", await tx.get("{t}a") + 1, { keepTtl: true }));
    assertEquals(await valuesOf(kv, "{t}a", "{t}b"), [2, "1"]);
    await lease.release();
    assertEquals(await kv.count("{t}"), 0);
  }));

Deno.test("entries show the transaction's own writes and TTL changes", () =>
  withSdkCluster(SMALL, async ({ connect }) => {
    const kv = await connect();
    await kv.atomic().set("p/a", 1).set("p/b", 2, { ttlMs: 9000 }).set("p/c", 3).commit();
    const show = ({ key, value, ttlMs }) => [key, value, ttlMs];
    const expected = [["p/a", 1, 5000], ["p/b", 2, undefined], ["p/d", 4, 7000]];
    await kv.transact(async (tx) => {
      tx.touch("p/a", 5000);
      tx.touch("p/b", null);
      tx.delete("p/c");
      tx.set("p/d", 4, { ttlMs: 7000 });
      for (const key of ["p/c", "p/e"]) {
        tx.touch(key, 5000);
        assertEquals(await tx.getEntry(key), { key, value: null, revision: 0 });
      }
      assertEquals(show(await tx.getEntry("p/a")), expected[0]);
      assertEquals((await tx.listEntries("p/")).map(show), expected);
      const query = { prefix: "p/", limit: 1, keysOnly: true };
      assertEquals(await tx.list(query, query), [{ key: "p/a", value: undefined }]);
    });
    const stored = await Array.fromAsync(kv.list("p/"));
    assertEquals(stored.map(({ ttlMs }) => Math.ceil((ttlMs ?? 0) / 1000)), [5, 0, 7]);
  }));

Deno.test("after a replay by idempotency key, cached reads include the earlier commit", () =>
  withSdkCluster({ nodes: 1, partitions: 4 }, async ({ connect }) => {
    const other = await connect();
    const keys = Array.from({ length: 8 }, (_, i) => `order/${i}`);
    for (const isOlderClient of [false, true]) {
      const kv = await connect();
      const [idempotencyKey, paid] = [`receipt/${isOlderClient}`, `paid ${isOlderClient}`];
      await using _cache = await kv.cache("order/", { intervalMs: 60_000 });
      const pay = (tx) => (keys.forEach((key) => tx.set(key, paid)), "done");
      if (isOlderClient) {
        const contentType = "application/vnd.pontoon.receipt+json";
        await other.transact((tx) => tx.set(idempotencyKey, { result: pay(tx) }, { contentType }));
      } else await other.transact(pay, { idempotencyKey });
      assertEquals(await kv.transact(() => "again", { idempotencyKey }), "done");
      const seen = await Promise.all(keys.map((key) => kv.get(key, { consistency: "stale" })));
      assertEquals(seen.map(({ value }) => value), keys.map(() => paid));
    }
  }));
