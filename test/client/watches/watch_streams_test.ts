// Tests how watches share an event stream: joins, buffer limits, silence and cleanup.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { PooledNode } from "../../../src/client/calls/pooled_node.ts";
import { WATCH_WAITING_EVENTS_MAX, WATCH_WAITING_LENGTH_MAX } from "../../../src/client/limits.ts";
import { StreamEnd, WatchStreams } from "../../../src/client/watches/watch_streams.ts";
import { flush } from "../../support/virtual_clock.ts";
import { countedSignal, ManualTimer, observe, settle, untilAborted } from "../stubs.ts";
import { VirtualTime } from "../virtual_time.ts";

const reject = (status, code, detail) => Response.json({ code, detail }, { status });

/** Returns streams to a scripted node. `rejections` replace the responses to the next requests. */
function multiplex(rejections = []) {
  const [requests, bodies, signals, cursors] = [[], [], [], []];
  const deadlines = new ManualTimer();
  const streams = new WatchStreams(async (url, { method = "GET", signal, headers }) => {
    requests.push(`${method} ${new URL(url).search}`);
    if (method === "GET") cursors.push(headers);
    const rejection = await Promise.race([untilAborted(signal), rejections.shift()]);
    if (rejection instanceof Error) throw rejection;
    if (rejection !== undefined) return rejection;
    if (method !== "GET") return new Response(null, { status: 204 });
    signals.push(signal);
    const body = new ReadableStream({
      start: (body) => {
        bodies.push(body);
        signal.addEventListener("abort", () => body.error(new Error("the runtime's own error")));
      },
    });
    return new Response(body, { headers: { "pontoon-stream": "s" } });
  }, deadlines);
  const node = new PooledNode("http://a");
  const open = async (key, after, stop = countedSignal()) => {
    const events = streams.events(node, `key=${key}`, after, stop.signal);
    const first = observe(events.next());
    await flush();
    return { events, first, ...stop };
  };
  const sendText = (text) => {
    bodies.at(-1).enqueue(new TextEncoder().encode(text));
    return flush();
  };
  const send = (name, count = 1, data = "x") =>
    sendText(`watch: ${name}\nid: 7\ndata: ${data}\n\n`.repeat(count));
  return { requests, bodies, signals, cursors, deadlines, open, send, sendText };
}

Deno.test("a closed watch leaves its stream, and the last watch closes the stream", async () => {
  const { open, requests, signals, deadlines } = multiplex();
  const [a, b, c] = [await open("a"), await open("b"), await open("c")];
  a.abort();
  await settle();
  assert(a.first.error instanceof StreamEnd);
  assertEquals([requests.slice(3), signals[0].aborted], [["DELETE ?stream=s&name=w1"], false]);
  b.abort();
  c.abort();
  await settle();
  assertEquals([requests.length, signals[0].aborted, deadlines.pending.size], [4, true, 0]);
  assertEquals([a.listeners(), b.listeners()], [0, 0]);
  await open("d");
  assertEquals(requests.at(-1), "GET ?key=d&name=w4");
});

Deno.test("every watch of a stream learns that it fell silent or was closed", async () => {
  for (const reason of ["stopped responding", "closed the stream"]) {
    const { open, deadlines, bodies } = multiplex();
    const watches = [await open("a"), await open("b")];
    if (reason === "closed the stream") bodies[0].close();
    else await deadlines.ringNext();
    await settle();
    for (const { first } of watches) assertEquals(first.error?.message, `http://a ${reason}`);
  }
});

Deno.test("a watch whose buffer is full leaves a shared stream and rejoins at its cursor", async () => {
  const half = "x".repeat(WATCH_WAITING_LENGTH_MAX / 2);
  for (const [count, data] of [[WATCH_WAITING_EVENTS_MAX, "x"], [2, half]] as const) {
    const { open, send, requests } = multiplex();
    const slow = await open("a");
    await open("b");
    await send("w1", 1, data);
    await send("w1", count - 1, data);
    assertEquals(requests.length, 2);
    await send("w1", 1, data);
    assertEquals((await slow.events.next()).value?.length, count);
    observe(slow.events.next());
    await settle();
    assertEquals(requests.slice(2), [
      "DELETE ?stream=s&name=w1",
      "POST ?stream=s&name=w3&key=a&after=7",
    ]);
  }
});

