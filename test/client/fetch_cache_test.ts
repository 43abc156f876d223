// Checks that the client works in a framework that caches the responses of `fetch`.

import { assertEquals, assertRejects, assertStrictEquals } from "@std/assert";
import { FakeCluster } from "./fake_cluster.ts";

/** Wraps `fetch` as Next.js 14 does: it keeps every successful response unless it is told not to. */
function cacheResponses(fetcher) {
  const kept = new Map();
  return async (url, init) => {
    if (init.cache === "no-store") return await fetcher(url, init);
    const key = JSON.stringify([url, init.method, init.body]);
    if (!kept.has(key)) kept.set(key, await fetcher(url, init));
    return kept.get(key).clone();
  };
}

Deno.test("every kind of read sees the latest write behind a caching fetch", async () => {
  const cluster = new FakeCluster();
  await using writer = await cluster.connect();
  await using kv = await cluster.connect({ fetch: cacheResponses(cluster.fetch) });
  for (const price of [1, 2, 3]) {
    await writer.set("price", price);
    const entries = [
      await kv.get("price"),
      ...await kv.getMany(["price", "price"]),
      ...await Array.fromAsync(kv.list({ prefix: "price" })),
    ];
    assertEquals(entries.map(({ value }) => value), [price, price, price, price]);
  }
});

Deno.test("the error with which Next.js ends a static render reaches it unchanged", async () => {
  const cluster = new FakeCluster();
  const bailout = Object.assign(new Error("dynamic"), { digest: "DYNAMIC_SERVER_USAGE" });
  let isStatic = true;
  const fetch = (url, init) => isStatic ? Promise.reject(bailout) : cluster.fetch(url, init);
  assertStrictEquals(await assertRejects(() => cluster.connect({ fetch })), bailout);
  isStatic = false;
  await using kv = await cluster.connect({ fetch });
  isStatic = true;
  assertStrictEquals(await assertRejects(() => kv.get("price")), bailout);
});
