// Checks one HTTP request with a deadline, and the fields of its response.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { attempt, AttemptTimeout, HttpResponse } from "../../../src/client/calls/attempt.ts";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { FakeRuntime } from "../fake_runtime.ts";
import { countedSignal, ManualTimer, observe, untilAborted } from "../stubs.ts";

const GET = { method: "GET", headers: {}, body: undefined, deadlineMs: 7, signal: undefined };

Deno.test("an attempt reports why it was cut off, and cleans up", async () => {
  const timer = new ManualTimer();
  const { signal, abort, listeners } = countedSignal();
  const hang: typeof fetch = (_, init) =>
    untilAborted(init!.signal!).catch(() => Promise.reject(new Error("the runtime's own error")));
  const init = { method: "GET", headers: {}, body: undefined, deadlineMs: 1, signal };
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

Deno.test("an attempt sends its request, and leaves no deadline or listener behind", async () => {
  const timer = new ManualTimer();
  const { signal, listeners } = countedSignal();
  const sent = [];
  const respond = (url, { method, headers, body, signal }) => {
    sent.push(url, method, headers, body, signal.aborted, [...timer.pending][0].atMs, listeners());
    return Promise.resolve(new Response("[1]", { status: 201 }));
  };
  const init = { ...GET, method: "PUT", headers: { a: "b" }, body: "v", signal };
  const { status, text, document } = await attempt(respond, timer, "http://a/k", init);
  assertEquals(sent, ["http://a/k", "PUT", { a: "b" }, "v", false, 7, 1]);
  assertEquals([status, text, document, timer.pending.size, listeners()], [201, "[1]", [1], 0, 0]);
});

Deno.test("an attempt passes a connection error on unchanged", async () => {
  const reset = new Error("reset");
  const send = () => attempt(() => Promise.reject(reset), new ManualTimer(), "http://a", GET);
  assert(await assertRejects(send) === reset);
});

Deno.test("an attempt does not listen to a signal that has already aborted", async () => {
  const { signal, abort, listeners } = countedSignal();
  abort();
  const hang = (_, init) => untilAborted(init.signal);
  const pending = attempt(hang, new ManualTimer(), "http://a", { ...GET, signal });
  assertEquals(listeners(), 0);
  await assertRejects(() => pending, Error, "stopped");
});

Deno.test("the deadline of an attempt also covers the response body", async () => {
  using runtime = new FakeRuntime();
  const stall = (_, { signal }) => Promise.resolve({ text: () => untilAborted(signal) });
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

Deno.test("a body that is not JSON throws only when its document is read", async () => {
  const response = await HttpResponse.of(new Response("<html>"));
  assertEquals(response.text, "<html>");
  assertThrows(() => response.document, SyntaxError);
});
