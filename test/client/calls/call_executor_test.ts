// Checks the retry loop against scripted nodes: where each attempt goes, how long the call pauses,
// and what the client remembers for later calls.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { SeenIndexes } from "../../../src/client/calls/seen_indexes.ts";
import type { CallRequest } from "../../../src/client/calls/call.ts";
import { CallExecutor } from "../../../src/client/calls/call_executor.ts";
import { NeverSent } from "../../../src/client/calls/connect_errors.ts";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { ConcurrencyLimiter } from "../../../src/client/calls/limiter.ts";
import { Progress } from "../../../src/client/calls/progress.ts";
import { Routing, UNKNOWN_PARTITION } from "../../../src/client/calls/routing.ts";
import { Session } from "../../../src/client/calls/session.ts";
import { poll } from "../../../src/client/changes.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { SESSION_WINDOW } from "../../../src/client/limits.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import {
  callResponse,
  clusterMap,
  countedSignal,
  ManualTimer,
  observe,
  routed,
  sdkError,
  settle,
  untilAborted,
} from "../stubs.ts";

const READ = {
  method: "GET",
  route: "/k",
  target: "/k",
  partition: 1,
  kind: "read",
  isSeparate: true,
};
const STALE = { ...READ, kind: "stale" };
const WRITE = { ...READ, method: "PUT", kind: "session" };
const BATCHED = { ...WRITE, isSeparate: false };
const ONCE = { ...READ, method: "POST", partition: undefined, kind: "once" };

/**
 * Returns an executor whose requests get `steps` in order, and then succeed. A step is a response,
 * an error, a promise, or a function of the request's signal that returns one of them.
 */
function setUp(steps = [], overrides = {}) {
  const { pool, routing } = routed();
  const { deadlines = Object.assign(new ManualTimer(), { skipsSleeps: true }) } = overrides;
  const sent = [];
  const refreshes = [];
  const deps = {
    pool,
    routing,
    seen: new SeenIndexes(routing),
    outages: { noteResponse() {}, suspect() {} },
    deadlines,
    hooks: {},
    limiter: new ConcurrencyLimiter(1, deadlines),
    session: new Session("id", deadlines),
    timeoutMs: 200_000,
    attemptTimeoutMs: 20_000,
    mayResend: () => false,
    silenceMonitor: { addSource() {}, wake() {} },
    batchTransport: { close: () => Promise.resolve(refreshes.push("closed")) },
    mapRefresher: {
      touch: () => refreshes.push("touch"),
      remeasure() {},
      hint: (epoch) => refreshes.push(epoch ?? "hint"),
    },
    fetch: (url, { headers, signal }) => {
      const { host, pathname: path } = new URL(url);
      sent.push({ host, path, ...headers });
      const next = steps.shift() ?? Response.json({});
      const step = typeof next === "function" ? next(signal) : next;
      return step instanceof Error ? Promise.reject(step) : Promise.resolve(step);
    },
    ...overrides,
  };
  const hosts = () => sent.map(({ host }) => host).join();
  const [a, b] = [pool.at("http://a"), pool.at("http://b")];
  return { ...deps, caller: new CallExecutor(deps), sent, hosts, refreshes, a, b };
}

function problem(status, code, fields = {}, headers = {}) {
  return Response.json({ code, outcome: "none", retryable: true, ...fields }, { status, headers });
}

function crash() {
  throw new TypeError("bug");
}

const refused = () => Object.assign(new Error("refused"), { syscall: "connect" });

/** Returns the code and outcome of an observed call that has failed. */
const failure = ({ error }) => `${error?.code}, ${error?.outcome}`;

async function failureOf(call) {
  return failure({ error: await assertRejects(() => call, PontoonError) });
}

/** Returns an executor that batches its calls, each of which gets `status` and `document`. */
function setUpBatched(status, document, overrides = {}) {
  const counts = [];
  const send = (_url, _line, count, receiver) => {
    counts.push(count);
    queueMicrotask(() => receiver.refused(callResponse(document, status)));
    return { progress: new Progress(), abandon() {} };
  };
  const parts = setUp([], { batchTransport: { send }, ...overrides });
  return { ...parts, counts };
}

