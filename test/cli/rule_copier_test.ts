// Tests how `kv follow` copies cache rules, and which keys it lets the target lack.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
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

Deno.test("a rule that the source drops during an interrupted copy leaves the target", async () => {
  const own = { ...ALL, prefix: "own/" };
  let [sourceRules, targetRules] = [[{ ...ALL, prefix: "cart/" }], [own]];
  const setCache = (prefix, policy) => {
    targetRules = targetRules.filter((rule) => rule.prefix !== prefix);
    if (policy === null) return Promise.resolve();
    targetRules.push({ prefix, policy });
    return Promise.reject(new Error("the response was lost"));
  };
  const listView = () => ({ epoch: 1, members: [{ http: "target" }], caches: targetRules });
  const context = {
    timeoutMs: 1000,
    endpoints: ["http://target"],
    fetch: () => Promise.resolve(Response.json(listView())),
    kv: () => ({ admin: { setCache } }),
  };
  const source = { api: { readCacheRules: () => sourceRules } };
  let saved = {};
  const runTool = (state = structuredClone(saved)) =>
    new RuleCopier(source, { context }, state, () => {}).copy(() => saved = structuredClone(state));
  await assertRejects(() => runTool(), Error, "the response was lost");
  sourceRules = [];
  await runTool();
  assertEquals(targetRules, [own]);
});

Deno.test("a node with a stale map does not bring back a removed rule", async () => {
  const tracker = new CacheRuleTracker({});
  tracker.offer([], 8);
  tracker.offer([ALL], 7);
  assertEquals(await tracker.read(), []);
});
