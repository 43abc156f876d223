// Tests the eviction job: its choice of partitions, and the back-pressure on it and on apply.

import { assert, assertEquals } from "@std/assert";
import { EVICTION_WAIT_MS_MAX } from "../../../../src/base/limits.ts";
import { Eviction } from "../../../../src/node/hosting/tiering/eviction.ts";
import { MemoryBudget } from "../../../../src/node/hosting/tiering/memory_budget.ts";
import { Incarnation, Scheduler, SimClock } from "../../../sim/world/clock.ts";
import { createStub, peek } from "../../doubles.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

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

/** Creates a job with a budget of 6,400 bytes, and a tier whose steps free 100 bytes. */
function createJob(usedBytes, stepMs = 0) {
  const clock = new VirtualClock();
  const budget = Object.assign(new MemoryBudget(6400), { usedBytes });
  const state = { hasRoom: true, whenRoom: createStub(), leastBytes: 0 };
  const admitsEviction = () => budget.usedBytes > state.leastBytes;
  const eviction = new Eviction(clock, budget, state, { admitsEviction });
  const evict = () => (clock.nowMs += stepMs, budget.usedBytes -= 100, true);
  return { clock, budget, state, eviction, tier: { hotBytes: 1, evict } };
}

Deno.test("one run starts once the growth since the last run adds up to a batch", async () => {
  const { clock, budget, eviction, tier } = createJob(0);
  for (let round = 0; round < 2; round++) {
    budget.usedBytes = 6500;
    const runs = [99, 1, 100].map((
      growth,
    ) => (eviction.changed(tier, growth), clock.pendingMs.length));
    assertEquals([runs, budget.usedBytes], [[0, 1, 1], 6500]);
    await clock.advance();
    assertEquals(budget.usedBytes, 6300);
  }
});

Deno.test("no run starts within the budget, without a tier or at the disk reserve", () => {
  for (const obstacle of ["budget", "tier", "reserve"]) {
    const { clock, state, eviction, tier } = createJob(obstacle === "budget" ? 6400 : 9000);
    eviction.changed(tier, 0);
    if (obstacle === "tier") eviction.forget(tier);
    if (obstacle === "reserve") state.leastBytes = 9000;
    eviction.tick();
    assertEquals(clock.pendingMs, []);
  }
});

Deno.test("a run that reaches the disk reserve or is stopped ends the wait of apply", async () => {
  for (const isStopped of [false, true]) {
    const { clock, budget, state, eviction, tier } = createJob(9000);
    state.leastBytes = 8800;
    eviction.changed(tier, 100);
    const wait = eviction.waitIfBehind();
    if (isStopped) eviction.stop();
    else await clock.advance();
    assertEquals(await peek(wait), undefined);
    await clock.advance();
    assertEquals([budget.usedBytes, clock.pendingMs], [isStopped ? 9000 : 8800, []]);
  }
});

Deno.test("a run yields after each time slice, and apply waits only during the overrun", async () => {
  const { clock, budget, eviction, tier } = createJob(7000, 4);
  eviction.changed(tier, 100);
  const wait = eviction.waitIfBehind();
  await clock.step();
  assertEquals([budget.usedBytes, await peek(wait)], [6900, "pending"]);
  await clock.step();
  assertEquals([budget.usedBytes, await peek(wait)], [6800, undefined]);
  assertEquals(eviction.waitIfBehind(), undefined);
});

Deno.test("apply waits again once a stuck run has taken a step", async () => {
  const { clock, budget, state, eviction, tier } = createJob(9000, 4);
  state.hasRoom = false;
  eviction.changed(tier, 100);
  eviction.waitIfBehind();
  await clock.advance(EVICTION_WAIT_MS_MAX);
  state.hasRoom = true;
  await state.whenRoom.answer(undefined);
  assertEquals([budget.usedBytes, eviction.waitIfBehind()], [9000, undefined]);
  await clock.step();
  assertEquals(await peek(eviction.waitIfBehind()), "pending");
});

Deno.test("only a replay starts a run from apply, because it has no ticks", () => {
  for (const isReplaying of [false, true]) {
    const { eviction, tier } = createJob(9000);
    eviction.isReplaying = isReplaying;
    eviction.changed(tier, 0);
    assertEquals(eviction.waitIfBehind() !== undefined, isReplaying);
  }
});
