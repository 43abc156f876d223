// Tests of the sampling of hot keys, and of how the members' samples are merged.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { HOT_SAMPLING_MS_MAX, HOT_SAMPLINGS_MAX } from "../../../src/base/limits.ts";
import { encodeJsonResponse } from "../../../src/node/peer/peer_codec.ts";
import { HotKeys } from "../../../src/node/report/hot_keys.ts";
import { A, B, C, createMap, createTopology } from "../fake_members.ts";
import { createVirtualTime } from "../job_harness.ts";

const count = (key, reads, writes = 0) => ({ key, reads, writes });
const sampleOf = (durationMs, total, ...keys) => ({ ok: true, durationMs, total, keys });

/** Creates the sampler of node a. The other members respond with their element of `samples`. */
function createSampler(samples = {}, { leader, versions = {}, map = createMap() } = {}) {
  const { scheduler, clock } = createVirtualTime();
  const load = { setSampler: (sampler) => load.sampler = sampler };
  const hotKeys = new HotKeys({
    memberHealth: { isReplaced: () => false },
    clock,
    nodeId: A,
    hosting: { load },
    topology: createTopology(map ?? undefined),
    leaders: { leaderOf: () => leader },
    transport: {
      versionOf: (nodeId) => nodeId in versions ? versions[nodeId] : NEWEST_LEVEL,
      request: (to) =>
        to in samples
          ? { kind: "responded", body: encodeJsonResponse(samples[to]) }
          : { kind: "unknown" },
    },
  });
  return {
    hotKeys,
    load,
    scheduler,
    find: (limit = 9) => scheduler.settle(hotKeys.find(500, limit)),
  };
}

Deno.test("accesses are sampled until the last sampling ends, for a bounded time", async () => {
  const { hotKeys, load, scheduler } = createSampler();
  const [short, long] = [hotKeys.sample(100), hotKeys.sample(10 * HOT_SAMPLING_MS_MAX)];
  load.sampler.add("k", true);
  assertEquals(await scheduler.settle(short), sampleOf(100, 1, count("k", 0, 1)));
  load.sampler.add("k", false);
  assertEquals(await scheduler.settle(long), sampleOf(HOT_SAMPLING_MS_MAX, 2, count("k", 1, 1)));
  assertEquals(load.sampler, undefined);
});

Deno.test("samplings beyond the limit, or without a map, are rejected", async () => {
  const { hotKeys, scheduler, find } = createSampler();
  const samplings = Array.from({ length: HOT_SAMPLINGS_MAX + 1 }, () => hotKeys.sample(100));
  assertEquals((await find()).code, "overloaded");
  const results = await scheduler.settle(Promise.all(samplings));
  assertEquals(results.slice(-2).map(({ code }) => code), [undefined, "overloaded"]);
  assertEquals((await createSampler({}, { map: null }).find()).code, "unavailable");
});

Deno.test("the members' samples are summed as rates", async () => {
  const samples = {
    [B]: sampleOf(500, 20, count("cold", 1), count("hot", 4, 2)),
    [C]: sampleOf(2000, 120, count("hot", 10, 16)),
  };
  const rates = { readsPerSecond: 13, writesPerSecond: 12, share: 0.25 };
  assertEquals(await createSampler(samples, { leader: A }).find(1), {
    ok: true,
    accessesPerSecond: 100,
    keys: [{ key: "hot", partition: 1, leader: "a", ...rates }],
    unknown: [],
  });
});

Deno.test("a key's leader is the busiest member if the cached one is silent or unknown", async () => {
  const samples = { [C]: sampleOf(500, 9, count("other", 0), count("hot", 0, 2)) };
  for (const leader of [B, undefined]) {
    assertEquals((await createSampler(samples, { leader }).find(1)).keys[0].leader, "c");
  }
});

Deno.test("members that are silent, unlinked, busy or garbled are listed as unknown", async () => {
  const good = sampleOf(500, 1, count("k", 1));
  const unknownWith = async (sample, versions) =>
    (await createSampler({ [B]: good, ...sample && { [C]: sample } }, { versions }).find()).unknown;
  const wrongs = [{ ok: false }, { durationMs: 0 }, { keys: "k" }, { keys: [null] }];
  for (const wrong of wrongs) assertEquals(await unknownWith({ ...good, ...wrong }), ["c"]);
  assertEquals(await unknownWith(undefined, { [B]: undefined }), ["b", "c"]);
});
