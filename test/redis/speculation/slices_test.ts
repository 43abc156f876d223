// Tests the time slices of first attempts and of long requests.

import {
  assert,
  assertEquals,
  assertInstanceOf,
  assertRejects,
  assertStrictEquals,
  assertThrows,
} from "@std/assert";
import {
  REDIS_LONG_MS_MAX,
  REDIS_LONG_SLICE_MS,
  REDIS_REPLY_PIECE_SIZE_BYTES,
  REDIS_SLICE_STEPS_MAX,
  REDIS_TRY_MS_MAX,
} from "../../../src/base/limits.ts";
import { MissingKeys } from "../../../src/redis/speculation/read_tracker.ts";
import {
  checkReplySizeInSlices,
  FirstSlice,
  LongSlices,
  OutOfTime,
} from "../../../src/redis/speculation/slices.ts";
import { Reroute, SpeculationError } from "../../../src/redis/speculation/speculation_error.ts";
import { EncodedReply } from "../../../src/redis_data/resp/reply.ts";
import { finish } from "../../../src/redis_data/steps.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { asyncSpy, spy } from "../doubles.ts";

function assertYields(run: () => unknown): void {
  assertStrictEquals(assertThrows(run, Reroute).reason, "long");
}

Deno.test("a first attempt has a fixed number of steps, which a restart renews", () => {
  const slice = new FirstSlice(new VirtualClock({ runsDeferred: true }));
  for (let round = 0; round < 2; round++) {
    assertEquals([slice.count(REDIS_SLICE_STEPS_MAX - 1), slice.runAtOnce(() => 5)], [false, 5]);
    assertYields(() => slice.run(() => 5));
    slice.restart();
  }
  assertYields(() => slice.wait());
});

Deno.test("a first attempt reads the clock every eight steps, and ends after its time", () => {
  const clock = new VirtualClock({ runsDeferred: true });
  const slice = new FirstSlice(clock);
  for (let round = 0; round < 2; round++) {
    slice.count(7);
    clock.nowMs += 1000;
    slice.count(1);
    clock.nowMs += REDIS_TRY_MS_MAX;
    slice.count(8);
    clock.nowMs++;
    slice.count(7);
    assertYields(() => slice.count(1));
    slice.restart();
  }
});

Deno.test("a first attempt reads the clock after every part of a bulk command", () => {
  const clock = new VirtualClock({ runsDeferred: true });
  function* run(elapsedMs: number) {
    yield;
    clock.nowMs += elapsedMs;
    yield;
    return "done";
  }
  assertEquals(new FirstSlice(clock).run(() => run(REDIS_TRY_MS_MAX)), "done");
  assertYields(() => new FirstSlice(clock).run(() => run(REDIS_TRY_MS_MAX + 1)));
});

function createLongSlices() {
  const options = {
    clock: new VirtualClock({ runsDeferred: true }),
    awaitTurn: asyncSpy(),
    fetch: asyncSpy(),
  };
  return { ...options, slices: new LongSlices(options) };
}

Deno.test("a slice of a long request ends by its steps or by the clock, and a rest starts the next", async () => {
  const { slices, clock, awaitTurn } = createLongSlices();
  slices.runAtOnce(() => 1);
  assertEquals([slices.count(REDIS_SLICE_STEPS_MAX - 1), slices.count(1)], [false, true]);
  clock.nowMs = 100;
  await slices.rest();
  clock.nowMs += REDIS_LONG_SLICE_MS - 1;
  assertEquals([slices.run(() => 5), awaitTurn.calls.length], [5, 1]);
  clock.nowMs++;
  assertEquals([await slices.run(() => 5), awaitTurn.calls.length], [5, 2]);
});

Deno.test("a long request may use its running time exactly, and waiting for a read does not count", async () => {
  const { slices, clock } = createLongSlices();
  await slices.wait(() => Promise.resolve(clock.nowMs += 5000));
  clock.nowMs += REDIS_LONG_MS_MAX;
  await slices.rest();
  slices.count(1);
  assertInstanceOf((await assertRejects(() => slices.rest(), SpeculationError)).reply, OutOfTime);
});

Deno.test("a bulk command continues after a rest, and starts again after a fetch", async () => {
  const { slices, clock, awaitTurn, fetch } = createLongSlices();
  let startCount = 0;
  function* run() {
    startCount++;
    yield;
    if (fetch.calls.length === 0) throw new MissingKeys(["k"]);
    clock.nowMs += REDIS_LONG_SLICE_MS;
    yield;
    return "done";
  }
  assertEquals(
    [await slices.run(run), startCount, fetch.calls, awaitTurn.calls.length],
    ["done", 2, [[["k"]]], 1],
  );
  assertThrows(() => slices.run(() => assert(false, "a bug")), Error, "a bug");
});

Deno.test("only a long request measures a reply in steps, and only beyond the size of a piece", () => {
  for (
    const [mayYield, excess, isStepped] of [[true, 0, false], [true, 1, true], [false, 1, false]]
  ) {
    const sizeBytes = REDIS_REPLY_PIECE_SIZE_BYTES + excess;
    const run = spy((command) => finish(command()));
    const measured = checkReplySizeInSlices(
      { mayYield, run },
      new EncodedReply("x".repeat(sizeBytes), false),
    );
    assertEquals([measured, run.calls.length > 0], [sizeBytes, isStepped]);
  }
});

Deno.test("a throttled process finishes a short first attempt, unless its pauses are very long", () => {
  /** Runs parts that each take `cpuMs` and are followed by a pause of `pauseMs`. */
  const run = (count, cpuMs, pauseMs) => {
    let usedMs = 0;
    const clock = Object.assign(new VirtualClock(), { cpuMs: () => usedMs });
    function* work() {
      for (let i = 0; i < count; i++, usedMs += cpuMs, clock.nowMs += cpuMs + pauseMs) yield;
      return "done";
    }
    try {
      return new FirstSlice(clock).run(work);
    } catch (error) {
      return error.reason;
    }
  };
  assertEquals(run(3, 1, 80), "done");
  assertEquals([run(10, 5, 0), run(10, 0, 80)], ["long", "long"]);
});