Deno.test("a stream with one watch is read only as fast as its events are consumed", async () => {
  const { open, send, requests } = multiplex();
  const { events } = await open("a");
  for (const count of [1, WATCH_WAITING_EVENTS_MAX, 2, 3]) await send("w1", count);
  for (const count of [WATCH_WAITING_EVENTS_MAX, 2]) {
    assertEquals((await events.next()).value?.length, count);
    await settle();
  }
  const other = await open("b");
  await send("w2");
  assertEquals([other.first.isDone, requests.length], [true, 2]);
});

Deno.test("a failed join is undone, and a stream that cannot be joined is not shared again", async () => {
  const reject = (status: number, code: string) => Response.json({ code }, { status });
  const cases: [(Response | Error | undefined)[], string[]][] = [
    [[undefined, new Error()], ["DELETE ?stream=s&name=w2", "POST ?stream=s&name=w3&key=c"]],
    [[undefined, reject(403, "forbidden")], ["POST ?stream=s&name=w3&key=c"]],
    [[undefined, reject(404, "not-found")], ["GET ?key=b", "GET ?key=c"]],
    [[reject(400, "invalid-parameter")], ["GET ?key=b", "GET ?key=c"]],
  ];
  for (const [rejections, expected] of cases) {
    const { open, requests } = multiplex(rejections);
    for (const key of ["a", "b", "c"]) await open(key);
    assertEquals(requests.slice(2), expected);
  }
});

Deno.test("closing a watch survives a connection that breaks during the response", async () => {
  const removed = Promise.withResolvers();
  let events;
  const progress = (name) =>
    events.enqueue(new TextEncoder().encode(`watch: ${name}\nevent: progress\ndata: {}\n\n`));
  const respond = (url, { method = "GET" }) => {
    const name = new URL(url).searchParams.get("name");
    if (method === "DELETE") {
      removed.resolve(name);
      const broken = new ReadableStream({ start: (body) => body.error(new Error("reset")) });
      return new Response(broken, { status: 404 });
    }
    const stream = method === "GET" ? new ReadableStream({ start: (body) => events = body }) : null;
    progress(name);
    const headers = { "pontoon-stream": "1" };
    return new Response(stream, { status: stream === null ? 204 : 200, headers });
  };
  const deadlines = { set() {}, cancel() {} };
  const streams = new WatchStreams((url, init) => Promise.resolve(respond(url, init)), deadlines);
  const node = { url: "http://localhost" };
  const { signal } = new AbortController();
  const [kept, closed] = ["a", "b"].map((key) =>
    streams.events(node, `key=${key}`, undefined, signal)
  );
  await kept.next();
  await closed.next();
  await closed.return();
  assertEquals(await removed.promise, "w2");
  // An unhandled rejection would fail the test here.
  await new Promise((resolve) => setTimeout(resolve, 0));
  progress("w1");
  assertEquals((await kept.next()).value.length, 1);
  await kept.return();
});

Deno.test("a cursor is a header of the first watch, and a parameter of a later one", async () => {
  const accept = "text/event-stream; heartbeat=true";
  for (
    const [after, header, parameter] of [
      ["c+", { "last-event-id": "c+" }, "&after=c%2B"],
      [undefined, {}, ""],
    ]
  ) {
    const { open, cursors, requests } = multiplex();
    for (const key of "ab") await open(key, after);
    assertEquals(
      [cursors, requests[1]],
      [[{ accept, ...header }], `POST ?stream=s&name=w2&key=b${parameter}`],
    );
  }
});

Deno.test("in a request scope, each watch has its own stream", async () => {
  using _time = new VirtualTime({ isRequestScoped: true });
  const { open, requests, sendText } = multiplex();
  const [a, b] = [await open("a"), await open("b")];
  await sendText("data: x\n\n");
  assertEquals(
    [requests, a.first.isDone, b.first.isDone],
    [["GET ?key=a", "GET ?key=b"], false, true],
  );
});

Deno.test("a watch that is invalid without a name too gets the node's rejection", async () => {
  const { open, requests, deadlines } = multiplex(
    [0, 1].map(() => reject(400, "invalid-parameter")),
  );
  const { first, listeners } = await open("a");
  assertEquals(
    [first.error.code, requests],
    ["invalid-parameter", [
      "GET ?key=a&name=w1",
      "GET ?key=a",
    ]],
  );
  assertEquals([deadlines.pending.size, listeners()], [0, 0]);
});

