// Tests that no method ignores an argument, and that harmless arguments cause no warning.

import { assertEquals, assertRejects } from "@std/assert";
import { splitAddresses } from "../../src/client/calls/addresses.ts";
import { FakeCluster } from "./fake_cluster.ts";

/** Returns the warnings that `use` causes. */
async function collectWarnings(use, strict = false) {
  const warnings = [];
  const log = (level, _, { error }) => level === "warn" && warnings.push(error);
  await using kv = await new FakeCluster().connect({ strict, hooks: { log } });
  await use(kv);
  return warnings;
}

const callback = () => {};
const release = async (held) => await (await held).release();

const HABITS = [
  [(kv) => kv.set("a", 1, "EX", 60), "{ ttlMs"],
  [(kv) => kv.set("a", 1, 60_000), "{ ttlMs"],
  [(kv) => kv.set("a", 1, new Date()), "{ ttlMs"],
  [(kv) => kv.set("a", 1, undefined, 60), "{ ttlMs"],
  [(kv) => kv.increment("n", 1, 60), "{ ttlMs"],
  [(kv) => kv.atomic().set("a", 1, 60), "{ ttlMs"],
  [(kv) => kv.transact((tx) => tx.set("a", 1, "PX", 5)), "{ ttlMs"],
  [(kv) => kv.delete("a", "b", "c"), "one key"],
  [(kv) => kv.delete("a", new Uint8Array(3)), "one key"],
  [(kv) => kv.atomic().delete("a", "b"), "each key"],
  [(kv) => kv.transact((tx) => tx.delete("a", "b")), "each key"],
  [(kv) => kv.get("a", "b"), "getMany"],
  [(kv) => kv.get("a", callback), "no callback"],
  [(kv) => kv.get("a", new AbortController().signal), "{ signal }"],
  [(kv) => release(kv.lock("a", callback)), "await using"],
  [(kv) => release(kv.lock("a", {}, callback)), "await using"],
  [(kv) => kv.watch({ key: "a" }, callback).close(), "for await"],
  [(kv) => kv.count("a", "z"), "one object"],
  [(kv) => kv.transact(callback, 5000), "timeoutMs"],
  [(kv) => kv.atomic(callback), "no callback"],
  [(kv) => kv.counter("n", { initial: 5 }), "no further argument"],
  [(kv) => kv.counter("n").reset(5), "{ ifRevision }"],
  [(kv) => kv.queue("q", callback), "receive()"],
  [(kv) => kv.queue("q").send(1, 5000), "{ delayMs }"],
];

Deno.test("a stray argument throws with the right spelling, and nothing is written", async () => {
  await using kv = await new FakeCluster().connect();
  const { revision } = await kv.set("a", 0);
  for (const [call, advice] of HABITS) {
    await assertRejects(() => Promise.try(call, kv), TypeError, advice, `${call}`);
  }
  assertEquals([await kv.count(), (await kv.get("a")).revision], [1, revision]);
});

Deno.test("a method that returns a promise rejects it instead of throwing", async () => {
  await using kv = await new FakeCluster().connect();
  const calls = [kv.get("a", 1), kv.set("a", 1, 1), kv.delete("a", 1), kv.transact(callback, 1)];
  await Promise.all(calls.map((call) => assertRejects(() => call, TypeError)));
});

Deno.test("falsy options and the arguments of map and forEach cause no warning", async () => {
  const warnings = await collectWarnings(async (kv) => {
    const [keys, queue, atomic] = [["x", "y"], kv.queue("q"), kv.atomic()];
    for (const none of [false, 0, "", undefined]) await kv.set("x", 1, none);
    for (const method of [kv.get, kv.delete, kv.count, kv.counter, kv.queue]) {
      await Promise.all(keys.map(method, kv));
    }
    await Promise.all(keys.map(queue.send, queue));
    keys.forEach(atomic.delete, atomic);
    await kv.transact((tx) => new Set(keys).forEach(tx.delete, tx));
  }, true);
  assertEquals(warnings, []);
});

Deno.test("another store's option name throws, and causes no warning", async () => {
  const given = { timeout: 5 };
  for (
    const call of [
      (kv) => kv.get("a", given),
      (kv) => kv.delete("a", given),
      (kv) => kv.count("a", given),
      (kv) => kv.clear("a", given),
      (kv) => kv.list("a", given),
      (kv) => kv.lock("a", given),
      (kv) => kv.tryLock("a", given),
      (kv) => kv.lease("a", given),
      (kv) => kv.leader("a", given),
      (kv) => kv.queue("a", given),
      (kv) => kv.set("a", 1, given),
      (kv) => kv.touch("a", 1000, given),
      (kv) => kv.increment("a", 1, given),
      (kv) => kv.getMany(["a"], given),
      (kv) => kv.items("a", given).next(),
      (kv) => kv.addItems("a", [], { ...given, contentType: "application/json" }),
      (kv) => kv.batch([{ op: "get", key: "a" }], given),
      (kv) => kv.atomic().set("a", 1).commit(given),
      (kv) => kv.changes({ prefix: "a" }, given),
      (kv) => kv.watch({ prefix: "a" }, given).close(),
      (kv) => kv.rateLimit("a", { ...given, limit: 1, windowMs: 1000 }),
      (kv) => kv.admin.view(given),
    ]
  ) {
    const errors = [];
    const warnings = await collectWarnings((kv) =>
      Promise.try(call, kv).catch(({ message }) => errors.push(message))
    );
    const expected = ['Unknown option "timeout": it is called timeoutMs'];
    assertEquals([...errors, ...warnings], expected, `${call}`);
  }
});

Deno.test("addresses may be separated by commas, and a path prefix may contain one", () => {
  assertEquals(splitAddresses("a:1, b:2,"), ["a:1", "b:2"]);
  assertEquals(splitAddresses("http://a:1,b:2"), ["http://a:1", "b:2"]);
  assertEquals(splitAddresses("https://a/x,y,https://b/"), ["https://a/x,y", "https://b/"]);
});
