// Tests how stale reads and lists are routed to a client's caches or to the cluster.

import { assertEquals } from "@std/assert";
import { AgeClock } from "../../../src/client/cache/cache_state.ts";
import { CacheRegistry } from "../../../src/client/cache/registry.ts";

const STALE = { consistency: "stale" };
const PAGE = { entries: [{ key: "a" }, { key: "b" }], last: "b", cursor: "polled" };
const missing = { refreshIfDue() {}, get() {}, list() {}, note() {} };
const toCluster = (...given) => given;

/** Returns a registry of caches that serve nothing, except through the given methods. */
function registryOf(...caches) {
  const registry = new CacheRegistry(new AgeClock(() => 5, () => 6));
  for (const cache of caches) registry.all.add({ ...missing, ...cache });
  return registry;
}

Deno.test("a cached list has one page, with a cursor only if keys remain", async () => {
  for (const [last, cursor] of [["b", "key:Yg"], [undefined, null]]) {
    const list = registryOf({}, { list: () => ({ ...PAGE, last }) }).list({}, STALE);
    assertEquals(await Array.fromAsync(list.pages()), [{ entries: PAGE.entries, cursor }]);
    assertEquals([await Array.fromAsync(list), list.watchCursor], [PAGE.entries, "polled"]);
  }
});

Deno.test("a linearizable list, a snapshot and the cluster's cursor bypass the caches", () => {
  const registry = registryOf({ list: () => PAGE });
  for (
    const options of [
      {},
      { ...STALE, cursor: "AQ" },
      { ...STALE, snapshot: true },
    ]
  ) {
    assertEquals(registry.list({ prefix: "p" }, options, toCluster), [
      { prefix: "p" },
      options,
    ]);
  }
});

Deno.test("the cluster continues after a cache's cursor with narrower bounds", () => {
  const registry = registryOf({}, {});
  for (const [reverse, bound] of [[undefined, { start: "b\0" }], [true, { end: "b" }]]) {
    const asked = registry.list({ prefix: "" }, { ...STALE, reverse, cursor: "key:Yg" }, toCluster);
    assertEquals(asked, [{ prefix: "", ...bound }, { ...STALE, reverse }]);
  }
});
