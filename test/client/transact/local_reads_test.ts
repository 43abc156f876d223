// Tests `kv.transact` with local reads on a simulated node. The stale data comes from caches that
// never refresh. `test/sim/scenarios/txn/local_reads_long_test.ts` adds replicas and older levels.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { GuardError, PontoonError } from "../../../src/client/mod.ts";
import { TRANSACT_KEYS_MAX, TRANSACT_RANGES_MAX } from "../../../src/client/limits.ts";
import { sleep, withSdkCluster } from "../../sim/drivers/sdk_cluster.ts";
import { numbered } from "./support.ts";

const LOCAL = { reads: "local" };
const FROZEN = { intervalMs: 3_600_000 };
const ROUND_TRIP_MS = 150;

/**
 * Runs `program` with a `writer`, and with `freeze`, which returns a client whose stale reads of a
 * prefix keep returning the present state. That client lists its further calls in `routes`.
 */
function withStaleClients(program) {
  return withSdkCluster({ nodes: 1, partitions: 2 }, async ({ connect, fetch }) => {
    const freeze = async (prefix, options = {}, cacheOptions = FROZEN) => {
      const routes = [];
      const kv = await connect({
        hooks: { onCall: ({ route }) => routes.push(route) },
        ...options,
      });
      await kv.cache(prefix, cacheOptions);
      routes.length = 0;
      return Object.assign(kv, { routes });
    };
    await program({ writer: await connect(), freeze, fetch });
  });
}

/** Runs a local transaction, and returns its result and its number of runs. */
async function runLocally(kv, callback, options = {}) {
  let runCount = 0;
  const result = await kv.transact((tx) => (runCount++, callback(tx)), { ...LOCAL, ...options });
  return [result, runCount];
}

Deno.test("current local reads cost one call, whether the run writes, returns or fails", () =>
  withStaleClients(async ({ writer, freeze }) => {
    await writer.atomic().set("a", 1).set("b", 2, { ttlMs: 60_000 }).commit();
    const endings = [
      [(tx) => tx.set("z", 1), 6],
      [() => {}, 6],
      [() => assert(false), "AssertionError"],
      [(tx) => tx.delete("a", { ifRevision: 0 }), "condition-failed"],
      [(tx) => tx.increment("n", -1, { min: 0 }), "out-of-range"],
    ];
    for (const [end, expected] of endings) {
      const kv = await freeze("");
      const outcome = await kv.transact(async (tx) => {
        const [listed] = await tx.list("a");
        const { value, ttlMs } = await tx.getEntry("b");
        assert(ttlMs > 50_000);
        const sum = listed.value + value + (await tx.get("absent") ?? 3);
        return end(tx), sum;
      }, LOCAL).catch((error) => error.code ?? error.name);
      assertEquals([outcome, kv.routes], [expected, ["/txn"]]);
    }
  }));

Deno.test("a local run never overwrites a change that it has not seen", () =>
  withStaleClients(async ({ writer, freeze }) => {
    const lease = await writer.lease("p/a");
    const changes = [
      [() => writer.set("p/a", "1"), "1"],
      [() => writer.increment("p/a"), "2"],
      [async () => (await writer.delete("p/a"), await writer.set("p/a", "2")), "2"],
      [() => writer.set("p/a", "3", { lease }), "3"],
      [() => lease.release(), "none"],
      [() => writer.set("p/a", "4"), "4"],
      [async () => (await writer.touch("p/a", 50), await sleep(500)), "none"],
    ];
    const reads = [(tx) => tx.get("p/a"), async (tx) => (await tx.list("p/"))[0]?.value];
    for (const [change, expected] of changes) {
      const clients = [await freeze("p/"), await freeze("p/")];
      await change();
      for (const [i, read] of reads.entries()) {
        const copy = async (tx) => tx.set("copy", await read(tx) ?? "none");
        const [, runCount] = await runLocally(clients[i], copy);
        assertEquals([(await writer.get("copy")).value, runCount], [expected, 2], `${change}`);
      }
    }
  }));

Deno.test("a run that only reads does not return a stale mixture", () =>
  withStaleClients(async ({ writer, freeze }) => {
    await writer.atomic().set("a", 10).set("b", 10).commit();
    const kv = await freeze("a");
    await writer.atomic().set("a", 5).set("b", 15).commit();
    const totals = [];
    const audit = async (tx) => {
      totals.push((await tx.list("a"))[0].value + await tx.get("b"));
      return totals.at(-1);
    };
    assertEquals([await kv.transact(audit, LOCAL), totals], [20, [25, 20]]);
    assert(!kv.routes.includes("/keys/moment"), "stale data made a snapshot pause the writers");
  }));

