// Checks that every way to write gives `lease`, `keepTtl` and `ifRevision` the same meaning.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { FakeCluster } from "./fake_cluster.ts";

const connect = (options = {}) => new FakeCluster().connect({ timeoutMs: 60_000, ...options });

const inAtomic = (name) => async (kv, ...args) => (await kv.atomic()[name](...args).commit()).ok;
const inTransact = (name) => (kv, ...args) =>
  kv.transact((tx) => tx[name](...args)).then(() => true, (error) => {
    if (error.code !== "condition-failed") throw error;
    return false;
  });
const directly = (name) => async (kv, ...args) => (await kv[name](...args)).ok;

/** Functions that write with the given arguments, and return whether the condition held. */
const SETS = {
  "kv.set": directly("set"),
  "atomic().set": inAtomic("set"),
  "tx.set": inTransact("set"),
  "kv.batch": async (kv, key, value, options) =>
    (await kv.batch([{ op: "put", key, value, ...options }]))[0].result.ok,
};
const WRITES = {
  ...SETS,
  "kv.increment": directly("increment"),
  "atomic().increment": inAtomic("increment"),
  "tx.increment": inTransact("increment"),
  "kv.touch": (kv, key, _, options) => directly("touch")(kv, key, null, options),
  "tx.touch": (kv, key, _, options) => inTransact("touch")(kv, key, null, options),
};

for (const [name, write] of Object.entries(WRITES)) {
  Deno.test(`${name} honors lease and ifRevision`, async () => {
    for (const strict of [false, true]) {
      await using kv = await connect({ strict });
      const lease = await kv.lease("{t}");
      const { revision } = await kv.set("{t}a", 1);
      for (const options of [{}, { lease }]) {
        assertEquals(await write(kv, "{t}a", 2, { ...options, ifRevision: revision + 9 }), false);
        assertEquals((await kv.get("{t}a")).revision, revision);
      }
      assert(await write(kv, "{t}a", 2, { lease, ifRevision: revision }));
      assert((await kv.get("{t}a")).revision > 0);
      await lease.release();
      assertEquals((await kv.get("{t}a")).revision, 0);
    }
  });
}

const SENDS = {
  "queue.send": (kv, key, value, options) => kv.queue(key).send(value, options),
};

for (const [name, write] of Object.entries({ ...WRITES, ...SENDS })) {
  Deno.test(`${name} names the right spelling for a lease's ID or promise`, async () => {
    await using kv = await connect();
    await using held = await kv.lease("{t}");
    for (const [lease, advice] of [[held.id, "not its id"], [Promise.resolve(held), "await"]]) {
      await assertRejects(() => write(kv, "{t}a", 1, { lease }), TypeError, advice);
    }
    for (const lease of [undefined, false]) await write(kv, "{t}a", 1, { lease });
  });
}

Deno.test("kv.txn takes a lease or its ID without a warning, and rejects a promise", async () => {
  const warnings = [];
  await using kv = await connect({
    hooks: { log: (level) => level === "warn" && warnings.push(1) },
  });
  const held = await kv.lease("{t}");
  const put = (key, lease) => kv.txn({ then: [{ op: "put", key, value: "v", lease }] });
  await put("{t}a", held);
  await put("{t}b", held.id);
  await assertRejects(() => put("{t}c", Promise.resolve(held)), TypeError, "await");
  assertEquals(await kv.count(), 2);
  await held.release();
  assertEquals([await kv.count(), warnings], [0, []]);
});

Deno.test("an atomic operation with too many writes is told the limit", async () => {
  await using kv = await connect();
  for (const [count, value] of [[1001, ""], [1001, "x".repeat(200)], [6000, ""]]) {
    const atomic = kv.atomic();
    for (let i = 0; i < count; i++) atomic.set(`k${i}`, value);
    await assertRejects(() => atomic.commit(), Error, "A transaction may have 1,000 operations");
  }
});

