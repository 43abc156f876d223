// Tests the ages of log entries that `EntryTimes` derives from samples of the last index.

import { assert, assertEquals } from "@std/assert";
import { EntryTimes } from "../../../src/node/report/entry_times.ts";

Deno.test("an entry's age counts from the first sample that saw it", () => {
  const times = new EntryTimes(10);
  times.sample(12, 1000);
  times.sample(12, 2000);
  times.sample(13, 3000);
  const ages = (nowMs) => [10, 11, 12, 13, 14].map((index) => times.findAgeMs(index, nowMs));
  assertEquals(ages(5000), [undefined, 4000, 4000, 2000, 0]);
  // A new leader replaces the tail.
  times.sample(11, 6000);
  times.sample(13, 7000);
  assertEquals(ages(9000), [undefined, 8000, 2000, 2000, 0]);
});

Deno.test("after hours of writes and pauses, every age is at most a tenth too high", () => {
  const times = new EntryTimes(0);
  const appendedMs = [NaN];
  let nowMs = 0;
  for (let index = 1; index <= 50_000; index++) {
    nowMs += index % 10_000 === 0 ? 3_600_000 : 50;
    appendedMs.push(nowMs);
    times.sample(index, nowMs);
  }
  for (let index = 1; index <= 50_000; index++) {
    const [shownMs, trueMs] = [times.findAgeMs(index, nowMs), nowMs - appendedMs[index]];
    assert(shownMs >= trueMs && shownMs <= 1.1 * trueMs, `${index}: ${shownMs} for ${trueMs}`);
  }
});
