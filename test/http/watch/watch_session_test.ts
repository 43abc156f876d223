// Tests one watch on a scripted history: its events, cursors, backpressure and deadlines.

import { assertEquals, assertRejects } from "@std/assert";
import { RESPONSE_STALLED_MS_MAX, WATCH_QUEUE_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { EventParser } from "../../../src/client/watches/sse.ts";
import { watchCursor } from "../../../src/http/cursor_codec.ts";
import { ProgressTexts } from "../../../src/http/watch/watch_progress.ts";
import { PROGRESS_INTERVAL_MS, WatchSession } from "../../../src/http/watch/watch_session.ts";
import { flush } from "../../support/virtual_clock.ts";
import { failureOf } from "../fake_node.ts";
import { ALL, at, batchUpTo, pendingHistory } from "./support.ts";
import { EventEncoder, eventJson } from "../../../src/http/watch/event_encoding.ts";
import { SharedPositions } from "../../../src/http/watch/shared_positions.ts";
import { BufferBudget } from "../../../src/node/buffer_budget.ts";

/** Starts a session whose history reads the test completes. */
function startSession(fields = {}, partitions = [7]) {
  const { reads, events } = pendingHistory();
  const logged = [];
  const budget = new BufferBudget(Infinity);
  const state = {
    nowMs: 0,
    endedCount: 0,
    get queued() {
      return budget.measureBytes("responses");
    },
  };
  const host = {
    service: { events },
    log: { log: (level, message) => logged.push(`${level}: ${message}`) },
    positions: new SharedPositions(),
    progressTexts: new ProgressTexts(),
    mark: "",
    label: "",
    isCutOff: () => false,
    nowMs: () => state.nowMs,
    encoder: new EventEncoder(budget),
    maySendMuch: () => true,
    ended: () => state.endedCount++,
    ...fields,
  };
  const session = new WatchSession(
    host,
    ALL,
    partitions.map((partition) => ({ partition, position: at(1) })),
  );
  session.start();
  const reader = session.stream.getReader();
  const readText = async () => new TextDecoder().decode((await reader.read()).value);
  return {
    logged,
    state,
    reads,
    reader,
    session,
    tickAt(nowMs) {
      state.nowMs = nowMs;
      session.tick();
    },
    async respondAt(nowMs, response) {
      state.nowMs = nowMs;
      reads.at(-1)[response instanceof Error ? "reject" : "resolve"](response);
      await flush();
    },
    readChunk: async () => new EventParser().push(await readText()),
    readEvents: async () =>
      (await readText()).match(/(?<=^event: )\w+|(?<="code":")[\w-]+/gm)?.join(),
  };
}

/** Returns the host fields of a session whose first event has this length. */
const startingWith = (length) => ({
  positions: new SharedPositions(),
  progressTexts: { of: () => "x".repeat(length) },
});

Deno.test("only an outage that lasts over 10 s without a break ends a watch", async () => {
  const { respondAt, readEvents } = startSession();
  const down = failureOf("no-leader");
  await respondAt(0, down);
  await respondAt(9000, batchUpTo(2, 2));
  await respondAt(11_000, down);
  await respondAt(21_000, down);
  assertEquals(await readEvents(), "progress,delete");
  await respondAt(21_001, down);
  assertEquals([await readEvents(), await readEvents()], ["error,no-leader", undefined]);
});

Deno.test("two brief outages end no watch, although no change comes between them", async () => {
  const { respondAt, readEvents, tickAt } = startSession();
  await respondAt(0, failureOf("no-leader"));
  tickAt(15_000);
  await respondAt(15_000, failureOf("no-leader"));
  await respondAt(15_200, batchUpTo(2, 2));
  assertEquals(await readEvents(), "progress,delete");
});

Deno.test("a watch ends with bye if it is forbidden, and logs an internal error", async () => {
  const rows = [
    [failureOf("forbidden"), "progress,bye", []],
    [failureOf("history-gone"), "progress,error,history-gone", []],
    [new Error("broken"), "progress,error,internal", ["error: event stream failed"]],
  ];
  for (const [response, events, expected] of rows) {
    const { logged, state, respondAt, readEvents } = startSession();
    await respondAt(0, response);
    assertEquals([await readEvents(), logged], [events, expected]);
    assertEquals([state.endedCount, state.queued], [1, 0]);
  }
});

Deno.test("progress is sent one interval after the last event", async () => {
  const { state, tickAt, respondAt, readEvents } = startSession();
  await respondAt(500, batchUpTo(2, 2));
  await readEvents();
  tickAt(499 + PROGRESS_INTERVAL_MS);
  assertEquals(state.queued, 0);
  tickAt(500 + PROGRESS_INTERVAL_MS);
  assertEquals(await readEvents(), "progress");
});

Deno.test("a stalled watch stops reading history, and is aborted if it stays stalled", async () => {
  const { state, reads, reader, tickAt, respondAt } = startSession();
  await respondAt(500, batchUpTo(2, 2));
  for (const [stalls, extraMs, cancelCount] of [[1, 0, 0], [1, 1, 1], [2, 1, 1]]) {
    tickAt(stalls * RESPONSE_STALLED_MS_MAX + extraMs);
    assertEquals([reads[1].cancelCount, state.endedCount], [cancelCount, 0]);
  }
  tickAt(2 * RESPONSE_STALLED_MS_MAX + 2);
  assertEquals([state.endedCount, state.queued], [1, 0]);
  await assertRejects(() => reader.read(), Error, "stopped reading");
});

Deno.test("only a put has a record, on one line and with its remaining TTL", () => {
  const head = { partition: 7, key: "k", revision: 3 };
  const put = {
    kind: "put",
    ...head,
    value: "[\n1]",
    contentType: "application/json",
    createRevision: 2,
  };
  const full = { ...head, value: [1], contentType: "application/json", createRevision: 2 };
  const rows = [
    [put, false, full],
    [{ ...put, expiresAtMs: 150 }, false, { ...full, ttlMs: 50 }],
    [put, true, head],
    [{ ...put, createRevision: put.revision }, true, { ...head, created: true }],
    [{ ...put, kind: "expire" }, false, head],
  ];
  for (const [event, keysOnly, expected] of rows) {
    const text = eventJson(7, event, 100, keysOnly);
    assertEquals([JSON.parse(text), text.includes("\n")], [expected, false]);
  }
});

Deno.test("each event has the label, and a cursor of all partitions up to that event", async () => {
  const { reads, respondAt, readChunk } = startSession({ label: "watch: w\n", mark: ".m" }, [7, 8]);
  await readChunk();
  const waiting = readChunk();
  await respondAt(0, batchUpTo(9, 2, 3));
  const cursorAt = (position) =>
    watchCursor([{ partition: 7, position: at(1) }, { partition: 8, position }]);
  assertEquals(
    (await waiting).map(({ watch, id }) => [watch, id]),
    [2, 3].map((revision) => ["w", `${cursorAt(at(revision, 0))}.m`]),
  );
  assertEquals(reads.map(({ partition, position }) => [partition, position]), [
    [7, at(1)],
    [8, at(1)],
    [8, at(9)],
  ]);
  assertEquals([reads[0].filter, reads[0].waits], [{ ...ALL, documents: "all" }, true]);
});

Deno.test("progress moves only the partitions whose pending read has seen further", async () => {
  const { reads, tickAt, readChunk } = startSession({}, [7, 8]);
  await readChunk();
  reads[1].seen = at(5);
  tickAt(PROGRESS_INTERVAL_MS);
  assertEquals((await readChunk()).map(({ data }) => JSON.parse(data)), [{
    applied: { 7: 1, 8: 5 },
  }]);
});

Deno.test("history is read only while the queue is below its limit", async () => {
  assertEquals(startSession(startingWith(WATCH_QUEUE_SIZE_BYTES_MAX - 1)).reads.length, 1);
  const { reads, reader } = startSession(startingWith(WATCH_QUEUE_SIZE_BYTES_MAX));
  await flush();
  assertEquals(reads.length, 0);
  for (let left = WATCH_QUEUE_SIZE_BYTES_MAX; left > 0;) left -= (await reader.read()).value.length;
  await flush();
  assertEquals(reads.length, 1);
});

Deno.test("nothing follows the final event, and a second one does not extend the wait", async () => {
  const { session, reads, respondAt, readEvents } = startSession();
  session.cut("overloaded", "why");
  await respondAt(5, batchUpTo(2, 2));
  session.bye("again");
  assertEquals(reads.length, 1);
  assertEquals([await readEvents(), await readEvents()], ["progress,error,overloaded", undefined]);
});

Deno.test("a waiting client gets the final event at once", async () => {
  const { session, state, readChunk } = startSession();
  await readChunk();
  const waiting = readChunk();
  await flush();
  session.bye("why");
  assertEquals(
    [(await waiting).map(({ data }) => data), state.endedCount],
    [['{"reason":"why"}'], 1],
  );
});

Deno.test("a cancelled watch ends once, frees its queue and sends nothing more", async () => {
  const { session, state, reads, reader, tickAt, respondAt } = startSession();
  await reader.cancel();
  session.abandon();
  tickAt(PROGRESS_INTERVAL_MS);
  await respondAt(PROGRESS_INTERVAL_MS, batchUpTo(2, 2));
  assertEquals(
    [state.endedCount, state.queued, reads.map(({ cancelCount }) => cancelCount)],
    [1, 0, [1]],
  );
});

Deno.test("a watch that is aborted while it hands over its final event stays aborted", async () => {
  const { session, reader, state } = startSession();
  await reader.read();
  const waiting = reader.read();
  await flush();
  session.bye("why");
  session.abandon();
  await assertRejects(() => waiting, Error, "stopped reading");
  assertEquals([state.endedCount, state.queued], [1, 0]);
});
