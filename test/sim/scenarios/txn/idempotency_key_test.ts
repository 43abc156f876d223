// Tests that every write of the SDK applies once under its `idempotencyKey`.

import { assertEquals, assertRejects } from "@std/assert";
import { withSdkCluster } from "../checked_cluster.ts";

const LIST = "application/x-redis-list+json";
const put = (key) => ({ op: "put", key, value: 1 });

/** Writes of one order, which all get the same options. */
const WRITES = {
  set: (kv, options) => kv.set("a", 1, options),
  touch: (kv, options) => kv.touch("a", 1e9, options),
  increment: (kv, options) => kv.increment("a", 60, options),
  counter: (kv, options) => kv.counter("visits").add(1, options),
  addItems: (kv, options) =>
    kv.addItems("list", ["x"], { ...options, contentType: LIST, ifRevision: 0 }),
  atomic: (kv, options) =>
    kv.atomic().increment("charged", 60).increment("stock", -1).commit(options),
  txn: (kv, options) => kv.txn({ then: [{ op: "append", key: "log", value: "x" }] }, options),
  batch: (kv, options) => kv.batch([put("b"), put("b"), put("c/1"), put("c/2")], options),
  delete: (kv, options) => kv.delete("c/1", options),
  clear: (kv, options) => kv.clear("c/", options),
  send: (kv, options) => kv.queue("mail").send("hello", options),
  delayed: (kv, options) => kv.queue("later").send("hello", { ...options, delayMs: 60_000 }),
  rateLimit: (kv, options) => kv.rateLimit("login", { ...options, limit: 5, windowMs: 1e9 }),
  transact: (kv, options) => kv.transact((tx) => void tx.increment("sold"), options),
};

async function listRevisions(kv) {
  return (await Array.fromAsync(kv.list({}, { keysOnly: true }))).map((
    { key, revision },
  ) => [key, revision]);
}

Deno.test("every write that another client repeats after a crash returns its first result", () =>
  withSdkCluster({ nodes: 5, partitions: 4 }, async ({ cluster, connect }) => {
    const options = { idempotencyKey: "Bestellung № 17" };
    const writeAll = async () => {
      await using kv = await connect({ strict: true });
      const results = {};
      for (const [name, write] of Object.entries(WRITES)) results[name] = await write(kv, options);
      return { results, revisions: await listRevisions(kv) };
    };
    const first = await writeAll();
    cluster.nodes[0].crash();
    assertEquals(await writeAll(), first);

    await using kv = await connect();
    assertEquals((await kv.getMany(["charged", "sold", "log"])).map(({ value }) => value), [
      "60",
      "1",
      "x",
    ]);
    await assertRejects(() => kv.increment("a", 61, options), Error, "idempotency-key-reused");
    assertEquals((await kv.increment("a", 60, { idempotencyKey: "order 18" })).value, 121n);
    await kv.batch([put("long")], { idempotencyKey: "k".repeat(175) });
    await assertRejects(() => kv.set("a", 1, { idempotencyKey: "k".repeat(181) }), RangeError);

    const message = await kv.queue("mail").tryReceive();
    const steps = [message.extend, message.done, message.done];
    for (const step of steps) assertEquals(await step(options), true);
    assertEquals(await kv.queue("mail").size(), 0);
  }));
