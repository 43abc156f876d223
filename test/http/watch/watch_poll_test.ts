// Tests the body of a poll on a scripted history: its bounds, chunks and deadline.

import { assertEquals, assertMatch } from "@std/assert";
import { WATCH_POLL_PARTITIONS_MAX } from "../../../src/base/limits.ts";
import { EventParser } from "../../../src/client/watches/sse.ts";
import { watchCursor } from "../../../src/http/cursor_codec.ts";
import { pollChunks } from "../../../src/http/watch/watch_poll.ts";
import { observe } from "../../client/stubs.ts";
import { flush, VirtualClock } from "../../support/virtual_clock.ts";
import { failureOf } from "../fake_node.ts";
import { ALL, at, batchUpTo, pendingHistory } from "./support.ts";

/**
 * Polls `ranges` with a timeout of 20 ms, and returns the chunks and the reads. The last of
 * `responses` repeats.
 */
async function pollRanges(ranges, responses, keysOnly = true, lengthMax = Infinity) {
  const clock = new VirtualClock();
  const [reads, chunks] = [[], []];
  const events = (...given) => {
    reads.push(given);
    return { result: responses.length > 1 ? responses.shift() : responses[0] };
  };
  const host = {
    service: { events },
    clock,
    timeoutMs: 20,
    mark: ".m",
    signal: {},
    keysOnly,
    lengthMax,
  };
  const source = pollChunks(host, ALL, ranges);
  for (let isDone = false; !isDone;) {
    const next = observe(source.next());
    await flush();
    while (!next.isDone) await clock.step();
    chunks.push(next.value.value);
    isDone = next.value.done;
  }
  return { chunks, reads, text: chunks.join(""), elapsedMs: clock.nowMs };
}

const RANGE = { partition: 7, position: at(1), until: 3 };
const poll = (...responses) => pollRanges([RANGE], responses);

Deno.test("a poll retries until its deadline, unless the failure is permanent", async () => {
  const rows = [
    [batchUpTo(2), 20, /caught up with its leader in time/],
    [failureOf("no-leader"), 20, /because of no-leader/],
    [failureOf("history-gone"), 0, /because of history-gone/],
    [failureOf("forbidden"), 0, /because of forbidden/],
  ] as const;
  for (const [response, expectedMs, detail] of rows) {
    const { text, elapsedMs } = await poll(response);
    assertMatch(text, /^event: error\n/);
    assertMatch(text, detail);
    assertEquals(elapsedMs, expectedMs);
  }
});

Deno.test("a poll passes many changes of other keys within its deadline", async () => {
  const responses = Array.from({ length: 99 }, (_, i) => batchUpTo(i + 2));
  const { text } = await pollRanges([{ ...RANGE, until: 100 }], responses);
  assertMatch(text, /^event: end\n/);
});

Deno.test("a poll survives a brief outage and omits the changes after its arrival", async () => {
  const { text } = await poll(failureOf("no-leader"), batchUpTo(2, 2), batchUpTo(4, 3, 4));
  assertEquals(text.match(/"revision":\d|"applied":.*/g), [
    '"revision":2',
    '"revision":3',
    '"applied":{"7":3}}',
  ]);
});

Deno.test("a limited poll ends between entries, and tells partial partitions from current ones", async () => {
  const rows = [
    [1, [2, 2], at(3), { applied: {}, partial: { 7: 3 } }],
    [200, [2, 2, 4, 4], at(4), { applied: {}, partial: { 7: 4 } }],
    [1000, [2, 2, 4, 4, 5], at(5), { applied: { 7: 5 } }],
  ];
  for (const [lengthMax, revisions, position, end] of rows) {
    const history = [batchUpTo(5, 2, 2, 4, 4, 5)];
    const { text } = await pollRanges([{ ...RANGE, until: 5 }], history, true, lengthMax);
    const events = new EventParser().push(text);
    const { id, data } = events.pop();
    assertEquals(events.map(({ data }) => JSON.parse(data).revision), revisions);
    assertEquals([id, JSON.parse(data)], [`${watchCursor([{ partition: 7, position }])}.m`, end]);
  }
});

Deno.test("only a partition whose cursor is before the end of its range is read", async () => {
  const rows = [
    [at(2), 3, 1, at(3), { 7: 3 }],
    [at(3, 0), 3, 1, at(3), { 7: 3 }],
    [at(3), 3, 0, at(3), { 7: 3 }],
    [at(4, 0), 3, 0, at(4, 0), undefined],
    [at(4), 3, 0, at(4), { 7: 4 }],
    [at(2, 0), undefined, 0, at(2, 0), {}],
  ];
  for (const [position, until, readCount, next, applied] of rows) {
    const { text, reads } = await pollRanges([{ partition: 7, position, until }], [batchUpTo(3)]);
    const [{ event, id, data }] = new EventParser().push(text);
    assertEquals(
      [reads.length, event, id],
      [readCount, "end", `${watchCursor([{ partition: 7, position: next }])}.m`],
    );
    if (applied !== undefined) assertEquals(JSON.parse(data), { applied });
  }
});

Deno.test("the events before a failure are kept, but no cursor follows them", async () => {
  const { text } = await poll(batchUpTo(2, 2), failureOf("history-gone"));
  assertEquals(new EventParser().push(text).map(({ event, id }) => [event, id]), [
    ["delete", undefined],
    ["error", undefined],
  ]);
});

Deno.test("partitions are read concurrently in groups, and reported in order", async () => {
  const { reads, events } = pendingHistory();
  const host = {
    service: { events },
    clock: new VirtualClock(),
    timeoutMs: 20,
    mark: "",
    signal: {},
  };
  const partitions = Array.from({ length: WATCH_POLL_PARTITIONS_MAX + 1 }, (_, i) => i);
  const last = pollChunks(host, ALL, partitions.map((partition) => ({ ...RANGE, partition })))
    .next();
  assertEquals(reads.length, WATCH_POLL_PARTITIONS_MAX);
  for (const read of reads.toReversed()) read.resolve(batchUpTo(3, 3));
  await flush();
  reads.at(-1).resolve(batchUpTo(3, 3));
  assertEquals((await last).value.match(/(?<="partition":)\d+/g).map(Number), partitions);
});
