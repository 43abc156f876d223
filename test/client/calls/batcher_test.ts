// Checks the batching queues: limits, deadlines and cleanup.

import { assert, assertEquals } from "@std/assert";
import { CallOutcome } from "../../../src/client/call_outcome.ts";
import { AttemptTimeout } from "../../../src/client/calls/attempt.ts";
import { CallBatcher } from "../../../src/client/calls/batcher.ts";
import { NeverSent } from "../../../src/client/calls/connect_errors.ts";
import { DeadlineTimer } from "../../../src/client/calls/deadline_timer.ts";
import { PooledNode } from "../../../src/client/calls/node_pool.ts";
import { BATCH_CALLS_MAX, BATCH_LENGTH_MAX } from "../../../src/client/limits.ts";
import { FakeRuntime, flush } from "../fake_runtime.ts";
import { callResponse, countedSignal, ManualTimer, observe, sdkError, settle } from "../stubs.ts";

/** Time that is later than every timer that the batcher sets for itself. */
const LATER_MS = 1e12;
const LONG_POLL = { call: { request: { waitMs: 1 } } };

function setUp(deadlines = new ManualTimer()) {
  const node = new PooledNode("http://a");
  const batches = [];
  const batchTransport = {
    send(url, line, count, to) {
      const batch = { url, line, count, to };
      batches.push(batch);
      return { abandon: (isLate) => batch.wasLate = isLate };
    },
    close: () => Promise.resolve(),
  };
  const alone = () => Promise.resolve(callResponse("separate"));
  const batcher = new CallBatcher({ deadlines, batchTransport, alone }, { id: "id" });
  const send = (fields = {}, text = "0") => {
    const defaults = { call: { request: {} }, node, forward: true, deadlineMs: LATER_MS };
    return observe(batcher.send({ ...defaults, ...fields }, text));
  };
  const answer = async (batch, ...answers) => {
    batches[batch].to.onResponse(answers, JSON.stringify({ answers }));
    await flush();
  };
  return { batcher, deadlines, node, batches, send, answer };
}

Deno.test("a batch is cut at its limits, but a single long call is still sent", async () => {
  const half = BATCH_LENGTH_MAX / 2;
  const cases = [
    [new Array(BATCH_CALLS_MAX + 1).fill(1), [BATCH_CALLS_MAX, 1]],
    [[half, half, 1], [2, 1]],
    [[BATCH_LENGTH_MAX + 1, 1], [1, 1]],
  ];
  for (const [lengths, counts] of cases) {
    const { send, batches, deadlines } = setUp();
    for (const length of lengths) send({}, "0".repeat(length));
    await settle();
    assertEquals(batches.length, 1);
    await deadlines.ringNext();
    assertEquals(batches.map(({ count }) => count), counts);
  }
});

Deno.test("calls that start a few microtasks apart share a batch", async () => {
  const { send, batches } = setUp();
  for (let i = 0; i < 20; i++) {
    send();
    for (let step = 0; step < 4; step++) await undefined;
  }
  await settle();
  assertEquals(batches.map(({ count }) => count), [20]);
});

Deno.test("each kind of call has its own queue, and long polls block nothing", async () => {
  const { send, batches } = setUp();
  const poll = { call: { request: { waitMs: 1 } } };
  send({}, "1");
  send({ forward: false }, "2");
  send({ call: { request: {}, ticket: [] } }, "3");
  send({ call: { request: { partitions: [1, 2] }, ticket: [] } }, "4");
  send(poll, "5");
  await settle();
  send({}, "6");
  send(poll, "7");
  await settle();
  assertEquals(batches.map(({ line }) => line), [
    '"calls":[1]}',
    '"forward":"never","calls":[2]}',
    '"session":"id","calls":[3]}',
    '"session":"id","calls":[4]}',
    '"calls":[5]}',
    '"calls":[7]}',
  ]);
});

