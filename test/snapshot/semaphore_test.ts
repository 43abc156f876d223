// Tests the FIFO semaphore that limits concurrent snapshot jobs.

import { assertEquals, assertRejects } from "@std/assert";
import { Semaphore } from "../../src/snapshot/semaphore.ts";

Deno.test("the semaphore limits concurrency, starts jobs in order and releases a failed job's permit", async () => {
  const gate = new Semaphore(2);
  const started: number[] = [];
  const ends: PromiseWithResolvers<number>[] = [];
  const results = [0, 1, 2, 3].map((i) =>
    gate.run(() => {
      started.push(i);
      ends[i] = Promise.withResolvers<number>();
      return ends[i].promise;
    })
  );
  assertEquals([started, gate.waiting], [[0, 1], 2]);
  ends[1].reject(new Error("broken"));
  await assertRejects(() => results[1], "broken");
  assertEquals([started, gate.waiting], [[0, 1, 2], 1]);
  ends[0].resolve(10);
  assertEquals(await results[0], 10);
  assertEquals([started, gate.waiting], [[0, 1, 2, 3], 0]);
  ends[2].resolve(12);
  ends[3].resolve(13);
  assertEquals(await Promise.all([results[2], results[3]]), [12, 13]);
  assertEquals(await gate.run(() => Promise.resolve(14)), 14);
});
