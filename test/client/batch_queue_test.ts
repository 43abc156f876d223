// Checks the batching queues and their transport: limits, deadlines and cleanup.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { AttemptTimeout } from "../../src/client/calls/attempt.ts";
import type { BatchReceiver } from "../../src/client/calls/batch_framing.ts";
import { BatchTransport } from "../../src/client/calls/batch_transport.ts";
import { CallBatcher } from "../../src/client/calls/batcher.ts";
import { CallStream } from "../../src/client/calls/call_stream.ts";
import { NeverSent } from "../../src/client/calls/connect_errors.ts";
import { PooledNode } from "../../src/client/calls/node_pool.ts";
import { BATCH_CALLS_MAX, BATCH_LENGTH_MAX } from "../../src/client/limits.ts";
import { callResponse, countedSignal, ManualTimer, observe, sdkError, settle } from "./stubs.ts";

/** Time that is later than every timer that the batcher sets for itself. */
const LATER_MS = 1e12;

function setUp() {
  const deadlines = new ManualTimer();
  const node = new PooledNode("http://a");
  const batches: { line: string; count: number; to: BatchReceiver; wasLate?: boolean }[] = [];
  const batchTransport = {
    send(_url: string, line: string, count: number, to: BatchReceiver) {
      const batch: typeof batches[number] = { line, count, to };
      batches.push(batch);
      return { abandon: (isLate: boolean) => batch.wasLate = isLate };
    },
    close: () => Promise.resolve(),
  };
  const batcher = new CallBatcher({ deadlines, batchTransport } as never, { id: "id" });
  const send = (fields: object = {}, text = "0") => {
    const attempt = { call: { request: {} }, node, forward: true, deadlineMs: LATER_MS, ...fields };
    return observe(batcher.send(attempt as never, text));
  };
  const answer = async (batch: number, ...answers: unknown[][]) => {
    batches[batch].to.onResponse(answers, JSON.stringify({ answers }));
    await settle();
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

Deno.test("a batch whose response lacks a result is lost, and its request is aborted", async () => {
  for (const count of [1, 2]) {
    const events: string[] = [];
    let signal: AbortSignal | undefined;
    const fetch = (_url: string, init: RequestInit) => {
      signal = init.signal!;
      return Promise.resolve(new Response('{"answers":[[0]]}\n'));
    };
    const handle = new BatchTransport({ fetch, isPlain: false } as never).send("a", "}", count, {
      onResponse: () => events.push("response"),
      refused: () => events.push("refused"),
      lost: () => events.push("lost"),
    });
    await settle();
    handle.abandon(false);
    const expected = count === 1 ? [["response"], false] : [["response", "lost"], true];
    assertEquals([events, signal?.aborted], expected);
  }
});

/** Opens a stream to a listener of the test, which responds with the lines given to `respond`. */
async function openStream() {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const stream = new CallStream(`http://127.0.0.1:${listener.addr.port}/calls`, undefined, 0);
  const connection = await listener.accept();
  const write = (text: string) => connection.write(new TextEncoder().encode(text));
  await write("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n");
  return {
    stream,
    write,
    respond(line: number) {
      const text = `{"line":${line},"answers":[[${line}]]}\n`;
      return write(`${text.length.toString(16)}\r\n${text}\r\n`);
    },
    carry() {
      const { promise, resolve, reject } = Promise.withResolvers<unknown>();
      const handle = stream.carry("}", 1, { onResponse: resolve, refused: reject, lost: reject });
      return { promise, handle };
    },
    async [Symbol.asyncDispose]() {
      await stream.close();
      connection.close();
    },
  };
}

Deno.test("a stream expires if it is never accepted or idle, but not while it has a batch", async () => {
  await using open = await openStream();
  const { stream } = open;
  assertEquals([stream.isReady, stream.isAlive(5000), stream.isAlive(5001)], [false, true, false]);
  const sentMs = performance.now();
  const [first, second] = [open.carry(), open.carry()];
  await open.respond(1);
  assertEquals(await first.promise, [[1]]);
  assertEquals([stream.isReady, stream.isAlive(LATER_MS)], [true, true]);
  second.handle.abandon(false);
  assertEquals([stream.isAlive(sentMs + 9000), stream.isAlive(LATER_MS)], [true, false]);
  stream.retire();
  assertEquals([stream.isReady, stream.isAlive(0), stream.wasSlow], [false, false, false]);
});

Deno.test("a retired stream closes after its last response", async () => {
  await using open = await openStream();
  const { promise } = open.carry();
  open.stream.retire();
  assert(open.stream.isAlive(0));
  await open.respond(1);
  assertEquals([await promise, open.stream.isAlive(0)], [[[1]], false]);
});

Deno.test("a stream ends on an endless chunk-size line", async () => {
  await using open = await openStream();
  const lost = assertRejects(() => open.carry().promise, Error, "response line is too long");
  for (let i = 0; i < 16; i++) await open.write("0".repeat(1024));
  await open.write("0");
  await lost;
});
