// Checks the retry loop against scripted nodes: where each attempt goes, how long the call pauses,
// and what the client remembers for later calls.

import { assert, assertEquals, assertRejects } from "@std/assert";
import type { CallRequest } from "../../src/client/calls/call.ts";
import { CallExecutor } from "../../src/client/calls/call_executor.ts";
import { ConcurrencyLimiter } from "../../src/client/calls/limiter.ts";
import { Routing, UNKNOWN_PARTITION } from "../../src/client/calls/routing.ts";
import { Session } from "../../src/client/calls/session.ts";
import { PontoonError } from "../../src/client/error.ts";
import type { AttemptEvent } from "../../src/client/types.ts";
import { clusterMap, ManualTimer, observe, routed, settle } from "./stubs.ts";

const READ: CallRequest = { method: "GET", route: "/k", target: "/k", partition: 1, kind: "read" };
const WRITE: CallRequest = { ...READ, method: "PUT", kind: "session" };

type Step = Response | Error | Promise<Response>;

/** Returns an executor whose requests get `steps` in order, and then succeed. */
function setUp(steps: Step[] = [], overrides: object = {}) {
  const { pool, routing } = routed();
  const deadlines = new ManualTimer();
  deadlines.skipsSleeps = true;
  const sent: Record<string, string>[] = [];
  const refreshes: unknown[] = [];
  const caller = new CallExecutor({
    pool,
    routing,
    deadlines,
    hooks: {},
    limiter: new ConcurrencyLimiter(1, deadlines),
    session: new Session("id", deadlines),
    timeoutMs: 200_000,
    attemptTimeoutMs: 20_000,
    mayResend: () => false,
    batchTransport: { close: () => Promise.resolve(refreshes.push("closed")) },
    mapRefresher: {
      touch: () => refreshes.push("touch"),
      hint: (epoch?: number) => refreshes.push(epoch ?? "hint"),
    },
    fetch: (url: string, { headers }: { headers: object }) => {
      sent.push({ host: new URL(url).host, ...headers });
      const step = steps.shift() ?? Response.json({});
      return step instanceof Error ? Promise.reject(step) : Promise.resolve(step);
    },
    ...overrides,
  } as never);
  const hosts = () => sent.map(({ host }) => host).join();
  return { caller, pool, routing, deadlines, sent, hosts, refreshes, a: pool.at("http://a") };
}

function problem(status: number, code: string, fields = {}, headers = {}): Response {
  return Response.json({ code, outcome: "none", retryable: true, ...fields }, { status, headers });
}

Deno.test("a call follows three redirects without a pause, and remembers the leader", async () => {
  const { caller, hosts, deadlines, refreshes, routing, sent } = setUp(
    ["b", "c", "a", "b"].map((leader, i) => problem(421, "not-leader", { leader, epoch: i + 2 })),
  );
  await caller.call(READ);
  assertEquals([hosts(), deadlines.sleeps.length], ["a,b,c,a,b", 1]);
  assertEquals([refreshes, routing.leaderOf(1)?.url], [["touch", 2, 3, 4, 5], "http://b"]);
  assert(sent.every((headers) => headers["pontoon-forward"] === "never"));
});

Deno.test("a lost response marks the node as down and doubles the attempt timeout", async () => {
  const { caller, hosts, sent, routing, refreshes, a } = setUp([new Error(), new Error()]);
  await caller.call(READ);
  assertEquals([hosts(), a.isUp(0), routing.leaderOf(1)], ["a,b,c", false, undefined]);
  assertEquals(sent.map((headers) => headers["pontoon-timeout-ms"]), ["20000", "40000", "60000"]);
  assertEquals(sent.map((headers) => headers["pontoon-forward"]), ["never", undefined, undefined]);
  assertEquals(refreshes, ["touch", "hint", "hint", "hint", "hint"]);
});

Deno.test("a node that serves other calls stays up although one call got no response", async () => {
  const { caller, hosts, a } = setUp([new Error()]);
  a.onResponse(1, Infinity);
  await caller.call(READ);
  assertEquals([hosts(), a.isUp(0)], ["a,b", true]);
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
    assertEquals([hosts(), a.isUp(999)], [expected, isUp]);
  }
});

Deno.test("the pause between attempts doubles up to a second, or follows Retry-After", async () => {
  const slowDown = () => problem(429, "overloaded", {}, { "retry-after": "30" });
  const busy = Array.from({ length: 8 }, () => problem(429, "overloaded"));
  const { caller, deadlines } = setUp([...busy, slowDown(), new Error()]);
  await caller.call(READ);
  [20, 40, 80, 160, 320, 640, 1000, 1000, 30_000, 1000].forEach((ceilingMs, i) => {
    assert(deadlines.sleeps[i] >= ceilingMs / 2 && deadlines.sleeps[i] <= ceilingMs, `${i}`);
  });
  const hurried = setUp([slowDown()]);
  const call = () => hurried.caller.call(READ, { timeoutMs: 14_000 });
  await assertRejects(call, PontoonError, "Deadline exceeded: 1 attempt");
  assertEquals(hurried.deadlines.sleeps, []);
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
    const reader = Object.assign(pool.at("http://r"), { latencyMs: 1, clusterId: "one" });
    pool.setMembers(routing.members, "one", [reader]);
    [a.latencyMs, pool.at("http://b").latencyMs] = [9, 5];
    await caller.call({ ...READ, ...fields });
    assertEquals(hosts(), host);
  }
  const { caller, hosts, a } = setUp();
  a.failed(0, Infinity);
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
    ["id;seq=1;ack=0", undefined],
    ["id;seq=2;ack=1", undefined],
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

Deno.test("hooks get the status and code of each attempt, and the call's error", async () => {
  const events: unknown[] = [];
  const { caller } = setUp([new RangeError(), problem(400, "invalid-key")], {
    hooks: {
      onAttempt: ({ attempt, status, code }: AttemptEvent) => events.push([attempt, status, code]),
      onCall: ({ attempts, error }: { attempts: number; error?: PontoonError }) =>
        events.push([attempts, error?.code]),
    },
  });
  await assertRejects(() => caller.call(READ));
  await caller.call(READ);
  assertEquals(events, [
    [1, 0, "RangeError"],
    [2, 400, "invalid-key"],
    [2, "invalid-key"],
    [1, 200, undefined],
    [1, undefined],
  ]);
});
