// Tests how the tokens of a node share its script cache.

import { assertEquals } from "@std/assert";
import { REDIS_SCRIPTS_MAX, REDIS_SCRIPTS_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { ScriptCache } from "../../../src/redis/lua/script_cache.ts";

/** Creates a cache in which each owner has loaded its number of scripts, and a log of evictions. */
function createCache(counts) {
  const displaced = [];
  const cache = new ScriptCache({
    digestOf: (text) => String(text),
    onDisplaced: ({ digest }, owner, by) => displaced.push(`${digest} of ${owner} by ${by}`),
  });
  for (const [owner, count] of Object.entries(counts)) {
    for (let i = 0; i < count; i++) cache.add(`${owner}${i}`, owner);
  }
  const listCached = (...digests) => digests.filter((digest) => cache.peek(digest));
  return { cache, displaced, listCached };
}

const HALF = REDIS_SCRIPTS_MAX / 2;

Deno.test("the token with the most scripts loses its oldest, and is reported", () => {
  const { cache, displaced, listCached } = createCache({ a: 1, b: REDIS_SCRIPTS_MAX - 2, c: 1 });
  cache.add("new", "c");
  assertEquals(
    [listCached("a0", "b0", "b1", "c0"), displaced],
    [["a0", "b1", "c0"], ["b0 of b by c"]],
  );
});

Deno.test("of two equal shares, the token that loads a script loses its own", () => {
  for (const [by, kept] of [["a", "b0"], ["b", "a0"]]) {
    const { cache, displaced, listCached } = createCache({ a: HALF, b: HALF });
    cache.add("new", by);
    assertEquals([listCached("a0", "b0"), displaced], [[kept], []]);
  }
});

Deno.test("a script that another token has used outlives the claim of its loader", () => {
  const { cache, displaced, listCached } = createCache({ a: REDIS_SCRIPTS_MAX });
  cache.use("a0", "b");
  cache.add("new", "b");
  assertEquals([listCached("a0", "a1", "a2"), displaced], [["a0", "a2"], ["a1 of a by b"]]);
});

Deno.test("a cache that is too large evicts from the token with the most bytes left", () => {
  const { cache, displaced } = createCache({ many: 9 });
  // Only the length of a text matters here.
  const load = (name, tenths) =>
    cache.add(
      { length: REDIS_SCRIPTS_SIZE_BYTES_MAX * tenths / 10, toString: () => name },
      name[0],
    );
  for (const [name, tenths] of [["b0", 5], ["a0", 5.5], ["a1", 5.2], ["c0", 4], ["c1", 4]]) {
    load(name, tenths);
  }
  cache.add("small", "many");
  assertEquals(displaced, ["a1 of a by c", "c0 of c by many"]);
});

Deno.test("a flushed script is cached anew, and a token without scripts has nothing to flush", () => {
  const { cache, listCached } = createCache({ a: 2, b: 1 });
  cache.flush("other");
  cache.flush("a");
  assertEquals([listCached("a0", "a1", "b0"), cache.use("a0", "a")], [["b0"], undefined]);
  assertEquals(cache.add("a0", "a") === cache.add("a0", "b"), true);
  assertEquals(listCached("a0"), ["a0"]);
});
