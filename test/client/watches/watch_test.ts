// Tests a resumable watch against scripted streams: its events, reconnects and cleanup.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { PontoonError } from "../../../src/client/error.ts";
import { ResumingWatch, watchParameter } from "../../../src/client/watches/watch.ts";
import { StreamEnd } from "../../../src/client/watches/watch_streams.ts";
import {
  clusterMap,
  countedSignal,
  ManualTimer,
  routed,
  sdkError,
  settle,
  untilAborted,
} from "../stubs.ts";

const event = (name, id, data = {}) => ({ event: name, id, data: JSON.stringify(data) });
const deleted = (id) => event("delete", id, { key: "k", partition: 1, revision: 2 });
const RECORD = {
  key: "k",
  value: [1],
  revision: 2,
  createRevision: 1,
  contentType: "application/json",
};

/** Starts a watch. Each connection fails with, or delivers, the next of `steps`. */
function watch(steps, options = {}, selector = { prefix: "" }) {
  const map = clusterMap({ routing: [{ ...clusterMap().routing[0], replicas: ["c"] }] });
  const { pool, routing } = routed(map);
  const deadlines = new ManualTimer();
  deadlines.skipsSleeps = true;
  const seen = { opened: [], hints: 0, logs: 0, ends: 0 };
  const [queries, reasons] = [[], []];
  const streams = {
    async *events(node, query, after = "", signal) {
      seen.opened.push(new URL(node.url).host + after);
      queries.push(query);
      const step = steps.shift() ?? await untilAborted(signal);
      if (step instanceof Error) throw step;
      yield step;
    },
  };
  const hooks = { log: (_level, _text, { error }) => seen.logs = reasons.push(error) };
  const mapRefresher = { hint: () => seen.hints++, remeasure() {} };
  const deps = { pool, routing, deadlines, streams, hooks, mapRefresher };
  const events = new ResumingWatch(deps, selector, options, () => seen.ends++);
  const isUp = (host) => pool.at(`http://${host}`).health.isUp(0);
  return { events, seen, deadlines, queries, reasons, isUp };
}

Deno.test("a watch moves to another node, and blames a node only for a failure", async () => {
  const { events, seen, isUp } = watch([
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
  assertEquals(seen.opened, ["a", "b", "c", "a", "b-1"]);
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

Deno.test("a selector is one key or prefix, in base64url if it is not text", () => {
  assertEquals(watchParameter({ key: "a" }), ["key", "a"]);
  assertEquals(watchParameter({ prefix: Uint8Array.of(255) }), ["prefix64", "_w"]);
  for (const selector of ["a", undefined, {}, { start: "a" }]) {
    assertThrows(() => watchParameter(selector), TypeError, "A watch takes");
  }
  assertThrows(() => watchParameter({ key: "" }), TypeError, "empty key");
});

Deno.test("a watch starts at the given cursor, with its selector and JSON option", async () => {
  const options = { after: "-0", json: "text" };
  const { events, seen, queries } = watch([[event("put", "-1", RECORD)]], options, {
    prefix: "a&b",
  });
  assertEquals([events.cursor, seen.opened, queries], ["-0", ["a-0"], ["prefix=a%26b"]]);
  assertEquals((await events[Symbol.asyncIterator]().next()).value.value, "[1]");
  await events[Symbol.asyncDispose]();
  assertEquals(seen.ends, 1);
});

Deno.test("progress makes a watch ready and moves its cursor, but is yielded only on request", async () => {
  for (const [progress, type] of [[undefined, "delete"], [true, "progress"]]) {
    const { events } = watch([[event("progress", "-1"), deleted("-2")]], { progress });
    await events.ready;
    assertEquals([events.cursor, (await events.next()).value.type], ["-1", type]);
    await events.return();
  }
});

Deno.test("a rejected watch reports its error once it is awaited, and still ends cleanly", async () => {
  const { events, seen } = watch([sdkError("forbidden")]);
  await settle();
  await assertRejects(() => events.ready, PontoonError, "forbidden");
  assertEquals([(await events.return()).done, seen.ends], [true, 1]);
});

Deno.test("the events before the end of a stream are delivered, and its reason is logged", async () => {
  const { events, reasons } = watch([
    [deleted("-1"), event("bye", "-x", { reason: "stopping" })],
    new TypeError("reset"),
    [],
    [deleted("-2")],
  ]);
  assertEquals(
    [(await events.next()).value.cursor, (await events.next()).value.cursor],
    ["-1", "-2"],
  );
  assertEquals(reasons, [
    "StreamEnd: the node closed the stream: stopping",
    "TypeError: reset",
    "StreamEnd: http://c closed the stream",
  ]);
  await events.return();
});