Deno.test("a batch's first response releases the next batch, and its last the timers", async () => {
  const { send, answer, batches, deadlines, node } = setUp();
  const { signal, listeners } = countedSignal();
  const [first, second] = [send({ signal }), send()];
  await settle();
  send();
  node.failed(0);
  await answer(0, [1, 503, 7, null, 2, "[1,\n2]"]);
  const { status, applied, retryAfterMs, text, document } = second.value!;
  assertEquals([status, applied, retryAfterMs, text, document], [503, 7, 2000, "[1,\n2]", [1, 2]]);
  assertEquals([batches.length, batches[0].wasLate, node.isUp(0)], [2, undefined, false]);
  await answer(0, [1, 500, 0, 0], [9, 500, 0, 0], [0, 200, 0, { a: 1 }]);
  assertEquals([first.value?.text, batches[0].wasLate, node.isUp(0)], ['{"a":1}', false, true]);
  await answer(0, [0, 200, 0, 0]);
  node.failed(0);
  batches[1].to.refused(callResponse({}, 401));
  assertEquals([deadlines.pending.size, listeners(), node.isUp(0)], [0, 0, true]);
});

Deno.test("batched calls time out in the order of their deadlines", async () => {
  const { send, batches, deadlines } = setUp();
  const calls = [3, 1, 2].map((ms) => send({ deadlineMs: LATER_MS + ms }));
  await settle();
  for (const expected of [[0, 0, 0], [0, 1, 0], [0, 1, 1], [1, 1, 1]]) {
    await deadlines.ringNext();
    assertEquals(calls.map(({ error }) => +(error instanceof AttemptTimeout)), expected);
  }
  assertEquals([batches[0].wasLate, deadlines.pending.size], [true, 0]);
});

Deno.test("a call that is aborted in the queue is never sent, and close() fails the rest", async () => {
  const { batcher, send, batches, deadlines } = setUp();
  const { signal, abort } = countedSignal();
  const queued = send({ signal });
  abort();
  const late = send({ signal });
  await settle();
  assert(queued.error instanceof NeverSent && late.error instanceof NeverSent);
  assertEquals([batches.length, deadlines.pending.size], [0, 0]);
  const sent = send();
  await settle();
  const waiting = send();
  await batcher.close(sdkError("closed"));
  await settle();
  assertEquals([sent.error?.message, waiting.error?.message], ["closed", "closed"]);
  assertEquals([batches.length, deadlines.pending.size], [1, 0]);
});

Deno.test("a batch is sent after eight microtask steps without a new call", async () => {
  const { send, batches } = setUp();
  send();
  for (let step = 0; step < 7; step++) await undefined;
  assertEquals(batches.length, 0);
  await undefined;
  assertEquals(batches.length, 1);
});

Deno.test("each node has its own queues", async () => {
  const { send, batches } = setUp();
  send({}, "1");
  send({ node: new PooledNode("http://b") }, "2");
  send({}, "3");
  await flush();
  assertEquals(batches.map(({ url, line }) => [url, line]).sort(), [
    ["http://a", '"calls":[1,3]}'],
    ["http://b", '"calls":[2]}'],
  ]);
});

Deno.test("a batch without a response blocks the next for twice the usual latency", async () => {
  for (const [latencyMs, blockingMs] of [[10, 5], [200, 40]]) {
    using runtime = new FakeRuntime();
    const { send, answer, batches } = setUp(new DeadlineTimer());
    runtime.nowMs = 1000;
    send();
    send();
    await flush();
    runtime.nowMs += latencyMs;
    await answer(0, [0, 200]);
    // Only the first response of a batch is a sample, and the average moves by a tenth of it.
    runtime.nowMs = 2000;
    await answer(0, [1, 200]);
    send();
    await flush();
    send();
    await runtime.advanceTo(2000 + blockingMs - 1);
    assertEquals(batches.length, 2);
    await runtime.advanceTo(2000 + blockingMs);
    assertEquals(batches.length, 3);
  }
});