/** Returns an executor whose session cannot open a write in partition 1 until `oldest` is closed. */
function setUpFullWindow() {
  const parts = setUp([], { deadlines: new DeadlineTimer() });
  const oldest = parts.session.tryOpen(1);
  for (let i = 1; i < SESSION_WINDOW; i++) parts.session.tryOpen();
  return { ...parts, oldest };
}

const setUpHedged = (steps) => setUp(steps, { deadlines: new DeadlineTimer(), hedgeAfterMs: 10 });

Deno.test("a node that serves other calls stays up although one call got no response", async () => {
  const { caller, hosts, a } = setUp([new Error()]);
  a.onResponse(1, Infinity);
  await caller.call(READ);
  assertEquals([hosts(), a.health.isUp(0)], ["a,b", true]);
});

Deno.test("a rejection decides where the retry goes and whether the node is avoided", async () => {
  const cases = [
    [problem(429, "overloaded"), "a,a", true],
    [problem(503, "no-leader"), "a,b", true],
    [problem(503, "stopping"), "a,b", false],
    [problem(500, "internal"), "a,b", true],
  ] as const;
  for (const [response, expected, isUp] of cases) {
    const { caller, hosts, a } = setUp([response]);
    await caller.call(WRITE);
    assertEquals([hosts(), a.health.isUp(999)], [expected, isUp]);
  }
});

Deno.test("a call gives up after its third internal error", async () => {
  const { caller, hosts } = setUp([1, 2, 3].map(() => problem(500, "internal")));
  const { code } = await assertRejects(() => caller.call(READ), PontoonError);
  assertEquals([code, hosts()], ["internal", "a,b,c"]);
});

Deno.test("each kind of call goes to its preferred node", async () => {
  const cases: [Partial<CallRequest>, string][] = [
    [{}, "a"],
    [{ partition: undefined }, "c"],
    [{ partition: undefined, kind: "once" }, "b"],
    [{ partition: undefined, kind: "stale" }, "r"],
    [{ kind: "stale" }, "r"],
  ];
  for (const [fields, host] of cases) {
    const { caller, pool, routing, hosts, a } = setUp();
    const reader = Object.assign(pool.at("http://r"), { clusterId: "one" });
    reader.latency.record(1);
    pool.setMembers(routing.members, "one", [reader]);
    a.latency.record(9);
    pool.at("http://b").latency.record(5);
    await caller.call({ ...READ, ...fields });
    assertEquals(hosts(), host);
  }
  const { caller, hosts, a } = setUp();
  a.health.noteFailure(0, Infinity);
  await caller.call(READ);
  assertEquals(hosts(), "b");
});

Deno.test("only stale reads carry the highest applied index", async () => {
  const { caller, sent } = setUp([Response.json({}, { headers: { "pontoon-applied": "7" } })]);
  await caller.call(WRITE);
  caller.noteAllApplied({ 1: 6, 2: 9, [UNKNOWN_PARTITION]: 5 });
  assertEquals([1, 2, UNKNOWN_PARTITION].map((id) => caller.appliedAt(id)), [7, 9, 0]);
  await caller.call(WRITE);
  await caller.call({ ...READ, kind: "stale" });
  assertEquals(sent.map((one) => [one["pontoon-session"], one["pontoon-min-applied"]]), [
    ["id;seq=1;ack=0;quick", undefined],
    ["id;seq=2;ack=1;quick", undefined],
    [undefined, "7"],
  ]);
});

