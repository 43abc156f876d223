// Tests which keys `kv follow` lets the target of a migration lack.

import { assertEquals, assertMatch } from "@std/assert";
import { REDIS_TEXT_TYPE, TEXT_TYPE } from "../../src/base/content_type.ts";
import { CacheRuleTracker } from "../../src/cli/cache_rules.ts";
import { RuleCopier } from "../../src/cli/follow/rule_copier.ts";

const ALL = { prefix: "", policy: "allkeys-lru" };

Deno.test("a target may lack only what the source's rules let it evict too", () => {
  const notes = [];
  const sourceCaches = [{ ...ALL, redisOnly: true }, { ...ALL, prefix: "page:" }];
  const state = { sourceCaches, targetCaches: [ALL] };
  const copier = new RuleCopier({}, {}, state, (line) => notes.push(line));
  const isEntry = copier.createEntryTest();
  assertEquals(
    [["page:1", TEXT_TYPE], ["order:1", TEXT_TYPE], ["session:1", REDIS_TEXT_TYPE]]
      .map(([key, contentType]) => isEntry({ key, contentType })),
    [true, false, true],
  );
  assertEquals(["page:1", "order:1"].map((key) => copier.excusesEviction(key)), [true, false]);
  copier.warnOfWiderRules();
  assertMatch(notes.join(), /may evict keys that the old one keeps.*"" allkeys-lru/s);
});

Deno.test("a node with a stale map does not bring back a removed rule", async () => {
  const tracker = new CacheRuleTracker({});
  tracker.offer([], 8);
  tracker.offer([ALL], 7);
  assertEquals(await tracker.read(), []);
});
