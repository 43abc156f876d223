// Tests the exchange of `POST /calls` on a scripted node: lines, backpressure and disconnects.

import { assertEquals, assertRejects } from "@std/assert";
import { utf8Bytes } from "../../../src/base/bytes.ts";
import {
  CALLS_IN_FLIGHT_MAX,
  CALLS_LINE_SIZE_BYTES_MAX,
  CALLS_OPEN_LENGTH_MAX,
  CALLS_UNREAD_LENGTH_MAX,
  JSON_DEPTH_MAX,
  JSON_VALUES_MAX,
} from "../../../src/base/limits.ts";
import { handleCalls } from "../../../src/http/calls/calls_route.ts";
import { RequestError } from "../../../src/http/problem.ts";
import { flush } from "../../support/virtual_clock.ts";
import { createDeps, FAST, found, GENERAL, jsonResponse } from "./support.ts";

const GREETING = '{"line":0,"answers":[]}\n';
const lineOf = (...calls) => `${JSON.stringify({ calls })}\n`;
const repeat = (count, call) => new Array(count).fill(call);

function post(deps, fields, headers = {}, query = "") {
  const request = {
    ...deps.request,
    ...fields,
    headers: new Headers({ "content-type": "application/json", ...headers }),
  };
  return handleCalls(request, deps.host, { query, gate: deps.gate, client: deps.client });
}

/** Sends a request with a single batch. */
const postBatch = (deps, text, headers, query) =>
  post(deps, { text }, { "content-length": "1", ...headers }, query);

/** Opens a stream, whose response is read only when the test says so. */
async function open(deps = createDeps()) {
  const upload = { isCancelled: false };
  const body = new ReadableStream({
    start: (controller) => upload.controller = controller,
    cancel: () => upload.isCancelled = true,
  });
  const reader = (await post(deps, { body })).body.getReader();
  const send = (text) => {
    upload.controller.enqueue(utf8Bytes(text));
    return flush();
  };
  const read = async () => {
    const { value } = await reader.read();
    await flush();
    return value && new TextDecoder().decode(value);
  };
  /** Completes the first general call, so that the unread lines have this total length. */
  const fillTo = (length) => {
    const framing = `${GREETING}{"line":0,"answers":[[0,200,0,]]}\n`;
    deps.seen.asked[0].resolve(jsonResponse("1".padEnd(length - framing.length)));
    return flush();
  };
  return { ...deps, upload, reader, send, read, fillTo };
}

Deno.test("a malformed request is charged to the token, and an internal error is not", async () => {
  const deep = `{"calls":${"[".repeat(JSON_DEPTH_MAX)}${"]".repeat(JSON_DEPTH_MAX)}}`;
  const rows = [
    [lineOf(FAST), {}, "a=1", "invalid-parameter"],
    [lineOf(FAST), { "content-type": "text/plain" }, "", "unsupported-media-type"],
    ["{", {}, "", "invalid-json"],
    [deep, {}, "", "invalid-json"],
  ];
  const deps = createDeps();
  for (const [text, headers, query, code] of rows) {
    assertEquals(
      (await assertRejects(() => postBatch(deps, text, headers, query), RequestError)).code,
      code,
    );
  }
  deps.host.bodies.read = () => Promise.reject(new RangeError());
  await assertRejects(() => postBatch(deps, ""), RangeError);
  assertEquals(deps.seen.malformed, rows.length);
  deps.gate.countMalformed = () => "limited";
  assertEquals(await postBatch(deps, "", {}, "a=1"), "limited");
});

Deno.test("a batch with too many JSON values is rejected before it is parsed", async () => {
  const text = `[${"0,".repeat(JSON_VALUES_MAX)}0]`;
  await assertRejects(() => postBatch(createDeps(), text), RequestError, `${JSON_VALUES_MAX}`);
});

Deno.test("a stream without a body ends after its greeting", async () => {
  const deps = createDeps();
  assertEquals(
    [await (await post(deps, { body: null })).text(), deps.stopListeners.size],
    [GREETING, 0],
  );
});

Deno.test("an unfinished line runs when the request ends, but not when it breaks", async () => {
  for (const [end, count] of [["close", 2], ["error", 1]]) {
    const { seen, upload, send } = await open();
    await send(lineOf(GENERAL) + lineOf(GENERAL).trim());
    upload.controller[end]();
    await flush();
    assertEquals(
      [seen.asked.length, seen.asked[0].signal.aborted, seen.logged],
      [count, end === "error", []],
    );
  }
});

