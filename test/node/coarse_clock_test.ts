// Tests of the coarse clock.

import { assertEquals } from "@std/assert";
import { getCoarseClock } from "../../src/node/coarse_clock.ts";

Deno.test("all callers in one synchronous step share one clock read", async () => {
  let looks = 0;
  const clock = { monotonicMs: () => ++looks };
  const ask = () => getCoarseClock(clock).monotonicMs();
  assertEquals([ask(), ask()], [1, 1]);
  await Promise.resolve();
  assertEquals([ask(), ask()], [2, 2]);
});
