// Checks the pings that decide whether a stream delivers promptly.

import { assertEquals } from "@std/assert";
import { StreamProbe } from "../../../src/client/calls/stream_probe.ts";

Deno.test("a stream is checked again after a slow call, but never after it has failed", () => {
  let pings = 0;
  const probe = new StreamProbe(() => pings++, () => 50);
  probe.recordWait(150, 0);
  assertEquals(pings, 0);
  probe.recordWait(151, 0);
  probe.start(0);
  assertEquals([pings, probe.hasFailed(2000), probe.hasFailed(2001)], [1, false, true]);
  // The slow third ping restarts the count of prompt pings.
  for (const nowMs of [0, 0, 200, 200, 200]) probe.onResponse(nowMs);
  assertEquals(probe.hasPassed, false);
  probe.onResponse(200);
  assertEquals([pings, probe.hasPassed, probe.hasFailed(9000)], [6, true, false]);
  probe.start(1000);
  for (const nowMs of [1200, 1400, 1600]) probe.onResponse(nowMs);
  assertEquals(probe.hasFailed(1600), false);
  probe.onResponse(1800);
  probe.start(1800);
  assertEquals([pings, probe.hasFailed(1800)], [10, true]);
});

Deno.test("an exchange is slow only if it takes over 100 ms longer than a separate request", () => {
  for (const fetchMs of [0, 40]) {
    let pings = 0;
    const probe = new StreamProbe(() => pings++, () => fetchMs);
    probe.recordWait(100 + fetchMs, 0);
    assertEquals(pings, 0);
    probe.recordWait(101 + fetchMs, 0);
    assertEquals(pings, 1);
  }
});

Deno.test("each check starts with fresh counts of prompt and slow pings", () => {
  let [nowMs, pings] = [0, 0];
  const probe = new StreamProbe(() => pings++, () => 0);
  for (const expected of [6, 12]) {
    probe.start(nowMs);
    for (const delayMs of [101, 101, 101, 0, 0, 0]) probe.onResponse(nowMs += delayMs);
    assertEquals([pings, probe.hasPassed, probe.hasFailed(nowMs + 9000)], [expected, true, false]);
  }
});
