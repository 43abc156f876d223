// Tests of the coarse clock.

import { assertEquals } from "@std/assert";
import { stepClockOf } from "../../src/node/step_clock.ts";

Deno.test("a step looks at the clock once, whoever asks", async () => {
  let looks = 0;
  const clock = { monotonicMs: () => ++looks };
  const ask = () => stepClockOf(clock).monotonicMs();
  assertEquals([ask(), ask()], [1, 1]);
  await Promise.resolve();
  assertEquals([ask(), ask()], [2, 2]);
});
