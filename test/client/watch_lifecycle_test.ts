// Checks watches against scripted streams: reconnects, buffer limits, silence and cleanup.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { PooledNode } from "../../src/client/calls/node_pool.ts";
import { changes } from "../../src/client/changes.ts";
import { PontoonError } from "../../src/client/error.ts";
import { WATCH_WAITING_EVENTS_MAX, WATCH_WAITING_LENGTH_MAX } from "../../src/client/limits.ts";
import type { WatchOptions, WatchSelector } from "../../src/client/types.ts";
import { OpenWatches } from "../../src/client/watches/open_watches.ts";
import { EventParser, type ServerEvent } from "../../src/client/watches/sse.ts";
import { ResumingWatch } from "../../src/client/watches/watch.ts";
import { StreamEnd, WatchStreams } from "../../src/client/watches/watch_streams.ts";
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
} from "./stubs.ts";

const event = (name: string, id: string | undefined, data: object = {}): ServerEvent => ({
  event: name,
  id,
  data: JSON.stringify(data),
});
const deleted = (id: string) => event("delete", id, { key: "k", partition: 1, revision: 2 });

/** Starts a watch. Each connection fails with, or delivers, the next of `steps`. */
function watch(
  steps: (ServerEvent[] | Error)[],
  options: WatchOptions = {},
  selector: WatchSelector = { prefix: "" },
) {
  const map = clusterMap({ routing: [{ ...clusterMap().routing[0], replicas: ["c"] }] });
  const { pool, routing } = routed(map);
  const deadlines = new ManualTimer();
  deadlines.skipsSleeps = true;
  const seen = { opened: [] as string[], hints: 0, logs: 0, ends: 0 };
  const streams = {
    async *events(node: PooledNode, _query: string, after = "", signal: AbortSignal) {
      seen.opened.push(new URL(node.url).host + after);
      const step = steps.shift() ?? await untilAborted(signal);
      if (step instanceof Error) throw step;
      yield step;
    },
  };
  const hooks = { log: () => seen.logs++ };
  const mapRefresher = { hint: () => seen.hints++ };
  const deps = { pool, routing, deadlines, streams, hooks, mapRefresher } as never;
  const events = new ResumingWatch(deps, selector, options, () => seen.ends++);
  return { events, seen, deadlines, isUp: (host: string) => pool.at(`http://${host}`).isUp(0) };
}

Deno.test("a watch moves to another node, and blames a node only for a failure", async () => {
  const { events, seen, deadlines, isUp } = watch([
    [event("bye", undefined), deleted("-lost")],
    new StreamEnd(),
    [event("error", undefined, { code: "stopping", retryable: true })],
    [event("new-type", "-0"), event("delete", undefined), deleted("-1")],
    [deleted("-2")],
  ]);
  assertEquals((await events.next()).value?.cursor, "-1");
  assertEquals([isUp("a"), isUp("b"), isUp("c")], [true, true, false]);
  assertEquals((await events.next()).value?.cursor, "-2");
  await events.return();
  assertEquals(seen, { opened: ["a", "b", "c", "a", "b-1"], hints: 4, logs: 4, ends: 1 });
  [20, 40, 80, 20].forEach((ceilingMs, i) => {
    assert(deadlines.sleeps[i] >= ceilingMs / 2 && deadlines.sleeps[i] <= ceilingMs, `${i}`);
  });
});

Deno.test("a key's watch connects to a replica, and yields nothing after close()", async () => {
  const { signal, listeners } = countedSignal();
  const { events, seen } = watch([[deleted("-1"), deleted("-2")]], { signal }, { key: "k" });
  await events.next();
  events.close();
  await settle();
  assertEquals([seen.opened, seen.ends, listeners()], [["c"], 1, 0]);
  assertEquals([(await events.next()).done, events.cursor], [true, "-1"]);
});

Deno.test("an abort ends a watch at once, without a reconnect or a log line", async () => {
  const early = watch([], { signal: AbortSignal.abort() });
  assertEquals([(await early.events.next()).done, early.seen.opened], [true, []]);
  for (const steps of [[], [[deleted("-1"), deleted("-2")]]]) {
    const { signal, abort } = countedSignal();
    const hasEvents = steps.length > 0;
    const { events, seen } = watch(steps, { signal });
    if (hasEvents) await events.next();
    abort();
    assertEquals([(await events.next()).done, seen.logs, seen.ends], [true, 0, 1]);
  }
});