Deno.test("only a connection error of the first watch also fails the watches that wait for it", async () => {
  const rows = [
    [(response) => response.resolve(new TypeError("reset")), "reset", "reset", []],
    [(response) => response.resolve(reject(403, "forbidden")), "forbidden", undefined, [
      "GET ?key=b&name=w3",
    ]],
    [(_, first) => first.abort(), "stopped", undefined, ["GET ?key=b&name=w3"]],
  ];
  for (const [fail, own, other, later] of rows) {
    const response = Promise.withResolvers();
    const { open, requests } = multiplex([response.promise]);
    const [a, b] = [await open("a"), await open("b")];
    fail(response, a);
    await flush();
    assertEquals(
      [a.first.error.code ?? a.first.error.message, b.first.error?.message],
      [own, other],
    );
    assertEquals(requests.slice(1), later);
  }
});

Deno.test("a watch that is aborted beforehand does not connect", async () => {
  const { open, bodies } = multiplex();
  const { first } = await open("a", undefined, { signal: AbortSignal.abort(new Error("early")) });
  assertEquals([first.error.message, bodies], ["early", []]);
});

Deno.test("a watch that is aborted while it joins leaves the stream again", async () => {
  const joined = Promise.withResolvers();
  const { open, requests } = multiplex([undefined, joined.promise]);
  await open("a");
  const { first, abort, listeners } = await open("b");
  abort();
  joined.resolve();
  await flush();
  assertEquals(
    [first.error.message, requests.at(-1), listeners()],
    ["stopped", "DELETE ?stream=s&name=w2", 0],
  );
});

Deno.test("a join that the runtime has resent succeeds, and any other rejection is thrown", async () => {
  const resent = reject(400, "invalid-parameter", "The stream already has a watch named w2");
  const { open, send, requests } = multiplex([undefined, resent, reject(403, "forbidden")]);
  const [, b, c] = [await open("a"), await open("b"), await open("c")];
  await send("w2");
  assertEquals(
    [b.first.value.value.length, c.first.error.code, requests.length],
    [1, "forbidden", 3],
  );
});

Deno.test("a stream whose node assigned no ID is not joined", async () => {
  const { open, requests } = multiplex([new Response(new ReadableStream())]);
  for (const key of "ab") await open(key);
  assertEquals(requests, ["GET ?key=a&name=w1", "GET ?key=b"]);
});

Deno.test("an event without a name goes to the first watch, and one of a closed watch to none", async () => {
  const { open, send, sendText } = multiplex();
  const [a, b] = [await open("a"), await open("b")];
  await send("closed");
  await sendText("data: unnamed\n\n");
  assertEquals([a.first.value.value.map(({ data }) => data), b.first.isDone], [["unnamed"], false]);
});

Deno.test("buffered events come before the error of a broken stream, which is not reused", async () => {
  const { open, send, bodies, requests, deadlines } = multiplex();
  const [{ events }] = [await open("a"), await open("b")];
  await send("w1");
  await send("w1", 2);
  bodies[0].error(new TypeError("reset"));
  await flush();
  assertEquals([(await events.next()).value.length, deadlines.pending.size], [2, 0]);
  await assertRejects(() => events.next(), TypeError, "reset");
  await open("c");
  assertEquals(requests.slice(2), ["GET ?key=c&name=w3"]);
});

Deno.test("a watch rejoins at its last cursor, although later events have none", async () => {
  const { open, sendText, requests } = multiplex();
  const { events } = await open("a", "start");
  await open("b");
  const last = "watch: w1\ndata: x\n\n".repeat(WATCH_WAITING_EVENTS_MAX - 2);
  await sendText(`watch: w1\nid: 1\ndata: x\n\nwatch: w1\nid: 2\ndata: x\n\n${last}`);
  events.next();
  await flush();
  assertEquals(requests.at(-1), "POST ?stream=s&name=w3&key=a&after=2");
});

Deno.test("a watch opens a new stream if the shared one ends just before it joins", async () => {
  const { open, requests } = multiplex();
  const a = await open("a");
  const opening = open("b");
  a.abort();
  assertEquals([(await opening).first.isDone, requests.slice(1)], [false, ["GET ?key=b&name=w3"]]);
});