Deno.test("only an urgent request overtakes the calls that wait for a permit", async () => {
  const held = Promise.withResolvers<Response>();
  const { caller, sent, refreshes } = setUp([held.promise]);
  const poll = { ...READ, waitMs: 500 };
  const calls = [READ, poll, READ, { ...poll, isUrgent: true }].map((one) => caller.call(one));
  const states = calls.map(observe);
  const closing = observe(caller.close());
  await settle();
  assertEquals([...states, closing].map(({ isDone }) => +isDone), [0, 0, 0, 1, 0]);
  assertEquals(sent[1]["pontoon-timeout-ms"], "20500");
  await assertRejects(() => caller.callEach([READ]), PontoonError, "closed");
  held.resolve(Response.json({}));
  await Promise.all(calls);
  await settle();
  assertEquals([closing.isDone, refreshes.at(-1)], [true, "closed"]);
});

Deno.test("a call without a map loads one first, and goes to its key's leader", async () => {
  const routing = new Routing(routed().pool);
  const map = clusterMap({ routing: [{ ...clusterMap().routing[0], leader: "c" }] });
  const mapRefresher = { touch() {}, load: () => Promise.resolve(routing.adopt(map)) };
  const { caller, hosts } = setUp([], { routing, mapRefresher });
  await caller.call({ ...READ, key: "k", partition: UNKNOWN_PARTITION });
  assertEquals(hosts(), "c");
});

Deno.test("a call whose signal has aborted sends nothing", async () => {
  const { caller, sent } = setUp();
  const call = caller.call(WRITE, { signal: AbortSignal.abort() });
  assertEquals([await failureOf(call), sent], ["aborted, none", []]);
});

Deno.test("a call without a response ends exactly at its deadline, and names the node", async () => {
  using runtime = new FakeRuntime();
  const { caller } = setUp([untilAborted], { deadlines: new DeadlineTimer() });
  const call = observe(caller.call(WRITE, { timeoutMs: 500 }));
  await runtime.advanceTo(499);
  assertEquals(call.isDone, false);
  await runtime.advanceTo(500);
  assertEquals(
    [failure(call), call.error.message],
    [
      "deadline, unknown",
      "Deadline exceeded: 1 attempt, last error: http://a did not respond: the attempt timed out",
    ],
  );
});

Deno.test("a retry that the deadline cuts short neither hides a rejection nor blames its node", async () => {
  using runtime = new FakeRuntime();
  const rejection = Promise.withResolvers();
  const overrides = { deadlines: new DeadlineTimer(), mayResend: () => true };
  const { caller, hosts } = setUp([rejection.promise, untilAborted], overrides);
  const call = observe(caller.call(WRITE, { timeoutMs: 1000 }));
  await runtime.advanceTo(900);
  rejection.resolve(problem(503, "overloaded"));
  await flush();
  await runtime.advanceTo(1000);
  assertEquals(failure(call), "deadline, unknown");
  assert(call.error.message.includes("2 attempts, last error: overloaded"), call.error.message);
  await caller.call(READ);
  assertEquals(hosts(), "a,a,a");
});

Deno.test("a call fails at once if half of Retry-After lies beyond its deadline", async () => {
  for (const status of [429, 502]) {
    for (const [timeoutMs, sleeps] of [[1000, [1000]], [999, []]]) {
      using _ = new FakeRuntime();
      const { caller, deadlines } = setUp([
        new Response("", { status, headers: { "retry-after": "2" } }),
      ]);
      const call = observe(caller.call(READ, { timeoutMs }));
      await flush();
      assertEquals(
        [deadlines.sleeps, call.error?.code],
        [sleeps, sleeps[0] ? undefined : "deadline"],
      );
    }
  }
});

Deno.test("an abort ends a call during its pause", async () => {
  using _ = new FakeRuntime();
  const { caller, hosts } = setUp([problem(503, "no-leader")], { deadlines: new DeadlineTimer() });
  const { signal, abort } = countedSignal();
  const call = observe(caller.call(WRITE, { signal }));
  await flush();
  abort();
  await flush();
  assertEquals([failure(call), hosts()], ["aborted, none", "a"]);
});

