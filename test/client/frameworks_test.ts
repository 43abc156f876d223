// Checks the client under the rules of Next.js: its prerenders, and its Edge runtime.

import { assertEquals, assertRejects, assertStrictEquals } from "@std/assert";
import { countedSignal } from "./stubs.ts";
import { FakeCluster, Gate } from "./fake_cluster.ts";
import { AsyncLocalStorage } from "node:async_hooks";

const STALE = { consistency: "stale" };
const ABORTS = [
  Object.assign(new Error("dynamic"), { digest: "DYNAMIC_SERVER_USAGE" }),
  Object.assign(new Error("complete"), { digest: "HANGING_PROMISE_REJECTION" }),
  Object.assign(new Error("static"), { code: "NEXT_STATIC_GEN_BAILOUT" }),
  { $$typeof: Symbol.for("react.postpone") },
];

function replace(owner, name, value): Disposable {
  const before = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { value, configurable: true });
  const restore = () => before ? Object.defineProperty(owner, name, before) : delete owner[name];
  return { [Symbol.dispose]: restore };
}

Deno.test("a framework's abort reaches it after one request, and no node counts as failed", async () => {
  for (const abort of ABORTS) {
    const cluster = Object.assign(new FakeCluster(), { showsBatches: true });
    let aborted;
    const fetch = (url, init) =>
      aborted?.push(url) ? Promise.reject(abort) : cluster.fetch(url, init);
    await using kv = await cluster.connect({ fetch, hedgeAfterMs: 1000 });
    const calls = [
      () => cluster.connect({ fetch }),
      () => kv.get("k"),
      () => kv.get("k", STALE),
      () => kv.getMany(["k", "l"]),
      () => kv.set("k", 1),
      () => Array.fromAsync(kv.list("k")),
      () => kv.transact((tx) => tx.get("k")),
      () => kv.lock("k"),
      () => kv.watch({ key: "k" }).ready,
    ];
    for (const call of calls) {
      aborted = [];
      assertStrictEquals(await call().catch((error) => error), abort, `${call}`);
      assertEquals(aborted.filter((url) => !url.endsWith("/health/live")).length, 1, `${call}`);
    }
    aborted = undefined;
    await kv.get("k");
    assertEquals(cluster.seen.map(({ node }) => node), [cluster.leader]);
  }
});

Deno.test("a prerender's abort does not reach a request whose call waits behind it", async () => {
  const cluster = Object.assign(new FakeCluster(1), { showsBatches: true });
  const prerender = new AsyncLocalStorage();
  const [sent, ended] = [new Gate(), new Gate()];
  const fetch = async (url, init) => {
    if (!prerender.getStore()) return await cluster.fetch(url, init);
    sent.open();
    await ended.pass();
    throw ABORTS[1];
  };
  await using kv = await cluster.connect({ fetch });
  const page = prerender.run(true, () => kv.get("k"));
  await sent.pass();
  const request = kv.get("k");
  ended.open();
  assertStrictEquals(await assertRejects(() => page), ABORTS[1]);
  assertEquals((await request).revision, 0);
});

Deno.test("a read uses neither random numbers nor the date before its first request", async () => {
  const cluster = Object.assign(new FakeCluster(), { showsBatches: true });
  const fetch = (url) =>
    url.endsWith("/cluster")
      ? Promise.resolve(Response.json(cluster.map()))
      : Promise.reject(ABORTS[1]);
  await (await cluster.connect()).close();
  const used = [];
  using _random = replace(Math, "random", () => used.push("Math.random"));
  using _bytes = replace(crypto, "getRandomValues", () => used.push("getRandomValues"));
  using _date = replace(Date, "now", () => used.push("Date.now"));
  await using kv = await cluster.connect({ fetch });
  await Promise.allSettled([
    kv.get("k"),
    kv.get("k", STALE),
    kv.count("k"),
    Array.fromAsync(kv.list("k", STALE)),
    kv.transact((tx) => tx.get("k")),
  ]);
  assertEquals(used, []);
});

Deno.test("without AbortSignal.any, a signal aborts a list and keeps no listener", async () => {
  const cluster = new FakeCluster(1);
  await using kv = await cluster.connect();
  using _any = replace(AbortSignal, "any", undefined);
  const { signal, abort, listeners } = countedSignal();
  await Array.fromAsync(kv.list("k", { signal }));
  assertEquals(listeners(), 0);
  cluster.fate = () => (setTimeout(abort), new Promise(() => {}));
  assertEquals(
    (await assertRejects(() => Array.fromAsync(kv.list("k", { signal })))).code,
    "aborted",
  );
});
