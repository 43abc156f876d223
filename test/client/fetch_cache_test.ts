// Checks that the client works in a framework that caches the responses of `fetch`.

import { assertEquals } from "@std/assert";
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
