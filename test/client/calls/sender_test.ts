// Checks what one attempt sends, separately or in a batch, and the time that it gets.

import { assert, assertEquals } from "@std/assert";
import { SeenIndexes } from "../../../src/client/calls/seen_indexes.ts";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { ConcurrencyLimiter } from "../../../src/client/calls/limiter.ts";
import { PooledNode } from "../../../src/client/calls/pooled_node.ts";
import { Progress } from "../../../src/client/calls/progress.ts";
import { Sender } from "../../../src/client/calls/sender.ts";
import { Session } from "../../../src/client/calls/session.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { ManualTimer, observe } from "../stubs.ts";

const READ = { method: "GET", route: "/key", target: "/key/k", partition: 1, kind: "read" };

function setUp(overrides = {}) {
  const deadlines = new ManualTimer();
  const node = new PooledNode("http://a");
  const requests = [];
  const lines = [];
  const deps = {
    deadlines,
    hooks: {},
    seen: new SeenIndexes(),
    limiter: new ConcurrencyLimiter(1, deadlines),
    session: new Session("id", deadlines),
    silenceMonitor: { addSource() {}, wake() {} },
    attemptTimeoutMs: 1000,
    fetch: (url, { method, headers, body }) =>
      new Promise((resolve, reject) =>
        requests.push({ url, method, headers, body, resolve, reject })
      ),
    batchTransport: {
      send(_url, line) {
        lines.push(JSON.parse(`{${line}`));
        return { progress: new Progress(), abandon() {} };
      },
      close() {},
    },
    ...overrides,
  };
  deps.seen.notePartition(1, 7);
  const sender = new Sender(deps);
  const send = (request = {}, fields = {}, forward = true) => {
    const defaults = { deadlineMs: 1e6, attempts: 0, timeouts: 0, isCounted: true };
    const call = { request: { ...READ, ...request }, ...defaults, ...fields };
    return observe(sender.send(call, node, forward, undefined, 0));
  };
  return { ...deps, sender, node, requests, lines, send };
}

Deno.test("the node's timeout ends before the client's, also on the last attempt", () => {
  for (const fields of [{}, { timeouts: 9 }, { deadlineMs: 600 }, { deadlineMs: 101 }]) {
    const { send, requests, deadlines } = setUp();
    send({}, fields);
    const [{ atMs }] = deadlines.pending;
    assert(requests[0].headers["pontoon-timeout-ms"] < atMs && atMs <= (fields.deadlineMs ?? 1e6));
  }
});

Deno.test("an attempt that waits for a reservation leaves time for a retry", () => {
  const { send, deadlines } = setUp({ attemptTimeoutMs: 500 });
  send({ waitMs: 5000, leavesRetry: true }, { deadlineMs: 4000 });
  const [{ atMs }] = deadlines.pending;
  assert(atMs > 500 && atMs <= 4000 - 500, `the attempt ends after ${atMs} ms`);
});

Deno.test("a separate request has only the headers that apply to it", () => {
  const { send, requests, session } = setUp();
  send();
  send({ kind: "stale" });
  send({ kind: "stale", partition: undefined });
  const put = { method: "PUT", target: "/key/a%2Fb", headers: { a: "b" }, body: "v" };
  send(put, { ticket: session.tryOpen(1) }, false);
  assertEquals(requests.map(({ headers: { "pontoon-timeout-ms": _, ...rest } }) => rest), [
    {},
    { "pontoon-min-applied": "7" },
    {},
    { a: "b", "pontoon-forward": "never", "pontoon-session": "id;seq=1;ack=0;quick" },
  ]);
  const { method, url, body } = requests[3];
  assertEquals([method, url, body], ["PUT", "http://a/key?key64=YS9i", "v"]);
});

Deno.test("a batched call has its sequence in place, or in a header if it spans partitions", async () => {
  const call = ["GET", "/key/k", 1000];
  const cases = [
    [{}, undefined, call],
    [{ kind: "stale" }, undefined, [...call, 0, 0, null, { "pontoon-min-applied": "7" }]],
    [{}, [1], [...call, 1, 0, null]],
    [
      { headers: { a: "b" } },
      [1, 2],
      [...call, 0, 0, null, {
        a: "b",
        "pontoon-session": "id;seq=1;ack=0;scope=all;quick",
      }],
    ],
  ];
  for (const [request, partitions, expected] of cases) {
    const { send, lines, session, requests } = setUp();
    const ticket = partitions && session.tryOpen(...partitions);
    send(request, { ticket, isBatched: true });
    await flush();
    assertEquals([lines[0].calls, requests], [[expected], []]);
  }
});

Deno.test("an attempt that gets no permit in time was never sent", async () => {
  using runtime = new FakeRuntime();
  const { send, requests } = setUp({ limiter: new ConcurrencyLimiter(0, new DeadlineTimer()) });
  const result = send({}, { isCounted: false, deadlineMs: 20 });
  await runtime.advanceTo(20);
  assertEquals([result.error.name, requests], ["NeverSent", []]);
});

Deno.test("onAttempt sees each response and error, and the call still gets them", async () => {
  using runtime = new FakeRuntime();
  const events = [];
  const { send, requests } = setUp({ hooks: { onAttempt: (event) => events.push(event) } });
  const results = [send(), send({}, { attempts: 2 })];
  runtime.nowMs = 30;
  requests[0].resolve(new Response("body"));
  await flush();
  requests[1].reject(new TypeError("reset"));
  await flush();
  const common = { method: "GET", route: "/key", url: "http://a", partition: 1, durationMs: 30 };
  assertEquals(events, [
    { ...common, attempt: 1, status: 200 },
    { ...common, attempt: 3, status: 0, code: "TypeError" },
  ]);
  assertEquals([results[0].value.text, results[1].error.message], ["body", "reset"]);
});