Deno.test("a batch releases the next batch only once", async () => {
  const { send, answer, batches } = setUp();
  send();
  send();
  await flush();
  send();
  await answer(0, [0, 200]);
  send();
  await answer(0, [1, 200]);
  assertEquals(batches.length, 2);
  await answer(1, [0, 200]);
  assertEquals(batches.length, 3);
});

Deno.test("a lost batch fails its open calls with the error, and releases the next batch", async () => {
  const { send, batches, deadlines } = setUp();
  const calls = [send(), send()];
  await flush();
  send();
  const reset = new Error("reset");
  batches[0].to.lost(reset);
  await flush();
  assert(calls.every(({ error }) => error === reset));
  assertEquals([batches[0].wasLate, batches.length], [false, 2]);
  batches[1].to.lost(reset);
  assertEquals(deadlines.pending.size, 0);
});

Deno.test("a call that has ended is not counted again when its batch is answered or fails", async () => {
  const endings = [
    (to) => to.onResponse([[0, 200], [1, 200], [2, 200]], ""),
    (to) => to.refused(callResponse({}, 401)),
    (to) => to.lost(new Error("reset")),
  ];
  for (const end of endings) {
    const { signal, abort } = countedSignal();
    const transport = [];
    const batchTransport = {
      send(_url, _line, _count, to) {
        transport.push(to);
        return { abandon: () => transport.push("abandoned") };
      },
    };
    const batcher = new CallBatcher({ deadlines: new ManualTimer(), batchTransport }, {});
    const fields = { call: { request: {} }, node: new PooledNode("http://a") };
    const calls = [signal, undefined, undefined]
      .map((signal) => observe(batcher.send({ ...fields, signal }, "0")));
    await flush();
    abort();
    end(transport[0]);
    await flush();
    assertEquals([calls[0].error.message, transport.slice(1)], ["stopped", ["abandoned"]]);
    assert(calls.every(({ isDone }) => isDone));
  }
});

Deno.test("a batch that has ended ignores later events", async () => {
  const { send, answer, batches, node } = setUp();
  send();
  await flush();
  await answer(0, [0, 200]);
  node.failed(0);
  await answer(0, [0, 200]);
  batches[0].to.refused(callResponse({}, 401));
  assertEquals(node.isUp(0), false);
});

Deno.test("a batch is abandoned as late if any of its calls timed out", async () => {
  using runtime = new FakeRuntime();
  const { send, answer, batches } = setUp(new DeadlineTimer());
  send({ deadlineMs: 10 });
  send();
  await runtime.advanceTo(10);
  await answer(0, [1, 200]);
  assertEquals(batches[0].wasLate, true);
});

Deno.test("a later call does not postpone the deadline of an earlier call", async () => {
  using runtime = new FakeRuntime();
  const { send } = setUp(new DeadlineTimer());
  const calls = [20, 20, 30].map((deadlineMs) => send({ deadlineMs }));
  for (const [atMs, expected] of [[19, [0, 0, 0]], [20, [1, 1, 0]], [30, [1, 1, 1]]]) {
    await runtime.advanceTo(atMs);
    assertEquals(calls.map(({ isDone }) => +isDone), expected);
  }
});

Deno.test("a call that times out in the queue fails as never sent", async () => {
  using runtime = new FakeRuntime();
  const { send, batches } = setUp(new DeadlineTimer());
  send();
  await flush();
  const queued = send({ deadlineMs: 2 });
  await runtime.advanceTo(10);
  assert(queued.error instanceof NeverSent && queued.error.cause instanceof AttemptTimeout);
  assertEquals(batches.length, 1);
});

Deno.test("a call keeps its deadline when an earlier batch ends, whether queued or sent", async () => {
  for (const isSent of [false, true]) {
    using runtime = new FakeRuntime();
    const { send, answer } = setUp(new DeadlineTimer());
    send();
    await flush();
    const second = send({ deadlineMs: 50 });
    await runtime.advanceTo(isSent ? 5 : 0);
    await answer(0, [0, 200]);
    await runtime.advanceTo(50);
    assert(second.error instanceof AttemptTimeout);
  }
});

