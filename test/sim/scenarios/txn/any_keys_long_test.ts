// Tests leases, range deletions and named writes on keys of several partitions, through the SDK.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { GuardError, PontoonError } from "../../../../src/client/mod.ts";
import { repeat, sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";
import { times } from "../../../support/arrays.ts";

const put = (key, value = "v") => ({ op: "put", key, value });
const CLEAR = { op: "deleteRange", start: "tree/", end: "tree0" };

/** Runs `body` on five nodes. `link.drops` selects the requests of `kv` that get lost. */
function simulate(body, partitions = 3) {
  return withSdkCluster({ nodes: 5, partitions }, async ({ cluster, connect, fetch }) => {
    const link = { drops: (_text) => false };
    const lossy = async (url, init) => {
      const { body = "" } = init;
      const text = typeof body === "string" ? body : new TextDecoder().decode(body);
      if (link.drops(text)) throw new TypeError("the connection was reset");
      return await fetch(url, init);
    };
    await using kv = await connect({ strict: true, fetch: lossy });
    await using other = await connect();
    const key = (stem, partition) => cluster.findKey(partition, stem);
    await body({ kv, other, link, key, fetch });
  });
}

async function failure(call) {
  const { code, outcome } = await assertRejects(call, PontoonError);
  return `${code} ${outcome}`;
}

Deno.test("a lease's guard and signal end with its first key, whichever partition that is in", () =>
  simulate(async ({ kv, other, link, key }) => {
    const lease = await kv.lease(key("own", 1), { ttlMs: 3000 });
    const { signal } = lease;
    await sleep(500);
    const [near, far] = [key("near", 1), key("far", 2)];
    await kv.atomic().set(near, 1, { lease }).set(far, 1, { lease }).commit();
    const isGuarded = async () => (await other.txn({ if: [lease.guard] })).succeeded;
    await sleep(7000);
    assertEquals([await other.count(), await isGuarded(), signal.aborted], [2, true, false]);
    link.drops = (text) => text.includes(far) || text.includes("drop");
    while ((await other.get(far)).revision > 0) await sleep(10);
    assertEquals([signal.aborted, await isGuarded(), await other.count()], [true, false, 1]);
    link.drops = () => false;
    while (await other.count() > 0) await sleep(100);

    const late = key("late", 3);
    const guarded = (tx) => (tx.guard(lease), tx.set(late, 1, { lease }));
    await assertRejects(() => kv.transact(guarded), GuardError);
    assertEquals(await failure(() => kv.set(late, 1, { lease })), "no-lease none");
  }));

Deno.test("writes that extend a lease keep their own deadlines and signals, and close waits", () =>
  simulate(async ({ kv, other, link, key }) => {
    const lease = await kv.lease(key("own", 1));
    const set = (stem, options) => kv.set(key(stem, 2), 1, { lease, ...options });
    link.drops = (text) => text.includes("grant");
    const stop = new AbortController();
    const aborted = failure(() => set("aborted", { signal: stop.signal }));
    const patient = set("patient");
    assertEquals(await failure(() => set("hasty", { timeoutMs: 200 })), "deadline none");
    stop.abort();
    assertEquals(await aborted, "aborted none");
    link.drops = () => false;
    await patient;
    const last = kv.set(key("last", 3), 1, { lease });
    await kv.close();
    assertEquals([await other.count(), (await last).ok], [2, true]);
  }));

Deno.test("a release leaves no key of the writes that it overtakes", () =>
  simulate(async ({ kv }) => {
    for (let delayMs = 0; delayMs < 30; delayMs += 3) {
      const lease = await kv.lease("own");
      const write = (i) =>
        kv.atomic().set(`a${i}`, 1, { lease }).set(`b${i}`, 1, { lease }).commit();
      const writes = Promise.allSettled(times(3, write));
      await sleep(delayMs);
      await lease.release();
      for (const { reason } of await writes) assert(!reason || reason.code === "no-lease", reason);
      assertEquals(await kv.count(), 0);
    }
  }));

Deno.test("a transaction has the revision of the only partition that it writes", () =>
  simulate(async ({ kv, key }) => {
    const absent = { key: key("absent", 1), revision: 0 };
    const write = (i) => kv.atomic().check(absent).set(key(`w${i}-`, 2), 1).commit();
    for (const { revision, results } of await Promise.all(times(8, write))) {
      assertEquals(revision, (await kv.get(results[0].key)).revision);
    }
    assertEquals((await kv.txn({ then: [put(key("a", 1)), put(key("b", 2))] })).revision, 0);
  }));

Deno.test("readers see one whole tree while two writers replace it", () =>
  simulate(async ({ kv, other }) => {
    let version = 0;
    const replace = () => {
      const name = `v${version++}`;
      return kv.txn({ then: [CLEAR, ...times(5, (i) => put(`tree/${i}${name}`, name))] });
    };
    await replace();
    const step = async () => {
      assertEquals((await replace()).results[0].deletedCount, 5);
      await sleep(40);
    };
    await using _first = repeat(step), _second = repeat(step);
    for (let reads = 0; reads < 10 || version < 20; reads++) {
      const values = (await other.transact((tx) => tx.list("tree/"))).map(({ value }) => value);
      assertEquals(values, times(5, () => values[0]));
    }
  }));

for (const partitions of [1, 3]) {
  Deno.test(`an order that is repeated with new IDs charges once in ${partitions} partitions`, () =>
    simulate(async ({ kv, other }) => {
      const options = { idempotencyKey: "request 7" };
      const place = (i) =>
        [kv, other][i % 2].atomic().set(`order/${i}`, i, { ifRevision: 0 }).increment("charged", 60)
          .commit(options).catch(({ code }) => code);
      const results = await Promise.all(times(12, place));
      assertEquals(results.filter(({ ok }) => !ok), times(11, () => "idempotency-key-reused"));
      assertEquals(await Promise.all(times(12, place)), results);
      const charged = await kv.get("charged");
      assertEquals([charged.value, await kv.count("order/")], ["60", 1]);
      const ship = kv.atomic().set("shipped", true, { ifRevision: 0 }).check(charged);
      assert((await ship.commit(options)).ok);
      // Another method is another write, even if the SDK sends it as a transaction.
      assert((await kv.set("charged", 0, { ...options, keepTtl: true })).ok);
    }, partitions));
}

for (const partitions of [1, 3]) {
  Deno.test(`a rejected step names the common key and the remedy in ${partitions} partitions`, () =>
    simulate(async ({ kv }) => {
      const step = (first, idempotencyKey) =>
        kv.atomic().increment(first).set("orders/17é", first).commit({ idempotencyKey });
      await step("stock", "order-17");
      for (const first of ["paid", "charged", "billed"]) {
        const error = await assertRejects(() => step(first, "order-17"), PontoonError);
        assertMatch(error.message, /written "orders\/17é".* its own name, .*order-17\/pay/);
        assertEquals([error.code, error.outcome], ["idempotency-key-reused", "unknown"]);
        assertEquals((await kv.get(first)).revision, 0);
      }
      assert((await step("paid", "order-17/pay")).ok);
    }, partitions));
}

Deno.test("kv.txn attaches keys of any partition to a lease, in both branches", () =>
  simulate(async ({ kv, key }) => {
    const lease = await kv.lease(key("own", 1));
    const [leader, candidate, count] = [key("leader", 2), key("candidate", 2), key("count", 3)];
    const campaign = {
      if: [{ key: leader, exists: false }],
      then: [{ ...put(leader), lease }],
      else: [{ ...put(candidate), lease }],
    };
    for (const wins of [true, false]) assertEquals((await kv.txn(campaign)).succeeded, wins);
    await kv.txn({
      then: [CLEAR, { ...put("tree/a"), lease }, { op: "increment", key: count, lease }],
    });
    assertEquals(await kv.count(), 4);
    await lease.release();
    assertEquals(await kv.count(), 0);
  }));
