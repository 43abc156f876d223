// Tests of the jobs that react to a shortage of memory, and of value file upkeep.

import { assertEquals } from "@std/assert";
import {
  HISTORY_BYTES_SHORT,
  MEMORY_RESUME_SHARE,
  MEMORY_SHORT_SHARE,
  PARTITION_FILL_MAX,
  SCRUB_DELAY_MS,
  SCRUB_INTERVAL_MS,
  TRIMS_BEGUN_MAX,
} from "../../src/base/limits.ts";
import { HistoryTrimming } from "../../src/node/pressure/history_trimming.ts";
import { Scrubbing } from "../../src/node/hosting/tiering/scrubbing.ts";
import { createVirtualTime } from "./job_harness.ts";

Deno.test("watch history is shortened when memory is short, and dropped when it is tight", () => {
  let historicValueBytes = 0;
  const trim = (memoryFill: number, fill = 0, isFollowerShort = false, count = 1, skipped = 0) => {
    const targets: number[] = [];
    const data = {
      trimHistory: (sizeBytes: number) => targets.push(sizeBytes) > skipped,
    };
    const stores = () =>
      Array.from({ length: count }, (_, partition) => [partition, { fill, historicValueBytes }]);
    new HistoryTrimming({
      hosting: { stores, data: () => ({ data, replica: { isLeader: true } }) },
      memory: { memoryFill },
      hasShortFollower: () => isFollowerShort,
      hasFollowerAwaitingTrim: () => false,
    } as never).run();
    return targets;
  };
  assertEquals(trim(MEMORY_SHORT_SHARE - 0.001), []);
  assertEquals(trim(MEMORY_SHORT_SHARE), [HISTORY_BYTES_SHORT]);
  assertEquals(
    [trim(MEMORY_RESUME_SHARE), trim(0, PARTITION_FILL_MAX), trim(0, 0, true)],
    [[0], [0], [0]],
  );
  assertEquals(trim(1, 0, false, 2 * TRIMS_BEGUN_MAX, 3).length, TRIMS_BEGUN_MAX + 3);
  // A long history is only halved, which may be enough.
  historicValueBytes = 40 * HISTORY_BYTES_SHORT;
  assertEquals(trim(MEMORY_SHORT_SHARE), [20 * HISTORY_BYTES_SHORT]);
});

Deno.test("value files are scrubbed after a delay and then periodically, while any exist", async () => {
  const { scheduler, clock } = createVirtualTime();
  let steps = 0;
  const values = { hasFiles: true, scrub: () => Promise.resolve(++steps % 3 !== 0) };
  const job = new Scrubbing(clock, () => [{ replica: {}, values }, { values }] as never);
  const stepsAfter = async (durationMs: number) => {
    await scheduler.runFor(durationMs);
    return steps;
  };
  job.arm();
  job.arm();
  assertEquals([await stepsAfter(SCRUB_DELAY_MS - 1), await stepsAfter(2)], [0, 3]);
  assertEquals(await stepsAfter(SCRUB_INTERVAL_MS), 6);
  values.hasFiles = false;
  assertEquals(await stepsAfter(SCRUB_INTERVAL_MS), 6);
  values.hasFiles = true;
  assertEquals(await stepsAfter(SCRUB_INTERVAL_MS), 6);
  job.arm();
  assertEquals(await stepsAfter(SCRUB_DELAY_MS + 1), 9);
  job.stop();
  assertEquals(await stepsAfter(2 * SCRUB_INTERVAL_MS), 9);
});