Deno.test("a queue that was idle times out its next call", async () => {
  for (const isAnswered of [false, true]) {
    using runtime = new FakeRuntime();
    const { send, answer } = setUp(new DeadlineTimer());
    send({ deadlineMs: 10 });
    await flush();
    if (isAnswered) await answer(0, [0, 200]);
    await runtime.advanceTo(10);
    const next = send({ deadlineMs: 20 });
    await runtime.advanceTo(20);
    assert(next.error instanceof AttemptTimeout);
  }
});

Deno.test("a queue has one timer, for the earliest deadline of its open calls", async () => {
  const { send, answer, deadlines } = setUp();
  const times = () => Array.from(deadlines.pending, ({ atMs }) => atMs - LATER_MS);
  for (const ms of [3, 1, 2]) send({ deadlineMs: LATER_MS + ms });
  await flush();
  await answer(0, [2, 200]);
  assertEquals(times(), [1]);
  await deadlines.ringNext();
  assertEquals(times(), [3]);
});

Deno.test("status 0 resends a call separately, and counts a write as possibly applied", async () => {
  const cases = [["session", 0, "unknown"], ["read", 0, "none"], ["session", 503, "none"]];
  for (const [kind, status, expected] of cases) {
    const { send, answer } = setUp();
    const call = { request: { kind }, outcome: new CallOutcome() };
    const result = send({ call });
    await flush();
    await answer(0, [0, status, 0, "batched"]);
    const document = status === 0 ? "separate" : "batched";
    assertEquals([result.value.document, call.outcome.value], [document, expected]);
  }
});

Deno.test("each response has the exact text of its own document", async () => {
  const { send, batches } = setUp();
  const calls = [send(), send()];
  await flush();
  const line = '{"line":1,"answers":[[1,200,4,{"n": 1.50}],[0,404,5,"],["]]}';
  batches[0].to.onResponse(JSON.parse(line).answers, line);
  await flush();
  const fields = (
    { status, applied, document, text, retryAfterMs },
  ) => [status, applied, document, text, retryAfterMs];
  assertEquals(calls.map(({ value }) => fields(value)), [
    [404, 5, "],[", '"],["', 0],
    [200, 4, { n: 1.5 }, '{"n": 1.50}', 0],
  ]);
});

Deno.test("a response measures the node's latency, unless it ends a long poll", async () => {
  const endings = [(to) => to.onResponse([[0, 200]], ""), (to) => to.refused({ status: 401 })];
  for (const end of endings) {
    for (const [fields, latencyMs] of [[{}, 30], [LONG_POLL, 0]]) {
      using runtime = new FakeRuntime();
      const { send, batches, node } = setUp();
      runtime.nowMs = 100;
      send(fields);
      await flush();
      runtime.nowMs = 130;
      end(batches[0].to);
      assertEquals([node.latencyMs, node.hasRespondedSince(129)], [latencyMs, true]);
    }
  }
});

Deno.test("where I/O belongs to a request, only the calls of one turn share a queue", async () => {
  using runtime = new FakeRuntime();
  runtime.scopeToRequests();
  const { send, batches } = setUp();
  for (const turn of ["12", "34"]) {
    for (const text of turn) send({}, text);
    await flush();
  }
  assertEquals(batches.map(({ line }) => line), ['"calls":[1,2]}', '"calls":[3,4]}']);
});

Deno.test("long polls beyond one batch are sent without waiting for the first batch", async () => {
  const { batches, send } = setUp();
  for (let i = 0; i <= BATCH_CALLS_MAX; i++) send(LONG_POLL);
  await flush();
  assertEquals(batches.map(({ count }) => count), [BATCH_CALLS_MAX, 1]);
});
