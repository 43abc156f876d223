// Tests the pauses of a dump's stream, its probe and the ways in which it ends.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { BlockType, encodeBlock } from "../../../src/backup/mod.ts";
import { DUMP_STEPS_AT_ONCE } from "../../../src/base/limits.ts";
import { DumpStream } from "../../../src/http/backup/dump_stream.ts";
import { assertRows, createLog, drainMicrotasks } from "../unit_fixtures.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const block = (type) => ({ type, partition: 1, run: 0, sequence: 0, payload: new Uint8Array() });
const [RECORDS, ITEMS] = [block(BlockType.Records), block(BlockType.Items)];

/** Streams `steps`, each of which takes `stepMs`. A pause is recorded and ends at once. */
function setUp(steps, { stepMs = 0, activity = "idle", fetchSteps, probe } = {}) {
  const [clock, log, pauses, ends] = [new VirtualClock(), createLog(), [], []];
  clock.nowMs = 100;
  clock.setTimer = (delayMs, callback) => {
    pauses.push(delayMs);
    queueMicrotask(() => (clock.nowMs += delayMs, callback()));
  };
  const state = { taken: 0, clock, log, pauses, ends };
  function* generate() {
    for (const step of steps) {
      state.taken++;
      clock.nowMs += stepMs;
      if (step instanceof Error) throw step;
      yield step;
    }
  }
  const onEnd = (isWhole) => ends.push(isWhole);
  const dump = new DumpStream(clock, log, generate(), fetchSteps, () => activity, onEnd, probe);
  return Object.assign(state, { dump });
}

Deno.test("a stream sends the blocks of its steps, and reports once that it is whole", async () => {
  const { dump, ends, log } = setUp([RECORDS, undefined, ITEMS]);
  assertEquals(await Array.fromAsync(dump.stream), [RECORDS, ITEMS].map(encodeBlock));
  dump.abort("too late");
  assertEquals([ends, log.lines], [[true], []]);
});

Deno.test("a stream goes on soon after a hang of the process", async () => {
  const { dump, clock } = setUp([RECORDS], { stepMs: 600_000, activity: "serving" });
  await Array.fromAsync(dump.stream);
  assert(clock.nowMs < 620_000, `${clock.nowMs} ms`);
});

Deno.test("a dump takes all of an idle node's time, and a share of a busy node's", () =>
  assertRows(async (activity) => {
    const { dump, clock } = setUp(Array(99).fill(RECORDS), { stepMs: 1, activity });
    const startedMs = clock.nowMs;
    await Array.fromAsync(dump.stream);
    return 99 / (clock.nowMs - startedMs);
  }, [["idle", 1], ["replicating", 0.5], ["serving", 0.1]]));

Deno.test("steps that take no time still yield to the event loop", () =>
  assertRows(async (count) => {
    const { dump, pauses } = setUp(Array(count).fill(undefined));
    await Array.fromAsync(dump.stream);
    return pauses;
  }, [[DUMP_STEPS_AT_ONCE - 2, []], [2 * DUMP_STEPS_AT_ONCE, [0, 0]]]));

Deno.test("a probe pauses after the first Items block, and notices a hang-up only then", () =>
  assertRows(async (reads) => {
    let hangUps = 0;
    const probe = { pauseMs: 70, onHangUp: () => hangUps++ };
    const { dump, pauses, ends } = setUp([RECORDS, ITEMS, ITEMS, RECORDS], { probe });
    const reader = dump.stream.getReader();
    for (let i = 0; i < reads; i++) await reader.read();
    await reader.cancel();
    assertEquals(ends, [false]);
    return [hangUps, pauses];
  }, [[1, [0, []]], [2, [1, []]], [3, [0, [70]]], [4, [0, [70]]]]));

Deno.test("a failing step is logged and truncates the stream", async () => {
  const { dump, log, ends } = setUp([RECORDS, new Error("fault")]);
  await assertRejects(() => Array.fromAsync(dump.stream), Error, "the copy failed");
  const line = { level: "error", event: "backup.stream_failed", error: "Error: fault" };
  assertEquals([log.lines, ends], [[line], [false]]);
});

Deno.test("an abort during a wait for the disk takes no further step", async () => {
  const disk = Promise.withResolvers();
  let isClosed = false;
  const state = setUp([undefined, RECORDS], {
    async *fetchSteps(steps) {
      try {
        steps.next();
        await disk.promise;
        yield steps.next().value ?? RECORDS;
      } finally {
        isClosed = true;
      }
    },
  });
  const reading = assertRejects(() => Array.fromAsync(state.dump.stream), Error, "evicted");
  await drainMicrotasks();
  state.dump.abort("evicted");
  disk.resolve();
  await reading;
  await drainMicrotasks();
  assertEquals([state.taken, isClosed, state.ends, state.log.lines], [1, true, [false], []]);
});
