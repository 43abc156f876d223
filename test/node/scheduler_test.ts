// Tests of the replica scheduler: wakeups are batched into turns, and a busy group cannot starve
// the others.

import { assert, assertEquals } from "@std/assert";
import { Scheduler } from "../../src/replica/scheduler.ts";
import { Incarnation, Scheduler as Events, SimClock } from "../sim/world/clock.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

function rig() {
  const clock = new VirtualClock();
  const turns: number[] = [];
  let flushes = 0;
  const scheduler = new Scheduler(clock, () => flushes++);
  const add = (group: number, costMs: number, again: () => boolean) =>
    scheduler.add(group, {
      turn: () => {
        turns.push(group);
        clock.nowMs += costMs;
        if (again()) scheduler.wake(group);
      },
    });
  return { clock, scheduler, turns, add, flushes: () => flushes };
}

Deno.test("a continuously busy group does not starve the others", () => {
  const { clock, scheduler, turns, add } = rig();
  add(1, 4, () => true);
  for (let group = 2; group <= 5; group++) {
    add(group, 0.1, () => false);
    scheduler.wake(1);
    scheduler.wake(group);
  }
  for (let i = 0; i < 3; i++) clock.stepSync();
  assertEquals(turns.slice(0, 5), [1, 2, 3, 4, 5]);
  scheduler.wake(3);
  const before = turns.length;
  while (turns.length < before + 2) clock.stepSync();
  assert(
    turns.slice(before).includes(3),
    "a woken group waits for at most one turn of the busy group",
  );
});

Deno.test("a group that joins a running turn is served before its flush", () => {
  const { clock, scheduler, turns, flushes } = rig();
  let joins = true;
  scheduler.add(1, {
    turn: () => {
      turns.push(1);
      if (joins) scheduler.join(2);
      joins = false;
    },
  });
  scheduler.add(2, { turn: () => void turns.push(2) });
  scheduler.wake(1);
  clock.stepSync();
  assertEquals([turns, flushes()], [[1, 2], 1]);
  scheduler.join(2);
  assertEquals(turns.length, 2, "outside a turn, join() schedules the next one");
  clock.stepSync();
  assertEquals([turns, flushes()], [[1, 2, 2], 2]);
});

Deno.test("a flush requested during a turn shares that turn's flush", () => {
  const { clock, scheduler, flushes } = rig();
  scheduler.add(1, { turn: () => scheduler.schedule() });
  scheduler.wake(1);
  while (clock.stepSync());
  assertEquals(flushes(), 1);
  scheduler.schedule();
  while (clock.stepSync());
  assertEquals(flushes(), 2, "outside a turn, schedule() causes a flush");
});

Deno.test("busy groups get equal shares, and the WAL is flushed after each time slice", () => {
  const { clock, scheduler, turns, add, flushes } = rig();
  for (let group = 0; group < 64; group++) {
    add(group, 4, () => true);
    scheduler.wake(group);
  }
  while (turns.length < 640) {
    const startedMs = clock.nowMs;
    const flushed = flushes();
    clock.stepSync();
    assert(clock.nowMs - startedMs <= 12, "a time slice is bounded");
    assertEquals(flushes(), flushed + 1);
  }
  for (let group = 0; group < 64; group++) {
    const count = turns.filter((one) => one === group).length;
    assert(count === 10, `group ${group} had ${count} of 640 turns`);
  }
});

Deno.test("a group removed while it waits gets no turn", () => {
  const { clock, scheduler, turns, add } = rig();
  add(1, 10, () => false);
  add(2, 1, () => false);
  scheduler.wake(1);
  scheduler.wake(2);
  clock.stepSync();
  scheduler.remove(2);
  while (clock.stepSync());
  assertEquals(turns, [1]);
});

/** Creates a scheduler on simulated time that records its actions in order. */
function traced() {
  const events = new Events();
  const done: string[] = [];
  const scheduler = new Scheduler(
    new SimClock(new Incarnation(events, "a")),
    () => done.push("flush"),
  );
  for (const group of [1, 2]) scheduler.add(group, { turn: () => done.push(`turn ${group}`) });
  return { events, done, scheduler };
}

Deno.test("wake() gives each group one turn at the end of the round", async () => {
  const { events, done, scheduler } = traced();
  for (const group of [1, 2, 1]) scheduler.wake(group);
  assertEquals(done, []);
  await events.runFor(1);
  assertEquals(done, ["turn 1", "turn 2", "flush"]);
});

Deno.test("gather() runs a turn immediately after the work, including groups woken earlier", async () => {
  const { events, done, scheduler } = traced();
  scheduler.wake(2);
  scheduler.gather(() => {
    scheduler.wake(1);
    done.push("work");
  });
  assertEquals(done, ["work", "turn 2", "turn 1", "flush"]);
  await events.runFor(1);
  assertEquals(done.length, 4);
});

Deno.test("gather() runs no turn if the work woke no group", async () => {
  const { events, done, scheduler } = traced();
  scheduler.wake(2);
  scheduler.gather(() => done.push("work"));
  assertEquals(done, ["work"]);
  await events.runFor(1);
  assertEquals(done, ["work", "turn 2", "flush"]);
});

Deno.test("a group that wakes itself in its turn gets the next one", async () => {
  const { events, done, scheduler } = traced();
  let again = true;
  scheduler.add(3, {
    turn: () => {
      done.push("turn 3");
      if (again) scheduler.wake(3);
      again = false;
    },
  });
  scheduler.gather(() => scheduler.wake(3));
  await events.runFor(1);
  assertEquals(done, ["turn 3", "flush", "turn 3", "flush"]);
});

Deno.test("afterFlush() runs each callback once, after the flush", async () => {
  const { events, done, scheduler } = traced();
  const late = () => {
    done.push("late");
    scheduler.schedule();
  };
  scheduler.add(3, {
    turn: () => {
      scheduler.afterFlush(late);
      scheduler.afterFlush(late);
    },
  });
  scheduler.gather(() => scheduler.wake(3));
  assertEquals(done, ["flush", "late", "flush"], "the callback's output is flushed too");
  await events.runFor(1);
  assertEquals(done.length, 3);
});

Deno.test("work after a flush is time-limited, and continues after the next flush", () => {
  const { clock, scheduler, flushes } = rig();
  const done: number[] = [];
  scheduler.add(1, {
    turn: () => {
      for (let i = 0; i < 3; i++) {
        scheduler.afterFlush(() => {
          done.push(flushes());
          clock.nowMs += 5;
        });
      }
    },
  });
  scheduler.wake(1);
  while (clock.stepSync());
  assertEquals(done, [1, 1, 3]);
});
