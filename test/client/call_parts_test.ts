// Checks the building blocks of a call: permits, sessions, timers, signals and error classification.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { attempt, AttemptTimeout, HttpResponse } from "../../src/client/calls/attempt.ts";
import { type CallRequest, encodeCall, isBatchable } from "../../src/client/calls/call.ts";
import {
  NeverSent,
  rootCauseMessage,
  wasNeverSent,
} from "../../src/client/calls/connect_errors.ts";
import {
  abortOrDeadlineError,
  checkedTimeoutMs,
  isTooLate,
} from "../../src/client/calls/failures.ts";
import { hedge } from "../../src/client/calls/hedge.ts";
import { ConcurrencyLimiter } from "../../src/client/calls/limiter.ts";
import { onAbort } from "../../src/client/calls/on_abort.ts";
import { OrphanReaper } from "../../src/client/calls/request_scope.ts";
import { classifyResponse, decodeError } from "../../src/client/calls/retry_policy.ts";
import { Session } from "../../src/client/calls/session.ts";
import { StreamProbe } from "../../src/client/calls/stream_probe.ts";
import { TEXT_HEADERS } from "../../src/client/encoding/value.ts";
import { BATCHED_BODY_LENGTH_MAX, LIMITER_DISPLACED_MAX } from "../../src/client/limits.ts";
import {
  callResponse,
  countedSignal,
  ManualTimer,
  observe,
  sdkError,
  settle,
  untilAborted,
} from "./stubs.ts";

Deno.test("a batched call loses its permit after 250 ms, up to a bounded number of calls", () => {
  const limiter = new ConcurrencyLimiter(1, new ManualTimer());
  const first = limiter.tryEnter(0, true)!;
  assertEquals(limiter.tryEnter(249), undefined);
  for (let i = 1; i <= LIMITER_DISPLACED_MAX; i++) assert(limiter.tryEnter(250 * i, true));
  assertEquals(limiter.tryEnter(1e6), undefined);
  limiter.leave(first);
  const unbatched = limiter.tryEnter(1e6)!;
  assert(unbatched);
  limiter.leave(unbatched);
  assert(limiter.tryEnter(1e6));
});

Deno.test("a permit is not reclaimed from an unbatched call or a finished call", () => {
  const limiter = new ConcurrencyLimiter(1, new ManualTimer());
  limiter.leave(limiter.tryEnter(0, true)!);
  assert(limiter.tryEnter(0));
  assertEquals(limiter.tryEnter(1e6), undefined);
});

Deno.test("waiters get permits in order, and a waiter that gave up gets none", async () => {
  const timer = new ManualTimer();
  const limiter = new ConcurrencyLimiter(1, timer);
  const held = (await limiter.wait(Infinity))!;
  const [stopped, kept] = [countedSignal(), countedSignal()];
  const waits = [
    limiter.wait(-1),
    limiter.wait(Infinity, stopped.signal),
    limiter.wait(Infinity, AbortSignal.abort()),
    limiter.wait(Infinity, kept.signal),
    limiter.wait(Infinity),
  ].map(observe);
  const states = () => waits.map(({ isDone, value }) => value ? "in" : isDone ? "out" : "waits");
  stopped.abort();
  await timer.ringNext();
  limiter.leave(held);
  await settle();
  assertEquals([states(), kept.listeners()], [["out", "out", "out", "in", "waits"], 0]);
  // One poll is pending for as long as a call waits.
  await timer.ringNext();
  assertEquals(timer.pending.size, 2);
  limiter.leave(waits[3].value!);
  await timer.ringNext();
  assertEquals([states()[4], timer.pending.size], ["in", 0]);
});

Deno.test("a blocked write wakes when its partition moves or at its deadline", async () => {
  const timer = new ManualTimer();
  const session = new Session("id", timer);
  const [one, both] = [session.tryOpen(1)!, session.tryOpen(1, 2)!];
  assertEquals(session.header(one, false), "id;seq=1;ack=0");
  assertEquals(session.header(both, true), "id;seq=2;ack=0;scope=all;quick");
  const waits = [session.whenMoved([3, 1], 9), session.whenMoved([2], 9)].map(observe);
  session.close(one);
  await settle();
  assertEquals([waits[0].isDone, waits[1].isDone, timer.pending.size], [true, false, 1]);
  await timer.ringNext();
  assert(waits[1].isDone);
});

