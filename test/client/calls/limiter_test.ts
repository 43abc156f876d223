// Checks the limit of calls in flight: waiting, giving up and reclaiming permits.

import { assert, assertEquals } from "@std/assert";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { ConcurrencyLimiter } from "../../../src/client/calls/limiter.ts";
import { LIMITER_DISPLACED_MAX } from "../../../src/client/limits.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { countedSignal, ManualTimer, observe, settle } from "../stubs.ts";

Deno.test("a batched call loses its permit after 250 ms, up to a bounded number of calls", () => {
  const limiter = new ConcurrencyLimiter(1, new ManualTimer());
  const first = limiter.tryEnter(0, true)!;
  assertEquals(limiter.tryEnter(249), undefined);
  for (let i = 1; i <= LIMITER_DISPLACED_MAX; i++) assert(limiter.tryEnter(250 * i, true));
  assertEquals(limiter.tryEnter(1e6), undefined);
  limiter.leave(first);
  const unbatched = limiter.tryEnter(1e6)!;
  assert(unbatched);
  limiter.leave(unbatched);
  assert(limiter.tryEnter(1e6));
});

Deno.test("a permit is not reclaimed from an unbatched call or a finished call", () => {
  const limiter = new ConcurrencyLimiter(1, new ManualTimer());
  limiter.leave(limiter.tryEnter(0, true)!);
  assert(limiter.tryEnter(0));
  assertEquals(limiter.tryEnter(1e6), undefined);
});

Deno.test("waiters get permits in order, and a waiter that gave up gets none", async () => {
  const timer = new ManualTimer();
  const limiter = new ConcurrencyLimiter(1, timer);
  const held = (await limiter.wait(Infinity))!;
  const [stopped, kept] = [countedSignal(), countedSignal()];
  const waits = [
    limiter.wait(-1),
    limiter.wait(Infinity, stopped.signal),
    limiter.wait(Infinity, AbortSignal.abort()),
    limiter.wait(Infinity, kept.signal),
    limiter.wait(Infinity),
  ].map(observe);
  const states = () => waits.map(({ isDone, value }) => value ? "in" : isDone ? "out" : "waits");
  stopped.abort();
  await timer.ringNext();
  limiter.leave(held);
  await settle();
  assertEquals([states(), kept.listeners()], [["out", "out", "out", "in", "waits"], 0]);
  // One poll is pending for as long as a call waits.
  await timer.ringNext();
  assertEquals(timer.pending.size, 2);
  limiter.leave(waits[3].value!);
  await timer.ringNext();
  assertEquals([states()[4], timer.pending.size], ["in", 0]);
});

Deno.test("a limiter grants exactly its limit, and a released permit once more", () => {
  const limiter = new ConcurrencyLimiter(2, new ManualTimer());
  const enters = () => limiter.tryEnter(0) !== undefined;
  const first = limiter.tryEnter(0);
  assertEquals([enters(), enters()], [true, false]);
  limiter.leave(first);
  assertEquals([enters(), enters()], [true, false]);
});

Deno.test("a call that lost its permit frees no second permit when it ends", () => {
  const limiter = new ConcurrencyLimiter(1, new ManualTimer());
  const slow = limiter.tryEnter(0, true);
  assert(limiter.tryEnter(250));
  limiter.leave(slow);
  assertEquals(limiter.tryEnter(250), undefined);
});

Deno.test("waiters take over the permits of slow batched calls without a release", async () => {
  using runtime = new FakeRuntime();
  const limiter = new ConcurrencyLimiter(1, new DeadlineTimer());
  const waits = [true, true, false, true].map((mayYield) =>
    observe(limiter.wait(900, undefined, mayYield))
  );
  await runtime.advanceTo(900);
  assertEquals(waits.map(({ value }) => value?.sinceMs), [0, 250, 500, undefined]);
  await runtime.advanceTo(925);
  assertEquals([waits[3].isDone, runtime.timers], [true, []]);
});

Deno.test("a released permit goes to the next waiter at once", async () => {
  const timer = new ManualTimer();
  const limiter = new ConcurrencyLimiter(1, timer);
  const held = limiter.tryEnter(0);
  const waits = [limiter.wait(Infinity), limiter.wait(Infinity)].map(observe);
  limiter.leave(held);
  await flush();
  assertEquals(waits.map(({ isDone }) => isDone), [true, false]);
  // The second waiter's deadline and one poll are left.
  assertEquals(timer.pending.size, 2);
});
