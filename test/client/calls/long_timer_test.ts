// Checks timers whose delay exceeds the maximum of `setTimeout`.

import { assertEquals } from "@std/assert";
import { setLongTimer, TIMER_MS_MAX } from "../../../src/client/calls/long_timer.ts";
import { FakeRuntime } from "../fake_runtime.ts";

Deno.test("a delay beyond the maximum is split, and the callback runs once at its end", async () => {
  const MAX = TIMER_MS_MAX;
  for (const pieces of [[0], [5], [MAX], [MAX, 1], [MAX, MAX, 7]]) {
    using runtime = new FakeRuntime();
    const delayMs = pieces.reduce((sum, piece) => sum + piece);
    const rung = [];
    setLongTimer(() => rung.push(runtime.nowMs), delayMs);
    await runtime.advanceTo(4 * MAX);
    assertEquals([runtime.delays, rung], [pieces, [delayMs]]);
  }
});

Deno.test("an infinite timer never rings, and can be cancelled during any piece", async () => {
  using runtime = new FakeRuntime();
  let hasRung = false;
  const cancel = setLongTimer(() => hasRung = true, Infinity);
  await runtime.advanceTo(2 * TIMER_MS_MAX);
  assertEquals(runtime.timers, [3 * TIMER_MS_MAX]);
  cancel();
  assertEquals([hasRung, runtime.timers], [false, []]);
});