Deno.test("callbacks share one abort listener, which is removed with the last of them", () => {
  const { signal, abort, listeners } = countedSignal();
  const called: string[] = [];
  const [forgetA, forgetB] = ["a", "b"].map((name) => onAbort(signal, () => called.push(name)));
  forgetA();
  assertEquals(listeners(), 1);
  forgetB();
  assertEquals(listeners(), 0);
  onAbort(signal, () => called.push("c"));
  abort();
  assertEquals(called, ["c"]);
});

Deno.test("a sleep leaves neither a deadline nor a listener behind", async () => {
  const timer = new ManualTimer();
  const { signal, abort, listeners } = countedSignal();
  const slept = observe(timer.sleep(5, signal));
  await timer.ringNext();
  assertEquals([slept.isDone, listeners()], [true, 0]);
  const sleeping = timer.sleep(5, signal);
  abort();
  await assertRejects(() => sleeping, Error, "stopped");
  await assertRejects(() => timer.sleep(5, signal), Error, "stopped");
  assertEquals(timer.pending.size, 0);
});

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

Deno.test("overdue cleanups run once, and are looked for at most once per second", () => {
  const reaper = new OrphanReaper();
  const released: number[] = [];
  const releases = [10, 20, 1020, 5].map((expiryMs) => {
    const release = () => void released.push(expiryMs);
    reaper.track(release, expiryMs);
    return release;
  });
  assert(reaper.forget(releases[3]));
  for (const [nowMs, expected] of [[20, [10]], [1019, [10]], [1020, [10, 20]]] as const) {
    reaper.reap(nowMs);
    assertEquals(released, [...expected]);
  }
  assertEquals(releases.map((release) => reaper.forget(release)), [false, false, true, false]);
});

Deno.test("a stream is checked again after a slow call, but never after it has failed", () => {
  let pings = 0;
  const probe = new StreamProbe(() => pings++, () => 50);
  probe.recordWait(150, 0);
  assertEquals(pings, 0);
  probe.recordWait(151, 0);
  probe.start(0);
  assertEquals([pings, probe.hasFailed(2000), probe.hasFailed(2001)], [1, false, true]);
  // The slow third ping restarts the count of prompt pings.
  for (const nowMs of [0, 0, 200, 200, 200]) probe.onResponse(nowMs);
  assertEquals(probe.hasPassed, false);
  probe.onResponse(200);
  assertEquals([pings, probe.hasPassed, probe.hasFailed(9000)], [6, true, false]);
  probe.start(1000);
  for (const nowMs of [1200, 1400, 1600]) probe.onResponse(nowMs);
  assertEquals(probe.hasFailed(1600), false);
  probe.onResponse(1800);
  probe.start(1800);
  assertEquals([pings, probe.hasFailed(1800)], [10, true]);
});

Deno.test("only a failure to connect proves that a request was never sent", () => {
  const failure = (fields: object) => Object.assign(new Error("failed"), fields);
  const refused = failure({ syscall: "connect" });
  const reset = failure({ syscall: "read" });
  const unsent = [
    new NeverSent("queued"),
    failure({ cause: refused }),
    failure({ syscall: "getaddrinfo" }),
    failure({ code: "UND_ERR_CONNECT_TIMEOUT" }),
    new Error("bad port"),
    new AggregateError([refused, refused]),
  ];
  for (const error of unsent) assert(wasNeverSent(error));
  for (const error of [reset, "bad port", new AggregateError([refused, reset])]) {
    assert(!wasNeverSent(error));
  }
  const errors = ["text", new RangeError(), new Error("outer", { cause: reset })];
  assertEquals(errors.map(rootCauseMessage), ["text", "RangeError", "failed"]);
});

