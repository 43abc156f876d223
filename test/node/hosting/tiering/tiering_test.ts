// Tests of how a node's tiering connects its tiers to the background jobs.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import { Tiering } from "../../../../src/node/hosting/tiering/tiering.ts";
import { SimDisk } from "../../../sim/world/disk.ts";
import { CallLog, createLog, repeat } from "../../doubles.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

/** Creates tiering with one running tier, whose files and evictions are recorded. */
function createTiering(config = { budgetBytes: 1e9 }) {
  const [clock, calls] = [new VirtualClock(), new CallLog()];
  const disk = Object.assign(new SimDisk().mount(), { freeBytes: () => 1e12 });
  const platform = { clock, log: createLog().log };
  const space = { trackValues() {}, state: "ok", roomState: "ok", slackBytes: 1, floorBytes: 0 };
  const tiering = new Tiering(platform, config ?? undefined, { space, disk }, {});
  const tier = tiering.open(1, 1, NEWEST_LEVEL, NEWEST_LEVEL);
  Object.defineProperty(tier.machine.store, "evictableBytes", { value: 7 });
  Object.assign(tier, { evict: calls.spy("evict", false) });
  Object.assign(tier.values, calls.spies("collect", "destroy"));
  tier.start({ wantCheckpoint() {} });
  return { clock, calls, space, tiering, tier };
}

Deno.test("only running tiers are evictable, and none while the disk is full or stalled", () => {
  const { space, tiering } = createTiering();
  Object.defineProperty(tiering.open(2, 1, 1, 1).machine.store, "evictableBytes", { value: 100 });
  assertEquals(tiering.measureEvictable(), 7);
  space.roomState = "short";
  assertEquals(tiering.measureEvictable(), 0);
  const stalled = createTiering().tiering;
  Object.defineProperty(stalled.valueStore, "isWriteStalled", { value: true });
  assertEquals(stalled.measureEvictable(), 0);
});

Deno.test("a removed replica loses its tier, its files and those of its predecessors", async () => {
  const { clock, calls, tiering } = createTiering();
  let kept;
  const replicas = [[1, 4], [1, 5], [1, 6], [2, 4]];
  tiering.valueStore.removeOrphans = (keeps) => kept = replicas.filter((ids) => keeps(...ids));
  repeat(2, () => tiering.remove(1, 5));
  tiering.budget.usedBytes = 1000;
  tiering.limitData(0);
  await clock.advance();
  assertEquals([calls.takeNames(), kept], [["destroy"], [[1, 6], [2, 4]]]);
  assertEquals(tiering.measureEvictable(), 0);
});