Deno.test("an abort in flight blames no node, and makes only a write unknown", async () => {
  const cases = [
    [READ, new Error(), "aborted, none"],
    [WRITE, new Error(), "aborted, unknown"],
    [WRITE, refused(), "aborted, unknown"],
    [READ, sdkError("deadline"), "deadline, none"],
    [WRITE, sdkError("deadline"), "deadline, unknown"],
  ];
  for (const [request, reason, expected] of cases) {
    const { caller, a, routing } = setUp([untilAborted]);
    const controller = new AbortController();
    const call = caller.call(request, { signal: controller.signal });
    controller.abort(reason);
    assertEquals(
      [await failureOf(call), a.health.isUp(0), routing.leaderOf(1) === a],
      [expected, true, true],
    );
  }
});

Deno.test("a write that is aborted before its batch is sent has no effect", async () => {
  const { caller, counts } = setUpBatched(200, {});
  const { signal, abort } = countedSignal();
  const call = caller.call(BATCHED, { signal });
  abort();
  assertEquals([await failureOf(call), counts], ["aborted, none", []]);
});

Deno.test("a lost response makes a write unknown, unless it was provably never sent", async () => {
  const cases = [
    [READ, new Error("reset"), false, "none"],
    [WRITE, new Error("reset"), false, "unknown"],
    [WRITE, refused(), false, "none"],
    [WRITE, refused(), true, "unknown"],
    [WRITE, new NeverSent(refused()), true, "none"],
  ];
  for (const [request, error, isResending, outcome] of cases) {
    const { caller } = setUp([error, problem(400, "invalid")], { mayResend: () => isResending });
    assertEquals(await failureOf(caller.call(request)), `invalid, ${outcome}`);
  }
});

Deno.test("a response with an unknown outcome keeps the call unknown after a rejection", async () => {
  const { caller } = setUp([problem(504, "timeout", { outcome: "unknown" }), problem(403, "no")]);
  assertEquals(await failureOf(caller.call(WRITE)), "no, unknown");
});

Deno.test("a write without deduplication is retried only while it had no effect", async () => {
  const cases = [
    [new Error("reset"), "connection, unknown"],
    [problem(504, "timeout", { outcome: "unknown" }), "timeout, unknown"],
    [refused(), "retried, none"],
    [problem(503, "no-leader"), "retried, none"],
  ];
  for (const [step, expected] of cases) {
    const { caller } = setUp([step, problem(400, "retried")]);
    assertEquals(await failureOf(caller.call(ONCE)), expected);
  }
});

Deno.test("a rejection is unknown if fetch or a proxy may have sent the write twice", async () => {
  const cases = [
    [WRITE, 403, { mayResend: () => true }, "unknown"],
    [WRITE, 400, { mayResend: () => true }, "none"],
    [READ, 403, { mayResend: () => true }, "none"],
    [WRITE, 403, {}, "none"],
    [WRITE, 403, { leader: "proxy" }, "unknown"],
    [{ ...WRITE, method: "POST" }, 403, { leader: "proxy" }, "none"],
  ];
  for (const [request, status, { leader = "a", ...overrides }, outcome] of cases) {
    const { caller, routing, pool } = setUp([problem(status, "no")], overrides);
    routing.setLeader(1, pool.at(`http://${leader}`));
    assertEquals(await failureOf(caller.call(request)), `no, ${outcome}`);
  }
  // A batch is a POST, which a proxy does not resend.
  const { caller, routing, pool } = setUpBatched(403, { code: "no", outcome: "none" });
  routing.setLeader(1, pool.at("http://proxy"));
  assertEquals(await failureOf(caller.call(BATCHED)), "no, none");
});

Deno.test("a write is retried if its response is not JSON, and a read returns it", async () => {
  for (const [request, expected] of [[WRITE, "a,b"], [READ, "a"]]) {
    const { caller, hosts } = setUp([new Response("<html>")]);
    await caller.call(request);
    assertEquals(hosts(), expected);
  }
});