Deno.test("a permanent error ends a watch and keeps its status", async () => {
  const { signal, listeners } = countedSignal();
  for (const status of [403, undefined]) {
    const { events } = watch([[event("error", undefined, { code: "no", status })]], { signal });
    const error = await assertRejects(() => events.next(), PontoonError);
    assertEquals([error.code, error.status, listeners()], ["no", status ?? 0, 0]);
  }
});

Deno.test("only open watches count against the limit and are closed with the client", () => {
  const watches = new OpenWatches(2);
  const closed: string[] = [];
  const open = (name: string) => watches.open((end) => ({ end, close: () => closed.push(name) }));
  open("a").end();
  open("b");
  open("c");
  assertThrows(() => open("d"), PontoonError, "2 watches are already open");
  watches.closeAll();
  assertEquals(closed, ["b", "c"]);
});

/** Returns streams to a scripted node. `rejections` replace the responses to the next requests. */
function multiplex(rejections: (Response | Error | undefined)[] = []) {
  const requests: string[] = [];
  const bodies: ReadableStreamDefaultController<Uint8Array>[] = [];
  const signals: AbortSignal[] = [];
  const deadlines = new ManualTimer();
  const streams = new WatchStreams((url, { method = "GET", signal }: RequestInit = {}) => {
    requests.push(`${method} ${new URL(String(url)).search}`);
    const rejection = rejections.shift();
    if (rejection instanceof Error) return Promise.reject(rejection);
    if (rejection !== undefined) return Promise.resolve(rejection);
    if (method !== "GET") return Promise.resolve(new Response(null, { status: 204 }));
    signals.push(signal!);
    const body = new ReadableStream({
      start(body) {
        bodies.push(body);
        signal!.addEventListener("abort", () => body.error(new Error("the runtime's own error")));
      },
    });
    return Promise.resolve(new Response(body, { headers: { "pontoon-stream": "s" } }));
  }, deadlines);
  const node = new PooledNode("http://a");
  const open = async (key: string) => {
    const stop = countedSignal();
    const events = streams.events(node, `key=${key}`, undefined, stop.signal);
    const first = observe(events.next());
    await settle();
    return { events, first, ...stop };
  };
  const send = (name: string, count = 1, data = "x") => {
    const text = `watch: ${name}\nid: 7\ndata: ${data}\n\n`.repeat(count);
    bodies.at(-1)!.enqueue(new TextEncoder().encode(text));
    return settle();
  };
  return { requests, bodies, signals, deadlines, open, send };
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

Deno.test("the event parser skips comments and unknown fields, and joins data lines", () => {
  const text = ": ping\n\nevent: a\n\nretry: 1\ndata:x\nodd\ndata:  y\nretry: 2\n\n";
  assertEquals(new EventParser().push(text), [{ event: "message", id: undefined, data: "x\n y" }]);
});

Deno.test("changes() is complete only if every partition of its selector responded", async () => {
  const [route] = clusterMap().routing;
  const { routing } = routed(clusterMap({ routing: [route, { ...route, partition: 2 }] }));
  const ask = (text: string, selector: WatchSelector = { prefix: "" }) =>
    changes({ routing, call: () => callResponse(text) } as never, selector, {});
  const end = (applied: object) =>
    `event: progress\ndata: {}\n\nevent: end\nid: 7\ndata: ${JSON.stringify({ applied })}\n\n`;
  assertEquals(await ask(end({ 1: 1, 2: 1 })), { changes: [], cursor: "7", complete: true });
  assertEquals((await ask(end({ 2: 1 }))).complete, false);
  assertEquals((await ask(end({ 2: 1 }), { key: "k" })).complete, true);
  assertEquals((await ask(end({ 2: 1 }), { prefix: "{tag}" })).complete, true);
  const failures = [
    ["event: put\nid: 1\ndata: {}\n\n", sdkError("connection", { retryable: true })],
    ["event: end\ndata: {}\n\n", sdkError("connection", { retryable: true })],
    ['event: error\ndata: {"code":"gone","retryable":false}\n\n', sdkError("gone")],
  ] as const;
  for (const [text, { code, retryable }] of failures) {
    const error = await assertRejects(() => ask(text), PontoonError);
    assertEquals([error.code, error.retryable], [code, retryable]);
  }
});