Deno.test("an error that stale data causes is not thrown", () =>
  withStaleClients(async ({ writer, freeze }) => {
    const init = { code: "own", outcome: "unknown", retryable: true };
    const failures = [
      () => assert(false),
      () => Promise.reject(new PontoonError("from the callback", init)),
      (tx) => tx.delete("k", { ifRevision: 0 }),
      (tx) => tx.guard({ guard: { key: "lock", exists: true } }),
      (tx) => tx.increment("n", -1, { min: 0 }),
      (tx) => tx.set("large", "x".repeat(2 ** 21)),
      (tx) => void tx.get("other").then(() => tx.delete("k")).catch(() => {}),
      (tx) => Promise.all(numbered(TRANSACT_KEYS_MAX).map((key) => tx.get(key))),
      (tx) => Promise.all(numbered(TRANSACT_RANGES_MAX + 1).map((key) => tx.list(`${key}/`))),
    ];
    for (const fail of failures) {
      await writer.set("k", "old");
      const kv = await freeze("k");
      await writer.set("k", "new");
      const callback = async (tx) => await tx.get("k") === "old" ? await fail(tx) : "fine";
      assertEquals(await runLocally(kv, callback), ["fine", 2], `${fail}`);
    }
  }));

Deno.test("a list that lacks a key that the run has found is a conflict", () =>
  withStaleClients(async ({ writer, freeze }) => {
    // The first cache that covers a read serves it, and only that cache is refreshed.
    const kv = await freeze("p/a", {}, { intervalMs: 10 });
    await kv.cache("p/", FROZEN);
    await writer.set("p/a", 1);
    await sleep(100);
    const callback = async (tx) => [await tx.get("p/a"), (await tx.list("p/")).length];
    assertEquals(await runLocally(kv, callback), [[1, 1], 2]);
  }));

Deno.test("a repeated call returns its first result, although its receipt is not local yet", () =>
  withStaleClients(async ({ writer, freeze }) => {
    const once = { idempotencyKey: "receipt" };
    const repeats = [
      (tx) => tx.increment("n"),
      () => assert(false),
      (tx) => tx.guard({ guard: { key: "lock", exists: true } }),
    ];
    const clients = await Promise.all(repeats.map(() => freeze("")));
    await writer.transact((tx) => (tx.increment("n"), "first"), once);
    for (const [i, repeat] of repeats.entries()) {
      assertEquals(await runLocally(clients[i], repeat, once), ["first", 1]);
    }
    const kv = await freeze("");
    await writer.delete("receipt");
    assertEquals(await runLocally(kv, () => "second", once), ["second", 1]);
    assertEquals((await writer.get("n")).value, "1");
  }));

Deno.test("a lost guard fails a run whose reads are current", () =>
  withStaleClients(async ({ writer, freeze }) => {
    const lock = await writer.lock("l");
    const kv = await freeze("");
    await lock.release();
    const guarded = async (tx) => (tx.guard(lock), tx.set("k", await tx.get("k") ?? 1));
    await assertRejects(() => kv.transact(guarded, LOCAL), GuardError);
    assertEquals((await writer.get("k")).revision, 0);
  }));

Deno.test("a callback that loops on stale data runs again", () =>
  withStaleClients(async ({ writer, freeze }) => {
    const steps = [
      (tx) => tx.get("k"),
      (tx) => tx.list("k"),
      (tx) => tx.get("own"),
      (tx) => sleep(100).then(() => tx.getEntry("k")),
    ];
    for (const step of steps) {
      await writer.set("k", "old");
      const kv = await freeze("k");
      await writer.set("k", "new");
      let hasSpun = false;
      const loop = async (tx) => {
        tx.set("own", 1);
        const value = await tx.get("k");
        for (let i = 0; value === "old"; i++) {
          if (i > TRANSACT_KEYS_MAX) return hasSpun = true;
          await step(tx);
        }
        return value;
      };
      assertEquals([await runLocally(kv, loop), hasSpun], [["new", 2], false], `${step}`);
    }
  }));

Deno.test("a long run with current reads runs once, and rarely waits for the leader", () =>
  withStaleClients(async ({ freeze, fetch }) => {
    const distant = (...args) => sleep(ROUND_TRIP_MS).then(() => fetch(...args));
    for (const [keyCount, repeatCount, tripsMax] of [[500, 1, 2], [2, 5000, 2], [3000, 1, 5]]) {
      const kv = await freeze("k", { fetch: distant });
      const startMs = performance.now();
      const [, runCount] = await runLocally(kv, async (tx) => {
        for (const key of numbered(keyCount)) {
          for (let i = 0; i < repeatCount; i++) await tx.get(key);
        }
      });
      const trips = Math.floor((performance.now() - startMs) / ROUND_TRIP_MS);
      assert(runCount === 1 && trips <= tripsMax, `${runCount} runs took ${trips} round trips`);
    }
  }));