Deno.test("a node may forward a call unless it is addressed as the only partition's leader", async () => {
  const { caller, sent } = setUp();
  for (const fields of [{}, { forward: true }, { partition: undefined }, { kind: "stale" }]) {
    await caller.call({ ...READ, ...fields });
  }
  assertEquals(sent.map((one) => "pontoon-forward" in one), [true, false, false, false]);
});

Deno.test("a call that waits for a permit ends at its deadline or abort, unsent", async () => {
  using runtime = new FakeRuntime();
  const { caller, limiter, sent } = setUp([], { deadlines: new DeadlineTimer() });
  limiter.tryEnter(0);
  const { signal, abort } = countedSignal();
  const calls = [{ timeoutMs: 50 }, { signal }].map((one) => observe(caller.call(WRITE, one)));
  abort();
  await runtime.advanceTo(49);
  assertEquals([calls[0].isDone, failure(calls[1])], [false, "aborted, none"]);
  await runtime.advanceTo(50);
  assertEquals([failure(calls[0]), sent], ["deadline, none", []]);
});

Deno.test("a write waits for a full session window, and a read does not", async () => {
  // A long poll holds no permit while it waits.
  for (const [request, isPermitFree] of [[WRITE, false], [{ ...WRITE, waitMs: 1 }, true]]) {
    using runtime = new FakeRuntime();
    const { caller, session, limiter, oldest, sent } = setUpFullWindow();
    await caller.call(READ);
    const call = observe(caller.call(request, { timeoutMs: 1000 }));
    await runtime.advanceTo(300);
    const permit = limiter.tryEnter(0);
    assertEquals([sent.length, permit !== undefined], [1, isPermitFree]);
    if (isPermitFree) limiter.leave(permit);
    session.close(oldest);
    await flush();
    assertEquals([call.value.status, sent[1]["pontoon-timeout-ms"]], [200, "550"]);
  }
});

Deno.test("a write gives up on a full session window at its deadline", async () => {
  using runtime = new FakeRuntime();
  const { caller, sent } = setUpFullWindow();
  const late = observe(caller.call(WRITE, { timeoutMs: 50 }));
  await runtime.advanceTo(50);
  assertEquals(failure(late), "deadline, none");
  const aborted = observe(caller.call(WRITE, { signal: AbortSignal.abort() }));
  await flush();
  assertEquals([failure(aborted), sent], ["aborted, none", []]);
});

Deno.test("a cross-partition write is registered in each of its partitions", async () => {
  const { caller, session, sent } = setUp();
  session.tryOpen(2);
  await caller.call({ ...WRITE, partitions: [1, 2] });
  assertEquals(sent[0]["pontoon-session"], "id;seq=2;ack=0;scope=all;quick");
});

Deno.test("callEach() returns errors in place, but throws a programming error", async () => {
  const { caller } = setUp([problem(400, "invalid"), Response.json(7)]);
  const [first, second, ...rest] = await caller.callEach([READ, READ]);
  assertEquals([first.code, second.document, rest], ["invalid", 7, []]);
  const broken = setUp([], { mapRefresher: { touch: crash } });
  await assertRejects(() => broken.caller.callEach([READ]), TypeError);
});

Deno.test("close() waits for every call and for all rounds, and rejects later calls", async () => {
  const held = [Promise.withResolvers(), Promise.withResolvers()];
  const { caller, hosts } = setUp([held[0].promise]);
  const rounds = caller.runRounds((callEach) => held[1].promise.then(() => callEach([READ])));
  caller.call(READ);
  const closing = observe(caller.close());
  assertEquals(await failureOf(caller.call(READ)), "closed, none");
  held[0].resolve(Response.json({}));
  await flush();
  assertEquals(closing.isDone, false);
  held[1].resolve();
  await rounds;
  await flush();
  assertEquals([closing.isDone, hosts()], [true, "a,a"]);
});

