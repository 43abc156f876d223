// Tests of the jobs that react to a shortage of memory or disk space, and of value file upkeep.

import { assertEquals } from "@std/assert";
import {
  DISK_FREE_BYTES_MIN,
  HISTORY_BYTES_SHORT,
  MEMORY_RESUME_SHARE,
  MEMORY_SHORT_SHARE,
  PARTITION_FILL_MAX,
  SCRUB_DELAY_MS,
  SCRUB_INTERVAL_MS,
  TRIMS_BEGUN_MAX,
  VALUE_FILE_BYTES_MAX,
} from "../../src/base/limits.ts";
import { HistoryTrimming } from "../../src/node/pressure/history_trimming.ts";
import { DiskReserve } from "../../src/node/hosting/tiering/disk_reserve.ts";
import { Scrubbing } from "../../src/node/hosting/tiering/scrubbing.ts";
import { createFieldLog, createVirtualTime } from "./job_harness.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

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
  assertEquals([trim(MEMORY_RESUME_SHARE), trim(0, PARTITION_FILL_MAX), trim(0, 0, true)], [[0], [
    0,
  ], [0]]);
  assertEquals(trim(1, 0, false, 2 * TRIMS_BEGUN_MAX, 3).length, TRIMS_BEGUN_MAX + 3);
  // A long history is only halved, which may be enough.
  historicValueBytes = 40 * HISTORY_BYTES_SHORT;
  assertEquals(trim(MEMORY_SHORT_SHARE), [20 * HISTORY_BYTES_SHORT]);
});

const CHECKPOINT_BYTES = 1000;
const EXTRA_BYTES = 2 * CHECKPOINT_BYTES + VALUE_FILE_BYTES_MAX;
const RESERVE_BYTES = DISK_FREE_BYTES_MIN + EXTRA_BYTES;

function createReserve(spills: boolean, fileBytes: number) {
  const clock = new VirtualClock();
  const { log, listEvents } = createFieldLog();
  const stats = { fileBytes, bufferedBytes: 0, checkpointBytes: 0 };
  const state = { freeBytes: 0, walReserve: [] as unknown[], reachedCount: 0 };
  const reserve = new DiskReserve({
    clock: clock as never,
    log,
    spills,
    disk: { freeBytes: () => state.freeBytes },
    space: { setReserve: (...given) => void (state.walReserve = given) },
    stats: () => stats,
    checkpointBytes: () => CHECKPOINT_BYTES,
    onReached: () => state.reachedCount++,
  });
  const isReachedWith = (spareBytes: number, afterMs = 500) => {
    state.freeBytes = RESERVE_BYTES + spareBytes;
    clock.nowMs += afterMs;
    reserve.tick();
    return reserve.isReached;
  };
  return { reserve, stats, state, listEvents, isReachedWith };
}

Deno.test("a node that does not evict keeps a reserve only while it has value files", () => {
  const { reserve, stats, state, isReachedWith } = createReserve(false, 1);
  assertEquals([isReachedWith(0), reserve.sizeBytes], [true, RESERVE_BYTES]);
  stats.fileBytes = 0;
  assertEquals([isReachedWith(-RESERVE_BYTES), reserve.sizeBytes], [false, 0]);
  assertEquals(state.walReserve, [0, false]);
});

Deno.test("one compaction at a time may use the reserve, down to a floor for the log", () => {
  const { reserve, stats, state } = createReserve(true, 0);
  const floorBytes = DISK_FREE_BYTES_MIN / 4 + CHECKPOINT_BYTES + VALUE_FILE_BYTES_MAX;
  const rows = [
    [RESERVE_BYTES + VALUE_FILE_BYTES_MAX, 1, 0],
    [RESERVE_BYTES, 0, 1],
    [floorBytes, 0, 0],
  ];
  for (const [leastBytes, running, freeableBytes] of rows) {
    stats.checkpointBytes = freeableBytes;
    for (const missingBytes of [0, 1]) {
      state.freeBytes = leastBytes - missingBytes;
      assertEquals(reserve.admitsCompaction(running), missingBytes === 0);
    }
  }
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
