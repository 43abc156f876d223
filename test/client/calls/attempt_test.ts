// Checks one HTTP request with a deadline, and the fields of its response.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { attempt, AttemptTimeout, HttpResponse } from "../../../src/client/calls/attempt.ts";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { FakeRuntime } from "../fake_runtime.ts";
import { countedSignal, ManualTimer, observe, untilAborted } from "../stubs.ts";

const limits = { deadlineMs: 7, hardDeadlineMs: 7, stallMs: 3 };
const GET = { method: "GET", headers: {}, body: undefined, limits, signal: undefined };

Deno.test("an attempt reports why it was cut off, and cleans up", async () => {
  const timer = new ManualTimer();
  const { signal, abort, listeners } = countedSignal();
  const hang: typeof fetch = (_, init) =>
    untilAborted(init!.signal!).catch(() => Promise.reject(new Error("the runtime's own error")));
  const init = { ...GET, signal };
  const late = observe(attempt(hang, timer, "http://a", init));
  await timer.ringNext();
  assert(late.error instanceof AttemptTimeout);
  assertEquals(listeners(), 0);
  const pending = attempt(hang, timer, "http://a", init);
  abort();
  await assertRejects(() => pending, Error, "stopped");
  await assertRejects(() => attempt(hang, timer, "http://a", init), Error, "stopped");
  assertEquals(timer.pending.size, 0);
});

Deno.test("a Retry-After that is not a positive number of seconds asks for no delay", async () => {
  for (const [value, delayMs] of [["2", 2000], ["-1", 0], ["tomorrow", 0]] as const) {
    const response = await HttpResponse.of(new Response("", { headers: { "retry-after": value } }));
    assertEquals(response.retryAfterMs, delayMs);
  }
});

Deno.test("the deadline of an attempt also covers the response body", async () => {
  using runtime = new FakeRuntime();
  const stall = (_, { signal }) =>
    Promise.resolve({ headers: new Headers(), text: () => untilAborted(signal) });
  const result = observe(attempt(stall, new DeadlineTimer(), "http://a", GET));
  await runtime.advanceTo(6);
  assertEquals(result.isDone, false);
  await runtime.advanceTo(7);
  assertEquals(String(result.error), "AttemptTimeout: the attempt timed out");
});

Deno.test("a response's applied index comes from either of two headers", async () => {
  const cases = [
    [{}, 0],
    [{ "pontoon-applied-at": "4" }, 4],
    [{ "pontoon-applied": "5", "pontoon-applied-at": "4" }, 5],
  ];
  for (const [headers, expected] of cases) {
    const { applied, retryAfterMs } = await HttpResponse.of(new Response("", { headers }));
    assertEquals([applied, retryAfterMs], [expected, 0]);
  }
});
