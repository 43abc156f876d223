// Tests of the deadlines of watch polls and watch sessions, on a scripted history.

import { assertEquals, assertMatch, assertRejects } from "@std/assert";
import { RESPONSE_STALLED_MS_MAX } from "../../src/base/limits.ts";
import { pollChunks } from "../../src/http/watch/watch_poll.ts";
import { ProgressTexts } from "../../src/http/watch/watch_progress.ts";
import { PROGRESS_INTERVAL_MS, WatchSession } from "../../src/http/watch/watch_session.ts";
import { WHOLE_REVISION } from "../../src/store/mod.ts";
import { failureOf } from "./fake_node.ts";
import { Api } from "./harness.ts";

const ALL = { kind: "prefix", prefix: "" } as const;
const at = (revision: number) => ({ revision, subIndex: WHOLE_REVISION });

/** Returns a history read that reaches `revision`, with a deletion at each of `deleted`. */
function batchUpTo(revision: number, ...deleted: number[]) {
  const events = deleted.map((revision) => ({ kind: "delete", key: "k", revision, subIndex: 0 }));
  return { ok: true, events, position: at(revision), timeMs: 0 };
}

/** Polls from revision 1 until 3 with a timeout of 20 ms. The last of `responses` repeats. */
async function poll(...responses: object[]) {
  const { clock, scheduler } = new Api();
  const events = () => ({
    result: Promise.resolve(responses.length > 1 ? responses.shift() : responses[0]),
  });
  const { signal } = new AbortController();
  const host = { service: { events }, clock, timeoutMs: 20, mark: "", signal, keysOnly: true };
  const chunks = pollChunks(host as never, ALL, [{ partition: 7, position: at(1), until: 3 }]);
  const { value } = await scheduler.settle(chunks.next(), 1000);
  return { text: value as string, elapsedMs: scheduler.nowMs };
}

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

Deno.test("a poll survives a brief outage and omits the changes after its arrival", async () => {
  const { text } = await poll(failureOf("no-leader"), batchUpTo(2, 2), batchUpTo(4, 3, 4));
  assertEquals(text.match(/"revision":\d|"applied":.*/g), [
    '"revision":2',
    '"revision":3',
    '"applied":{"7":3}}',
  ]);
});

/** Starts a session whose history reads the test completes. */
function startSession() {
  const api = new Api();
  const state = { nowMs: 0, queued: 0, endedCount: 0, cancelledCount: 0 };
  let read = Promise.withResolvers<object>();
  const events = () => {
    read = Promise.withResolvers();
    return { result: read.promise, seen: () => undefined, cancel: () => state.cancelledCount++ };
  };
  const host = {
    service: { events } as never,
    log: api.log,
    progressTexts: new ProgressTexts(),
    mark: "",
    label: "",
    nowMs: () => state.nowMs,
    queued: (change: number) => state.queued += change,
    ended: () => state.endedCount++,
  };
  const session = new WatchSession(host, ALL, [{ partition: 7, position: at(1) }]);
  session.start();
  const reader = session.stream.getReader();
  return {
    api,
    state,
    reader,
    session,
    tickAt: (nowMs: number) => {
      state.nowMs = nowMs;
      session.tick();
    },
    respondAt: async (nowMs: number, response: object) => {
      state.nowMs = nowMs;
      if (response instanceof Error) read.reject(response);
      else read.resolve(response);
      await api.scheduler.runFor(1);
    },
    readEvents: async () => {
      const { value } = await api.scheduler.settle(reader.read(), 10);
      return new TextDecoder().decode(value).match(/(?<=^event: )\w+|(?<="code":")[\w-]+/gm)
        ?.join();
    },
  };
}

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

Deno.test("a watch ends with bye if it is forbidden, and logs an internal error", async () => {
  const rows = [
    [failureOf("forbidden"), "progress,bye", []],
    [new Error("broken"), "progress,error,internal", ["error: event stream failed"]],
  ] as const;
  for (const [response, events, logged] of rows) {
    const { api, state, respondAt, readEvents } = startSession();
    await respondAt(0, response);
    assertEquals([await readEvents(), api.logged], [events, [...logged]]);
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
  const { state, reader, session, tickAt, respondAt } = startSession();
  await respondAt(500, batchUpTo(2, 2));
  assertEquals(session.waitsSinceMs, 0);
  const steps = [[1, 0, 0, 0], [1, 1, 1, 0], [2, 1, 1, 0]];
  for (const [stalls, extraMs, cancelledCount, endedCount] of steps) {
    tickAt(stalls * RESPONSE_STALLED_MS_MAX + extraMs);
    assertEquals([state.cancelledCount, state.endedCount], [cancelledCount, endedCount]);
  }
  tickAt(2 * RESPONSE_STALLED_MS_MAX + 2);
  assertEquals([state.endedCount, state.queued, session.waitsSinceMs], [1, 0, Infinity]);
  await assertRejects(() => reader.read(), Error, "stopped reading");
});
