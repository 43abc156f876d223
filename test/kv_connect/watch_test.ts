// Tests the frames of a KV Connect watch: changes, keep-alives, retries and its end.

import { assertEquals } from "@std/assert";
import { Database, encodeVersionstamp } from "../../src/kv_connect/key_layout.ts";
import { Encoding, KEEP_ALIVE_FRAME, watchFrame } from "../../src/kv_connect/messages.ts";
import { watchFrames } from "../../src/kv_connect/watch.ts";
import { WHOLE_REVISION } from "../../src/store/mod.ts";
import { countedSignal, observe } from "../client/stubs.ts";
import { flush, VirtualClock } from "../support/virtual_clock.ts";

const entryAt = (revision) => ({
  key: "a",
  valueLength: 3,
  value: () => "abc",
  encoding: Encoding.Bytes,
  versionstamp: encodeVersionstamp(0, revision),
});
/** Returns a snapshot in which `a` has this revision, and `b` is absent. */
const snapshotAt = (revision) => ({
  partition: 7,
  appliedIndex: 8,
  ranges: [[entryAt(revision)], []],
});
const frameAt = (revision) => watchFrame([entryAt(revision), undefined]);

/** Watches the keys `a` and `b`, and takes the first frame. Later reads get each of `steps`. */
async function watch(...steps) {
  const clock = new VirtualClock();
  const [waits, held, frames] = [[], [], []];
  const events = (...given) => {
    const { promise, resolve } = Promise.withResolvers();
    const wait = { given, resolve, result: promise, cancel: () => wait.isCancelled = true };
    waits.push(wait);
    return wait;
  };
  const readKeys = () => steps[0] instanceof Error ? Promise.reject(steps.shift()) : steps.shift();
  const { signal, abort, listeners } = countedSignal();
  const host = { clock, service: { events, isCutOffFrom: () => false }, databases: { readKeys } };
  const response = { signal, reserve() {}, hold: (sizeBytes) => held.push(sizeBytes) };
  const source = watchFrames(host, new Database("db"), ["a", "b"], snapshotAt(1), response);
  assertEquals((await source.next()).value, frameAt(1));
  const consume = () =>
    observe((async () => {
      for await (const frame of source) frames.push(frame);
    })());
  return { clock, waits, held, frames, steps, abort, listeners, consume };
}

Deno.test("a watch waits for each key after its snapshot, and holds a frame until it is taken", async () => {
  const { waits, held, consume } = await watch();
  assertEquals(held, [3]);
  consume();
  await flush();
  assertEquals(held, [3, 0]);
  const position = { revision: 8, subIndex: WHOLE_REVISION };
  assertEquals(
    waits.map(({ given }) => given),
    [..."ab"].map((key) => [7, position, { kind: "key", key: `{deno/db}:${key}` }, true]),
  );
});

Deno.test("a wakeup sends a frame only if a versionstamp has changed", async () => {
  for (const [revision, expected] of [[1, []], [2, [frameAt(2)]]]) {
    const { clock, waits, frames, listeners, consume } = await watch(snapshotAt(revision));
    consume();
    await clock.advance(1000);
    waits[1].resolve({ ok: true });
    await flush();
    assertEquals([frames, clock.pendingMs.length, listeners()], [expected, 1, 2]);
    assertEquals(waits.map(({ isCancelled }) => isCancelled), [true, true, undefined, undefined]);
  }
});

Deno.test("the keys are read again only after the client has taken the previous frame", async () => {
  const { waits, steps, frames, consume } = await watch(snapshotAt(2));
  await flush();
  assertEquals(steps.length, 1);
  consume();
  waits[0].resolve({ ok: true });
  await flush();
  assertEquals(frames, [frameAt(2)]);
});

Deno.test("an idle watch sends a keep-alive every 5 s", async () => {
  const { clock, frames, consume } = await watch();
  consume();
  for (const [elapsedMs, count] of [[4999, 0], [1, 1], [4999, 1], [1, 2]]) {
    await clock.advance(elapsedMs);
    assertEquals(frames, new Array(count).fill(KEEP_ALIVE_FRAME));
  }
});

Deno.test("a failed wait or read is retried after 100 ms, and a trimmed history at once", async () => {
  const rows = [
    ["history-gone", [], 0],
    ["no-leader", [], 100],
    ["history-gone", [
      new Error(),
      new Error(),
    ], 200],
  ];
  for (const [code, errors, delayMs] of rows) {
    const { clock, waits, frames, consume } = await watch(...errors, snapshotAt(2));
    consume();
    waits[0].resolve({ ok: false, code });
    await flush();
    while (frames.length === 0) await clock.step();
    assertEquals([frames, clock.nowMs], [[frameAt(2)], delayMs]);
  }
});

Deno.test("the end of the response stops the frames, the waits and the timer", async () => {
  const { clock, waits, frames, abort, consume } = await watch();
  const consumed = consume();
  await flush();
  abort();
  await flush();
  assertEquals([consumed.isDone, frames, clock.pendingMs], [true, [], []]);
  assertEquals(waits.map(({ isCancelled }) => isCancelled), [true, true]);
});

Deno.test("a failing read is not retried after the response has ended", async () => {
  const { clock, waits, steps, abort, consume } = await watch(new Error(), new Error());
  consume();
  waits[0].resolve({ ok: true });
  await flush();
  abort();
  await clock.advance(100);
  assertEquals([steps.length, clock.pendingMs], [1, []]);
});
