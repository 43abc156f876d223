// Tests that mass expiry and range deletion wait for the readers of the watch history, and for
// consistent cuts.

import { assert, assertEquals } from "@std/assert";
import { CUT_LAG_MS_MAX, HISTORY_EVENTS_MAX } from "../../../../src/base/limits.ts";
import { meterRequests } from "../../world/cpu_meter.ts";
import { OPTIONS, put, txn, withServices } from "../../drivers/service_calls.ts";

/** More keys than the history holds changes. */
const KEYS = 1.25 * HISTORY_EVENTS_MAX;
const BATCH = 4096;
const ALL = { kind: "prefix", prefix: "" };

for (const [cause, place] of [["expiry", 1], ["range deletion", 0]]) {
  const role = place === 0 ? "leader" : "follower";
  Deno.test(`a slow reader of a ${role} misses nothing of a large ${cause}`, () =>
    withServices({ partitions: 1 }, async ({ apis, leaderOf, sleep }) => {
      const api = apis[(leaderOf(1) + place) % 3];
      const expiry = cause === "expiry" ? { kind: "after", ttlMs: 3000 } : { kind: "none" };
      let revision;
      for (let at = 0; at < KEYS; at += BATCH) {
        const puts = Array.from({ length: BATCH }, (_, i) => put(`${at + i}`, "", { expiry }));
        revision = (await api.write(txn(puts), undefined, OPTIONS)).applied.appliedIndex;
      }
      if (cause !== "expiry") void api.clear(1, "", undefined, undefined, OPTIONS);
      let count = 0;
      for (let position = { revision, subIndex: 0xffffffff }; count < KEYS; await sleep(100)) {
        const batch = await api.events(1, position, ALL, true).result;
        assert(batch.ok, `after ${count} changes: ${batch.detail}`);
        count += batch.events.length;
        position = batch.position;
      }
      assertEquals(count, KEYS);
    }));
}

Deno.test("cuts are in time for a backup while a mass expiry uses all of the CPU", () =>
  withServices({ partitions: 8 }, async ({ apis, cluster, sleep, timed }) => {
    const { nodes, scheduler } = cluster;
    const [api] = apis;
    const dueMs = scheduler.nowMs + 20_000;
    for (let at = 0; at < 160_000; at += BATCH) {
      const expiry = { kind: "after", ttlMs: Math.round(dueMs - scheduler.nowMs) };
      const puts = Array.from({ length: BATCH }, (_, i) => put(`${at + i}`, "", { expiry }));
      // The invariants would copy every partition for each transaction across them.
      for (const part of Map.groupBy(puts, ({ key }) => api.partitionOf(key)).values()) {
        assert((await api.write(txn(part), undefined, OPTIONS)).ok);
      }
    }
    await sleep(dueMs - scheduler.nowMs);
    using _ = meterRequests(scheduler, new Map(nodes.map(({ name }) => [name, { slowdown: 8 }])));
    for (let i = 0; i < 3; i++) {
      await sleep(500);
      const cut = await timed(api.takeConsistentCut(OPTIONS));
      // The first cut starts the pacing, so it may need a second attempt.
      const boundMs = i === 0 ? CUT_LAG_MS_MAX : CUT_LAG_MS_MAX / 2;
      assert(cut.ok && cut.ms < boundMs, `cut ${i} took ${cut.ms} ms`);
    }
  }));
