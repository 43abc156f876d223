// Checks that deadlines ring on time, and that their shared timer runs only while it is needed.

import { assertEquals } from "@std/assert";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { FakeRuntime } from "../fake_runtime.ts";
import { countedSignal, ManualTimer, observe } from "../stubs.ts";

function setUp(runtime) {
  const timer = new DeadlineTimer();
  const rung = [];
  const set = (atMs) => timer.set(atMs, () => rung.push(runtime.nowMs));
  return { timer, rung, set };
}

Deno.test("a sleep leaves neither a deadline nor a listener behind", async () => {
  const timer = new ManualTimer();
  const { signal, abort, listeners } = countedSignal();
  const slept = observe(timer.sleep(5, signal));
  await timer.ringNext();
  assertEquals([slept.isDone, listeners()], [true, 0]);
  const sleeping = timer.sleep(5, signal);
  abort();
  await sleeping;
  await timer.sleep(5, signal);
  assertEquals(timer.pending.size, 0);
});

Deno.test("each deadline rings once, at its time, from a single timer", async () => {
  using runtime = new FakeRuntime();
  const { rung, set } = setUp(runtime);
  for (const atMs of [30, 10, 10, 250, 20]) set(atMs);
  assertEquals(runtime.timers.length, 1);
  await runtime.advanceTo(1000);
  assertEquals([rung, runtime.timers], [[10, 10, 20, 30, 250], []]);
});

Deno.test("a deadline that is one step away needs one timer, although delays are truncated", () => {
  using runtime = new FakeRuntime();
  const { set } = setUp(runtime);
  runtime.nowMs = 0.25;
  set(100);
  assertEquals(runtime.delays.map(Math.trunc), [100]);
});

Deno.test("a deadline in the past rings without delay, but not synchronously", async () => {
  using runtime = new FakeRuntime();
  const { rung, set } = setUp(runtime);
  runtime.nowMs = 50;
  set(10);
  assertEquals([rung, runtime.delays], [[], [0]]);
  await runtime.advanceTo(50);
  assertEquals(rung, [50]);
});

Deno.test("where I/O belongs to a request, each deadline has its own timer", async () => {
  using runtime = new FakeRuntime();
  runtime.scopeToRequests();
  const { timer, rung, set } = setUp(runtime);
  const [cancelled] = [5000, 0, 9.5, 250].map(set);
  timer.cancel(cancelled);
  assertEquals(runtime.timers.length, 4);
  await runtime.advanceTo(250);
  assertEquals([rung, runtime.timers], [[1, 10, 250], []]);
});
