// Tests which records a cache rule may evict.

import { assertEquals } from "@std/assert";
import { isCacheEntry } from "../../src/base/cache_rules.ts";
import { LIBRARIES_KEY, toLibraryKey } from "../../src/base/library_keys.ts";

Deno.test("a rule for all Redis databases evicts no function library", () => {
  const rules = [{ prefix: "redis-select-", policy: "allkeys-lru" }] as const;
  const keys = ["redis-select-1/k", LIBRARIES_KEY, toLibraryKey(`${LIBRARIES_KEY}/app`, "f")];
  const evicted = keys.filter((key) => isCacheEntry(rules, { key, contentType: "text/plain" }));
  assertEquals(evicted, ["redis-select-1/k"]);
});
