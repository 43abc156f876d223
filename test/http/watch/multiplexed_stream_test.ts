// Tests how several watches share one stream: backpressure, and who ends whom.

import { assertEquals, assertRejects } from "@std/assert";
import { WATCH_AHEAD_BYTES_MAX } from "../../../src/base/limits.ts";
import { MultiplexedStream } from "../../../src/http/watch/multiplexed_stream.ts";
import { flush } from "../../support/virtual_clock.ts";

/** Returns a stream with one scripted watch for each of `names`. */
function multiplex(...names) {
  const state = { endCount: 0, cancelled: [] };
  const shared = new MultiplexedStream(() => state.endCount++);
  const add = (name) => {
    let source;
    const start = (controller) => source = controller;
    const cancel = () => state.cancelled.push(name);
    shared.add(name, { stream: new ReadableStream({ start, cancel }, { highWaterMark: 0 }) });
    return source;
  };
  return { shared, state, add, sources: names.map(add), reader: shared.stream.getReader() };
}

Deno.test("a stream closes after the events of its last watch", async () => {
  const { shared, state, sources: [a, b], reader } = multiplex("a", "b");
  a.close();
  await flush();
  assertEquals([shared.has("a"), shared.has("b"), state.endCount], [false, true, 0]);
  b.enqueue(Uint8Array.of(1));
  b.close();
  assertEquals([(await reader.read()).value, (await reader.read()).done], [Uint8Array.of(1), true]);
  assertEquals(state, { endCount: 1, cancelled: [] });
});

Deno.test("a removed watch is cancelled, and an unknown name is ignored", async () => {
  const { shared, state } = multiplex("a", "b");
  for (const name of ["a", "unknown"]) shared.remove(name);
  await flush();
  assertEquals([shared.has("a"), state], [false, { endCount: 0, cancelled: ["a"] }]);
});

Deno.test("a watch is read only while the unread bytes are below the limit", async () => {
  for (
    const [sizeBytes, leftCount] of [[WATCH_AHEAD_BYTES_MAX - 1, 0], [WATCH_AHEAD_BYTES_MAX, 1]]
  ) {
    const { sources: [source], reader } = multiplex("a");
    for (const length of [sizeBytes, 1]) source.enqueue(new Uint8Array(length));
    await flush();
    assertEquals(Math.abs(source.desiredSize), leftCount);
    await reader.read();
    await flush();
    assertEquals(Math.abs(source.desiredSize), 0);
  }
});

Deno.test("a disconnect cancels every watch, blocked or added later, and ends the stream once", async () => {
  const { shared, state, add, sources: [a], reader } = multiplex("a", "b");
  a.enqueue(new Uint8Array(WATCH_AHEAD_BYTES_MAX));
  await flush();
  await reader.cancel();
  add("late");
  assertEquals(shared.has("late"), false);
  await flush();
  assertEquals([shared.has("a"), state], [false, { endCount: 1, cancelled: ["a", "b", "late"] }]);
});

Deno.test("an event that races with a disconnect is dropped", async () => {
  const { state, sources: [a], reader } = multiplex("a");
  await flush();
  a.enqueue(Uint8Array.of(1));
  await reader.cancel();
  await flush();
  assertEquals(state.endCount, 1);
});

Deno.test("aborted watches abort the stream once, even while they are blocked", async () => {
  for (const sizeBytes of [1, WATCH_AHEAD_BYTES_MAX]) {
    const { state, sources: [a, b], reader } = multiplex("a", "b", "c");
    a.enqueue(new Uint8Array(sizeBytes));
    await flush();
    for (const source of sizeBytes === 1 ? [a, b] : [a]) source.error(new Error("stalled"));
    await flush();
    assertEquals([state.endCount, state.cancelled.at(-1)], [1, "c"]);
    await assertRejects(() => reader.read(), Error, "stalled");
  }
});