Deno.test("close() waits neither for finished calls nor for a long poll", async () => {
  const { caller } = setUp([Response.json({}), Response.json({}), untilAborted]);
  const longPoll = { ...READ, waitMs: 1 };
  for (const request of [READ, longPoll]) await caller.call(request);
  await assertRejects(() => caller.runRounds(() => Promise.reject(new Error())));
  caller.call(longPoll);
  const closing = observe(caller.close());
  await flush();
  assert(closing.isDone);
});

Deno.test("a deadline needs valid options", () => {
  const { caller } = setUp([]);
  assertEquals([{}, { timeoutMs: 7 }].map((one) => caller.computeDeadline(one, 5)), [200_005, 12]);
  assertThrows(() => caller.computeDeadline({ timeoutMs: 0 }), RangeError);
});

Deno.test("a hedged read asks one other usable replica after the delay", async () => {
  for (const [isSecondUp, expected] of [[true, "a,b"], [false, "a,c"]]) {
    using runtime = new FakeRuntime();
    const { caller, hosts, b } = setUpHedged([untilAborted, untilAborted]);
    if (!isSecondUp) b.health.noteFailure(0, Infinity);
    caller.call(STALE);
    await runtime.advanceTo(9);
    assertEquals(hosts(), "a");
    await runtime.advanceTo(100);
    assertEquals(hosts(), expected);
  }
});

Deno.test("a hedged read moves on after a retryable rejection, but not a permanent one", async () => {
  const cases = [[503, "a,b", undefined], [403, "a", "no"]];
  for (const [status, expected, code] of cases) {
    using _ = new FakeRuntime();
    const { caller, hosts } = setUpHedged([problem(status, "no")]);
    const call = observe(caller.call(STALE));
    await flush();
    assertEquals([call.isDone, hosts(), call.error?.code], [true, expected, code]);
  }
});

Deno.test("an aborted hedged read ignores an earlier rejection", async () => {
  using _ = new FakeRuntime();
  const { caller, a } = setUpHedged([problem(503, "stopping"), untilAborted]);
  const { signal, abort } = countedSignal();
  const call = observe(caller.call(STALE, { signal }));
  await flush();
  abort();
  await flush();
  assertEquals([failure(call), a.health.isUp(0)], ["aborted, none", true]);
});

Deno.test("onCall gets the route and the duration, and only an error of the SDK", async () => {
  using runtime = new FakeRuntime();
  const events = [];
  const { caller, limiter } = setUp([], { hooks: { onCall: (event) => events.push(event) } });
  runtime.nowMs = 100;
  const call = caller.call(WRITE);
  runtime.nowMs = 130;
  await call;
  limiter.tryEnter = crash;
  await assertRejects(() => caller.call(READ), TypeError);
  assertEquals(events, [
    { method: "PUT", route: "/k", attempts: 1, durationMs: 30, error: undefined },
    { method: "GET", route: "/k", attempts: 0, durationMs: 0, error: undefined },
  ]);
});

Deno.test("a poll that a lagging node ends with an error is repeated at another node", async () => {
  const { caller, sent } = setUp([
    new Response('event: error\ndata: {"code":"unavailable","retryable":true}\n\n'),
    new Response('event: end\nid: c9\ndata: {"applied":{"1":9}}\n\n'),
  ]);
  assertEquals((await poll(caller, { key: "a" }, "c1")).cursor, "c9");
  assert(sent[0].host !== sent[1].host);
});

Deno.test("rejections for overload use up a budget of retries, which then refills slowly", async () => {
  using runtime = new FakeRuntime();
  const rejections = Array.from({ length: 1000 }, () => problem(503, "overloaded"));
  const deadlines = new DeadlineTimer();
  const limiter = new ConcurrencyLimiter(1000, deadlines);
  const { caller, sent } = setUp(rejections, { deadlines, limiter });
  const calls = Array.from({ length: 200 }, () => caller.call(READ, { timeoutMs: 3000 }));
  const ended = Promise.allSettled(calls);
  for (let i = 0; i < 70; i++) await runtime.advanceTo(runtime.nowMs + 50);
  await ended;
  assert(sent.length > 200 && sent.length < 400, `${sent.length} attempts`);
});
