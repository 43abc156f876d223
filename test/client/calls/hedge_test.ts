// Checks when a hedged request asks each candidate, and how it ends.

import { assertEquals } from "@std/assert";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { hedge } from "../../../src/client/calls/hedge.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { countedSignal, ManualTimer, observe, settle } from "../stubs.ts";

function setUp(runtime, count, signal) {
  const asked = [];
  const ask = (_, signal) => {
    asked.push({ atMs: runtime.nowMs, signal, ...Promise.withResolvers() });
    return asked.at(-1).promise;
  };
  const result = observe(hedge(new Array(count).fill(0), 10, new DeadlineTimer(), ask, signal));
  return { asked, result };
}

Deno.test("a hedged request cleans up however it ends", async () => {
  for (const ending of ["success", "failure", "abort"]) {
    const timer = new ManualTimer();
    const { signal, abort, listeners } = countedSignal();
    const asked: ({ signal: AbortSignal } & PromiseWithResolvers<string>)[] = [];
    const result = observe(hedge([0, 1, 2], 5, timer, (i, signal) => {
      asked[i] = { signal, ...Promise.withResolvers<string>() };
      return asked[i].promise;
    }, signal));
    asked[0].reject(new Error("first"));
    await settle();
    assertEquals([asked.length, timer.pending.size], [2, 1]);
    if (ending === "success") asked[1].resolve("second");
    else if (ending === "abort") abort();
    else {
      await timer.ringNext();
      assertEquals(timer.pending.size, 0);
      asked[2].reject(new Error("third"));
    }
    asked[1].reject(new Error("last"));
    await settle();
    const expected = {
      success: ["second", [true, false]],
      abort: ["stopped", [true, true]],
      failure: ["last", [false, false, false]],
    }[ending];
    const aborted = asked.map(({ signal }) => signal.aborted);
    assertEquals([result.value ?? result.error?.message, aborted], expected);
    assertEquals([timer.pending.size, listeners()], [0, 0]);
  }
});

Deno.test("the next candidate is asked after the delay, which a failure restarts", async () => {
  using runtime = new FakeRuntime();
  const { asked, result } = setUp(runtime, 4);
  await runtime.advanceTo(14);
  asked[1].reject(new Error());
  await runtime.advanceTo(100);
  assertEquals([asked.map(({ atMs }) => atMs), result.isDone], [[0, 10, 14, 24], false]);
});

Deno.test("no candidate is asked after the first response", async () => {
  using runtime = new FakeRuntime();
  const { asked, result } = setUp(runtime, 3);
  await runtime.advanceTo(10);
  asked[1].resolve("second");
  await flush();
  asked[0].reject(new Error("aborted"));
  await runtime.advanceTo(100);
  assertEquals([result.value, asked.length], ["second", 2]);
});

Deno.test("an abort passes its reason to every request, and an aborted signal asks nobody", async () => {
  using runtime = new FakeRuntime();
  const { signal, abort } = countedSignal();
  const running = setUp(runtime, 3, signal);
  await runtime.advanceTo(10);
  abort();
  const late = setUp(runtime, 3, signal);
  await runtime.advanceTo(100);
  assertEquals(running.asked.map((one) => one.signal.reason === signal.reason), [true, true]);
  assertEquals([late.asked, late.result.error.message], [[], "stopped"]);
});