for (const [name, set] of Object.entries(SETS)) {
  Deno.test(`${name} honors keepTtl, and rejects two expiries`, async () => {
    await using kv = await connect();
    await kv.set("a", 1, { ttlMs: 600_000 });
    await set(kv, "a", Uint8Array.of(255), { keepTtl: true });
    const { value, ttlMs } = await kv.get("a");
    assertEquals([value, ttlMs > 0], [Uint8Array.of(255), true]);
    await using lock = await kv.lock("job");
    const lease = { id: 1 };
    for (const options of [{ keepTtl: true, ttlMs: 5 }, { lease, ttlMs: 5 }, { lease: lock }]) {
      await assertRejects(() => set(kv, "a", 3, options), TypeError, "Cannot use");
    }
  });
}

Deno.test("a write with a lease has the same result as one without", async () => {
  await using kv = await connect();
  await using lease = await kv.lease("{t}");
  const key = Uint8Array.of(...new TextEncoder().encode("{t}"), 255);
  const created = await kv.set(key, 1, { lease, ifRevision: 0 });
  const { revision } = await kv.get(key);
  assertEquals(created, { ok: true, revision, created: true });
  assertEquals(await kv.set(key, 1, { lease, ifRevision: 0 }), { ok: false, revision });
  assertEquals((await kv.increment(key, 2, { lease })).value, 3n);
  assertEquals(await kv.touch("{t}b", null, { lease }), { ok: true, found: false, revision: 0 });
  const items = { contentType: "application/x-redis-set+json", ifRevision: 0, lease };
  await assertRejects(() => kv.addItems("{t}s", ["a"], items), TypeError, "lease");
});

Deno.test("atomic().delete honors ifRevision, and reports the current revision", async () => {
  await using kv = await connect();
  const { revision } = await kv.set("a", 1);
  const conflict = await kv.atomic().delete("a", { ifRevision: revision + 1 }).commit();
  assertEquals(conflict, { ok: false, current: [{ key: "a", revision }] });
  assert((await kv.atomic().delete("a", { ifRevision: revision }).commit()).ok);
});

Deno.test("a get in a batch honors its own json option", async () => {
  await using kv = await connect();
  await kv.set("a", [1]);
  const results = await kv.batch([{ op: "get", key: "a", json: "text" }, { op: "get", key: "a" }]);
  assertEquals(results.map(({ entry }) => entry.value), ["[1]", [1]]);
});

Deno.test("with strict or a binary content type, a typed array is stored as bytes", async () => {
  await using kv = await connect();
  const vector = Float32Array.of(9, 0.5, -2).subarray(1);
  for (const set of Object.values(SETS)) {
    for (const options of [{ strict: true }, { contentType: "application/x-vector" }]) {
      await set(kv, "a", vector, options);
      assertEquals((await kv.get("a")).value, new Uint8Array(vector.slice().buffer));
      await kv.delete("a");
    }
    const asJson = { strict: true, contentType: "application/json" };
    await assertRejects(() => set(kv, "a", vector, asJson), TypeError, "would lose");
  }
});

Deno.test("no write takes a lease beside a TTL", async () => {
  await using kv = await connect();
  await using lease = await kv.lease("{t}");
  for (const write of [SETS["kv.set"], WRITES["kv.increment"], SENDS["queue.send"]]) {
    await assertRejects(() => write(kv, "{t}a", 1, { lease, ttlMs: 5000 }), TypeError, "both");
  }
  await assertRejects(() => kv.touch("{t}a", 5000, { lease }), TypeError, "both");
  assertEquals(await kv.count(), 0);
});

Deno.test("clear deletes nothing for an empty bound or a field that it does not use", async () => {
  await using kv = await connect();
  for (const key of ["a", "b"]) await kv.set(key, 1);
  for (
    const args of [
      [""],
      [new Uint8Array()],
      [undefined],
      [{}],
      [{ prefix: "" }],
      [{ start: "", end: "b" }],
      [{ start: "a", end: "" }],
      [{ start: "a", until: "b" }],
      [{ all: "false" }],
      [{ all: true, prefix: "a" }],
      [{ all: true, except: "a" }],
      ["a", { preview: true }],
    ]
  ) await assertRejects(() => kv.clear(...args), TypeError);
  assertEquals(await kv.count(), 2);
  assertEquals(await kv.clear({ all: true }), { deletedCount: 2 });
});
