// Tests the estimation of one-way delay between nodes with unsynchronized clocks.

import { assert, assertEquals } from "@std/assert";
import { DelayEstimator } from "../../src/transport/delay_estimator.ts";

Deno.test("the delay estimate detects a late frame without synchronized clocks", () => {
  const offsetMs = 123_456_789;
  for (const delayMs of [700, 4_000]) {
    const transit = new DelayEstimator();
    for (let sentMs = 0; sentMs < 5_000; sentMs += 100) {
      const passageMs = 1 + (sentMs % 300) / 100;
      const lateness = transit.latenessMs(sentMs, offsetMs + sentMs + passageMs);
      assert(lateness >= 0 && lateness < 3);
    }
    assertEquals(transit.latenessMs(5_000, offsetMs + 5_001 + delayMs), delayMs);
  }
});

Deno.test("the delay estimate stays bounded when clocks run at different rates", () => {
  for (const rate of [0.5, 0.9, 1.1, 2]) {
    const transit = new DelayEstimator();
    for (let sentMs = 0; sentMs < 60_000; sentMs += 100) {
      assert(transit.latenessMs(sentMs, sentMs * rate + 1) < 2_100, `rate ${rate}`);
    }
  }
});
