// Tests of how many test jobs run at once.

import { assert, assertEquals } from "@std/assert";
import { runInLanes } from "../../../scripts/test/lanes.ts";

const JOBS = Array.from({ length: 12 }, (_, i) => ({ alone: i % 2 === 0 }));

/** Returns the number of jobs that have started after many samples, in which no job has ended. */
async function countStarted(idleCores: number): Promise<number> {
  const sampled = Promise.withResolvers<number>();
  let [sampleCount, startedCount, endedCount] = [0, 0, 0];
  const measureIdleCores = () => {
    if (++sampleCount === JOBS.length) sampled.resolve(startedCount);
    return idleCores;
  };
  await runInLanes(JOBS, 2, async () => {
    startedCount++;
    await sampled.promise;
    endedCount++;
  }, { measureIdleCores, sampleMs: 1 });
  assertEquals(endedCount, JOBS.length);
  return await sampled.promise;
}

Deno.test("a bounded number of further jobs start, and only while cores are idle", async () => {
  assertEquals(await countStarted(0), 3);
  const count = await countStarted(2);
  assert(count > 3 && count < JOBS.length, `${count}`);
});
