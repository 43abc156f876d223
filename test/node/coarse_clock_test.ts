// Tests of the coarse clock.

import { assertEquals } from "@std/assert";
import { getCoarseClock } from "../../src/node/coarse_clock.ts";

Deno.test("all callers in one synchronous step share one clock read", async () => {
  let reads = 0;
  const clock = { monotonicMs: () => ++reads };
  const ask = () => getCoarseClock(clock).monotonicMs();
  assertEquals([ask(), ask()], [1, 1]);
  await Promise.resolve();
  assertEquals([ask(), ask()], [2, 2]);
});
