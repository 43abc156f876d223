// Checks the limit of calls in flight: waiting, giving up and reclaiming permits.

import { assert, assertEquals } from "@std/assert";
import { ConcurrencyLimiter } from "../../../src/client/calls/limiter.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { countedSignal, ManualTimer, observe, settle } from "../stubs.ts";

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

Deno.test("a slow call keeps its permit while a node reports overload", () => {
  const isReclaimed = [false, true].map((isOverloaded) => {
    const limiter = new ConcurrencyLimiter(1, new ManualTimer());
    if (isOverloaded) limiter.recordOverload();
    const nowMs = performance.now();
    limiter.tryEnter(nowMs, true);
    return limiter.tryEnter(nowMs + 1000) !== undefined;
  });
  assertEquals(isReclaimed, [true, false]);
});

Deno.test("a waiter that is close to its deadline lets the others go first", async () => {
  using runtime = new FakeRuntime();
  const limiter = new ConcurrencyLimiter(1, new ManualTimer());
  const held = limiter.tryEnter(runtime.nowMs);
  const waits = [3000, 9000].map((leftMs) => observe(limiter.wait(runtime.nowMs + leftMs)));
  runtime.nowMs += 2900;
  limiter.leave(held);
  await flush();
  assertEquals(waits.map(({ isDone }) => isDone), [false, true]);
});