Deno.test("a line beyond the limit ends the stream with an error, before its end arrives", async () => {
  const { seen, upload, stopListeners, send, read } = await open();
  await send(" ".repeat(CALLS_LINE_SIZE_BYTES_MAX));
  assertEquals(upload.isCancelled, false);
  await send(" ");
  assertEquals([upload.isCancelled, seen.malformed, stopListeners.size], [true, 1, 0]);
  const lines = [await read(), JSON.parse(await read()).error.code, await read()];
  assertEquals(lines, [GREETING, "value-too-large", undefined]);
});

Deno.test("an internal error ends the stream without blaming the client", async () => {
  const { seen, upload, read } = await open();
  upload.controller.enqueue("not bytes");
  assertEquals(
    [await read(), await read(), seen.malformed, seen.logged],
    [GREETING, undefined, 0, [
      "POST",
    ]],
  );
});

Deno.test("a client that stops listening aborts its calls and its request, and frees its memory", async () => {
  const { host, seen, upload, reader, stopListeners, send, fillTo } = await open();
  await send(lineOf(GENERAL));
  await reader.cancel();
  await fillTo(100);
  assertEquals([seen.asked[0].signal.aborted, upload.isCancelled], [true, true]);
  assertEquals([stopListeners.size, host.responseBudget.sizeBytes], [0, 0]);
});

Deno.test("the request is not read while the unread results are at their limit", async () => {
  for (const [missing, count] of [[1, 3], [0, 2]]) {
    const { seen, send, read, fillTo } = await open();
    await send(lineOf(GENERAL));
    await fillTo(CALLS_UNREAD_LENGTH_MAX - missing);
    for (let i = 0; i < 2; i++) await send(lineOf(GENERAL));
    assertEquals(seen.asked.length, count);
    await read();
    assertEquals(seen.asked.length, 3);
  }
});

Deno.test("the request is not read while the unfinished batches are at their limit", async () => {
  const { seen, send } = await open();
  const [count, overhead] = [64, 1024];
  const line = `${lineOf(FAST).trim().padEnd(CALLS_OPEN_LENGTH_MAX / count - overhead)}\n`;
  for (let i = 0; i <= count; i++) await send(i < count ? line : lineOf(FAST));
  assertEquals(seen.reads.length, count);
  seen.reads[0].resolve(found("v"));
  await flush();
  assertEquals(seen.reads.length, count + 1);
});

Deno.test("a long value is serialized only when the client has room, or has gone", async () => {
  for (const makeRoom of [({ read }) => read(), ({ reader }) => reader.cancel()]) {
    const stream = await open();
    const { seen, send, fillTo, stopListeners } = stream;
    await send(lineOf(GENERAL));
    await fillTo(CALLS_UNREAD_LENGTH_MAX);
    await send(lineOf(FAST));
    seen.reads[0].resolve(found("v".repeat(2000)));
    await flush();
    assertEquals(seen.counted.length, 0);
    await makeRoom(stream);
    await flush();
    assertEquals([seen.counted.length, stopListeners.size], [1, stream.upload.isCancelled ? 0 : 1]);
  }
});

Deno.test("a large batch continues as its calls end, unless its client is behind or gone", async () => {
  const rows = [
    [() => {}, 1, 1],
    [({ fillTo }) => fillTo(CALLS_UNREAD_LENGTH_MAX), 0, 1],
    [({ reader }) => reader.cancel(), 0, 0],
  ];
  for (const [interfere, ...expected] of rows) {
    const stream = await open();
    const { seen, clock, send, read } = stream;
    await send(lineOf(GENERAL) + lineOf(...repeat(CALLS_IN_FLIGHT_MAX + 1, FAST)));
    assertEquals(seen.reads.length, CALLS_IN_FLIGHT_MAX);
    await interfere(stream);
    seen.reads[0].resolve(found("v"));
    await clock.advance(10);
    const counts = [seen.reads.length];
    // The first line is the greeting.
    await read();
    if (counts[0] === CALLS_IN_FLIGHT_MAX) await read();
    counts.push(seen.reads.length);
    assertEquals(counts.map((count) => count - CALLS_IN_FLIGHT_MAX), expected);
  }
});
