// Tests the eviction job: its choice of partitions, and the back-pressure on it and on apply.

import { assert, assertEquals } from "@std/assert";
import { EVICTION_WAIT_MS_MAX } from "../../src/base/limits.ts";
import { Eviction } from "../../src/node/hosting/tiering/eviction.ts";
import { MemoryBudget } from "../../src/node/hosting/tiering/memory_budget.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/clock.ts";

class Fixture {
  readonly scheduler = new Scheduler();
  readonly budget = new MemoryBudget(6400);
  readonly room = Promise.withResolvers<void>();
  readonly buffers = { hasRoom: true, isWriteStalled: false, whenRoom: () => this.room.promise };
  readonly eviction = new Eviction(
    new SimClock(new Incarnation(this.scheduler, "node")),
    this.budget,
    this.buffers,
    { admitsEviction: () => true },
  );

  /** Adds a partition that frees 100 bytes per step, down to `pinnedBytes`. */
  add(hotBytes: number, pinnedBytes = 0) {
    const tier = {
      hotBytes,
      steps: 0,
      evict: () => {
        tier.steps++;
        if (tier.hotBytes <= pinnedBytes) return false;
        tier.hotBytes -= 100;
        this.budget.usedBytes -= 100;
        return true;
      },
    };
    this.budget.usedBytes += hotBytes;
    this.eviction.changed(tier, hotBytes);
    return tier;
  }
}

Deno.test("eviction takes from the largest partitions, and only beyond the budget", async () => {
  const fixture = new Fixture();
  const tiers = [fixture.add(300), fixture.add(6000)];
  await fixture.scheduler.runFor(10);
  assertEquals(tiers.map(({ steps }) => steps), [0, 0]);
  tiers.push(fixture.add(4000));
  await fixture.scheduler.runFor(10);
  assertEquals(tiers.map(({ hotBytes }) => hotBytes), [300, 3000, 3000]);
});

Deno.test("eviction rests when everything left is pinned, and apply does not wait for it", async () => {
  const { scheduler, eviction, tier } = withTier(9000, 8000);
  await scheduler.runFor(10);
  const { steps } = tier;
  eviction.tick();
  assertEquals(eviction.waitIfBehind(), undefined);
  await scheduler.runFor(10);
  assertEquals([tier.hotBytes, tier.steps], [8000, steps]);
});

Deno.test("apply waits until eviction has caught up", async () => {
  const { scheduler, eviction, budget } = withTier(9000);
  await scheduler.settle(eviction.waitIfBehind()!);
  assert(!budget.isOverrun && scheduler.nowMs < EVICTION_WAIT_MS_MAX);
});

Deno.test("full write buffers stop eviction, and delay apply only once", async () => {
  const { scheduler, eviction, buffers, room, tier } = withTier(9000);
  buffers.hasRoom = false;
  await scheduler.settle(eviction.waitIfBehind()!);
  assertEquals([tier.steps, eviction.waitIfBehind()], [0, undefined]);
  buffers.hasRoom = true;
  room.resolve();
  await scheduler.runFor(10);
  assertEquals(tier.hotBytes, 6300);
});

Deno.test("replay waits for a slow disk without a time limit, but not for a full one", async () => {
  const { scheduler, eviction, buffers } = withTier(9000);
  eviction.isReplaying = true;
  buffers.hasRoom = false;
  let hasEnded = false;
  eviction.waitIfBehind()!.then(() => hasEnded = true);
  await scheduler.runFor(20 * EVICTION_WAIT_MS_MAX);
  assertEquals(hasEnded, false);
  buffers.isWriteStalled = true;
  await scheduler.runFor(2 * EVICTION_WAIT_MS_MAX);
  assertEquals(hasEnded, true);
});

function withTier(hotBytes: number, pinnedBytes = 0) {
  const fixture = new Fixture();
  return { ...fixture, tier: fixture.add(hotBytes, pinnedBytes) };
}