Deno.test("a rejected call stops early, so that its outcome stays none", () => {
  const cases = [
    [undefined, "none", 10_000, 1],
    [sdkError("not-leader"), "none", 10_000, 1],
    [sdkError("no-leader"), "unknown", 10_000, 1],
    [sdkError("no-leader"), "none", 10_000, 300],
    [sdkError("no-leader"), "none", 400, 100],
  ] as const;
  for (const [lastError, value, deadlineMs, marginMs] of cases) {
    const call = { startedMs: 0, deadlineMs, lastError, outcome: { value } };
    const isLate = (leftMs: number) => isTooLate({ ...call, nowMs: deadlineMs - leftMs } as never);
    assertEquals([isLate(marginMs), isLate(marginMs - 0.5)], [false, true]);
  }
  assertEquals([1, 240_000].map(checkedTimeoutMs), [1, 240_000]);
  for (const ms of [0.5, 240_001, NaN]) assertThrows(() => checkedTimeoutMs(ms), RangeError);
});

Deno.test("a deadline error counts the attempts and names the last error", () => {
  const describe = (attempts: number, lastError?: unknown) =>
    abortOrDeadlineError({ attempts, lastError, outcome: { value: "none" } } as never).message;
  assertEquals([describe(0), describe(1, new Error("reset")), describe(2, "odd")], [
    "Deadline exceeded: the call was still queued and was never sent",
    "Deadline exceeded: 1 attempt, last error: reset",
    "Deadline exceeded: 2 attempts, last error: odd",
  ]);
});

Deno.test("a gateway's statuses are retried elsewhere, and other foreign errors are not", () => {
  const decide = (status: number, body: unknown = "<html>") => {
    const decision = classifyResponse(callResponse(body, status), false);
    return decision.kind === "retry" ? decision.where : decision.kind;
  };
  const statuses = {
    decided: [200, 299, 412],
    refused: [199, 300, 404, 421, 499],
    same: [429],
    other: [502, 504, 520, 530],
    faulty: [500, 501, 505, 519, 531],
  };
  for (const [kind, list] of Object.entries(statuses)) {
    for (const status of list) assertEquals(decide(status), kind, `${status}`);
  }
  const own = (code: string, retryable: boolean) => ({ code, outcome: "none", retryable });
  assertEquals(decide(503, own("value-damaged", false)), "refused");
  assertEquals(decide(503, own("value-damaged", true)), "same");
  assertEquals(decide(400, own("body-incomplete", true)), "same");
  assertEquals(decide(408, own("body-timeout", true)), "same");
  const errors = [499, 500].map((status) => decodeError(callResponse(null, status), true));
  assertEquals(errors.map(({ retryable }) => retryable), [false, true]);
  assertEquals(errors[0].message, "unexpected-answer (499): null");
});

Deno.test("only a small request to one leader is batched, in its shortest encoding", () => {
  const put: CallRequest = { method: "PUT", route: "", target: "/k", partition: 1, kind: "read" };
  const body = "x".repeat(BATCHED_BODY_LENGTH_MAX);
  assert(isBatchable(put) && isBatchable({ ...put, body }));
  const others: Partial<CallRequest>[] = [
    { partition: undefined },
    { isSeparate: true },
    { forward: true },
    { kind: "keyed" },
    { kind: "once" },
    { body: `${body}x` },
  ];
  for (const fields of others) assert(!isBatchable({ ...put, ...fields }));
  const encode = (fields: Partial<CallRequest>, place?: [number, number], applied?: number) =>
    JSON.parse(encodeCall({ ...put, ...fields }, 9, place, applied)).slice(3);
  assertEquals(encode({}), []);
  assertEquals(encode({}, undefined, 7), [0, 0, null, { "pontoon-min-applied": "7" }]);
  assertEquals(encode({}, [2, 1]), [2, 1, null]);
  assertEquals(encode({ body: '"\n', headers: TEXT_HEADERS }), [0, 0, '"\n']);
  assertEquals(encode({ body: Uint8Array.of(255) }), [0, 0, { base64: "/w==" }]);
  assertEquals(encode({ headers: { a: "b" } }), [0, 0, null, { a: "b" }]);
});
