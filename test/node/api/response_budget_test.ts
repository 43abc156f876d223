// Tests of the response memory budget: per-client shares, queuing, and aborting unread responses.

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  RESPONSE_STALLED_MS_MAX,
  RESPONSE_YIELDS_MS,
  RESPONSES_WAITING_MAX,
} from "../../../src/base/limits.ts";
import {
  type RequestClient,
  ResponseBudget,
  StreamedResponse,
} from "../../../src/node/api/response_budget.ts";
import { drainMicrotasks, Incarnation, Scheduler, SimClock } from "../../sim/world/clock.ts";
import { BufferBudget } from "../../../src/node/buffer_budget.ts";
import { largeTest } from "../../support/scale.ts";

const MAX = 1000;

function client(name: string): RequestClient & { leave(): void } {
  const going = new AbortController();
  const { signal } = going;
  return {
    name,
    signal,
    leave: () => going.abort(),
    get hasGone() {
      return signal.aborted;
    },
  };
}

function rig() {
  const scheduler = new Scheduler();
  const responses = new ResponseBudget(
    new SimClock(new Incarnation(scheduler, "n1")),
    new BufferBudget(MAX),
  );
  const begin = (who: RequestClient, size: number) => {
    const response = responses.begin(who, size, 1000);
    assert(response instanceof StreamedResponse, `${who.name} has to wait`);
    return response;
  };
  return { scheduler, responseBudget: responses, begin };
}

/** Yields chunks indefinitely. */
function* endless(): Generator<string, string> {
  for (;;) yield "chunk";
}

Deno.test("a queued response starts when memory is freed", async () => {
  const { responseBudget, begin } = rig();
  const first = begin(client("a"), MAX);
  const queued = responseBudget.begin(client("b"), MAX, 1000);
  first.shrink(100);
  assert(await queued instanceof StreamedResponse);
  first.end();
  first.end();
  assertEquals(responseBudget.sizeBytes, MAX);
});

largeTest("an allotment fails on timeout, on disconnect, and when the queue is full", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const a = client("a");
  begin(a, 500);
  begin(a, MAX);
  const gone = client("a");
  const waits = [responseBudget.begin(a, 1, 1000), responseBudget.begin(gone, 1, 5000)];
  for (let i = waits.length; i < RESPONSES_WAITING_MAX; i++) {
    waits.push(responseBudget.begin(client("a"), 1, 1000));
  }
  assertEquals(await responseBudget.begin(a, 1, 1000), undefined);
  await scheduler.runFor(1001);
  assertEquals(await waits[0], undefined);
  gone.leave();
  assertEquals(await waits[1], undefined);
});

Deno.test("an unread response is aborted after a timeout, or earlier if another needs its memory", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const read = begin(client("a"), 400).stream(endless()).getReader();
  const unread = begin(client("b"), 400).stream(endless()).getReader();
  await unread.read();
  await scheduler.runFor(RESPONSE_YIELDS_MS - 10);
  await read.read();
  const waiting = responseBudget.begin(client("c"), 400, 2000);
  assertEquals(responseBudget.sizeBytes, 800);
  await scheduler.runFor(1500);
  assert(await waiting instanceof StreamedResponse);
  await assertRejects(() => unread.read(), Error, "is not reading");
  await scheduler.runFor(RESPONSE_STALLED_MS_MAX - 3000);
  await read.read();
  await scheduler.runFor(RESPONSE_STALLED_MS_MAX + 2000);
  await assertRejects(() => read.read(), Error, "is not reading");
  assertEquals(responseBudget.sizeBytes, 400);
});

Deno.test("no more chunks are produced after the client disconnects", async () => {
  const { responseBudget, begin } = rig();
  let made = 0;
  const response = begin(client("a"), 10);
  const chunks = (function* () {
    for (;;) yield String(++made);
  })() as Generator<string, string>;
  const reader = response.stream(chunks).getReader();
  await reader.read();
  await reader.cancel();
  assertEquals([made, responseBudget.sizeBytes, response.signal.aborted], [1, 0, true]);
});

Deno.test("a single-chunk response is not streamed, and an error in the first chunk reaches the caller", async () => {
  const { responseBudget, begin } = rig();
  const one = { next: () => ({ done: true, value: "all" }) };
  assertEquals(await begin(client("a"), 10).body(one), "all");
  const broken = { next: () => Promise.reject(new RangeError("no")) };
  await assertRejects(() => begin(client("a"), 10).body(broken), RangeError);
  assertEquals(responseBudget.sizeBytes, 0);
});

/** Starts a stream whose client reads nothing, and returns its response. */
function beginUnread(begin, name, sizeBytes) {
  const response = begin(client(name), sizeBytes);
  response.stream(endless());
  return response;
}

const listAborted = (responses) => responses.map(({ signal }) => signal.aborted);

Deno.test("a new response evicts only as many long unread responses as it needs", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const unread = ["a", "b", "c"].map((name) => beginUnread(begin, name, 300));
  await scheduler.runFor(RESPONSE_YIELDS_MS - 1);
  assertEquals(await scheduler.settle(responseBudget.begin(client("d"), 300, 0)), undefined);
  await scheduler.runFor(1);
  begin(client("d"), 300);
  assertEquals([listAborted(unread), responseBudget.sizeBytes], [[true, false, false], 900]);
});

Deno.test("a stream is aborted exactly at the stall limit, after which no timer remains", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const unread = ["a", "b"].map((name) => beginUnread(begin, name, 100));
  await scheduler.runFor(RESPONSE_STALLED_MS_MAX - 1);
  assertEquals(listAborted(unread), [false, false]);
  await scheduler.runFor(5000);
  assertEquals([listAborted(unread), scheduler.eventCount], [[true, true], 30]);
  beginUnread(begin, "a", 100);
  await scheduler.runFor(RESPONSE_STALLED_MS_MAX);
  assertEquals(responseBudget.sizeBytes, 0);
});

Deno.test("a stream whose producer is slow does not count as unread", async () => {
  const { scheduler, begin } = rig();
  const response = begin(client("a"), 100);
  response.stream({ next: () => new Promise(() => {}) }).getReader().read();
  await scheduler.runFor(RESPONSE_STALLED_MS_MAX + 1000);
  assertEquals(response.signal.aborted, false);
});

Deno.test("a request that has stopped waiting gets no memory, and leaves no timer or listener", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const first = begin(client("a"), MAX);
  const listeners = new Set();
  const signal = {
    addEventListener: (_, listener) => listeners.add(listener),
    removeEventListener: (_, listener) => listeners.delete(listener),
  };
  const waiting = responseBudget.begin({ name: "a", signal }, MAX, 1000);
  for (const leave of listeners) leave();
  first.end();
  await scheduler.runFor(2000);
  assertEquals([responseBudget.sizeBytes, listeners.size, scheduler.eventCount], [0, 0, 0]);
  assertEquals(await waiting, undefined);
});

Deno.test("an allotment can shrink, grow beyond the budget, and not change after its end", () => {
  const { responseBudget } = rig();
  const response = responseBudget.open(client("a"));
  const steps = [["hold", 5000], ["shrink", 6000], ["shrink", 40], ["end"], ["hold", 70]];
  const sizes = steps.map(([method, sizeBytes]) => {
    response[method](sizeBytes);
    return responseBudget.sizeBytes;
  });
  assertEquals(sizes, [5000, 5000, 40, 0, 0]);
});

Deno.test("a response's signal aborts at its end, and when its producer should finish", () => {
  const { responseBudget, begin } = rig();
  const [ended, finished] = [begin(client("a"), 10), begin(client("a"), 20)];
  const signals = [ended.signal, finished.signal];
  assertEquals(signals.map(({ aborted }) => aborted), [false, false]);
  ended.end();
  finished.finish();
  assertEquals(
    [signals.map(({ aborted }) => aborted), responseBudget.sizeBytes],
    [[true, true], 20],
  );
});

Deno.test("one response produces chunks per turn, unless it opts out or the other has ended", async () => {
  const turns = [];
  const clock = { monotonicMs: () => 0, setTimer: () => ({}), defer: (end) => turns.push(end) };
  const budget = new ResponseBudget(clock, new BufferBudget(MAX));
  let made = "";
  const open = (name, inTurns) => {
    const response = budget.open(client(name));
    const chunks = { next: () => ({ value: made += name }) };
    return { response, chunks, reader: response.stream(chunks, undefined, inTurns).getReader() };
  };
  const madeAfter = async (act) => {
    act();
    await drainMicrotasks();
    return made;
  };
  const [a, b, c, free] = [open("a"), open("b"), open("c"), open("-", false)];
  assertEquals(await madeAfter(() => [a, b, a, c].map(({ reader }) => reader.read())), "aa");
  assertEquals(await madeAfter(() => free.reader.read()), "aa-");
  free.response.end();
  const d = open("d");
  assertEquals(await madeAfter(() => d.response.body(d.chunks)), "aa-");
  c.response.end();
  for (const expected of ["aa-b", "aa-b", "aa-bd", "aa-bd"]) {
    assertEquals([await madeAfter(turns.shift()), turns.length <= 1], [expected, true]);
  }
  assertEquals([turns.length, await madeAfter(() => a.reader.read())], [0, "aa-bda"]);
  a.response.end();
  assertEquals(await madeAfter(() => b.reader.read()), "aa-bdab");
});

Deno.test("a stream sends strings as UTF-8, and releases its memory when it closes", async () => {
  const { responseBudget, begin } = rig();
  for (const [last, expected] of [["é", [[1], [2], [0xc3, 0xa9]]], [undefined, [[1], [2]]]]) {
    const response = begin(client("a"), 10);
    const body = await response.body((function* () {
      yield Uint8Array.of(1);
      yield Uint8Array.of(2);
      return last;
    })());
    assertEquals(await Array.fromAsync(body, (chunk) => [...chunk]), expected);
    assertEquals(responseBudget.sizeBytes, 0);
  }
});

Deno.test("an error in a later chunk reaches the reader and releases the memory", async () => {
  const { responseBudget, begin } = rig();
  const stream = begin(client("a"), 10).stream({ next: () => Promise.reject(new RangeError()) });
  await assertRejects(() => stream.getReader().read(), RangeError);
  assertEquals(responseBudget.sizeBytes, 0);
});

Deno.test("an ended response sends neither a late chunk nor a late error", async () => {
  for (const settle of ["resolve", "reject"]) {
    const response = rig().begin(client("a"), 10);
    const chunk = Promise.withResolvers();
    let isRead = false;
    const mark = () => isRead = true;
    response.stream({ next: () => chunk.promise }).getReader().read().then(mark, mark);
    await drainMicrotasks();
    response.end();
    response.abort();
    chunk[settle]({ value: "late" });
    await drainMicrotasks();
    assertEquals(isRead, false);
  }
});

Deno.test("a stream counts until its socket has taken it, also after it was aborted", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const { connections } = responseBudget;
  connections.setLimit(0);
  const closed = Promise.withResolvers<void>();
  const stalled = { ...client("a"), awaitDelivery: () => closed.promise };
  await Array.fromAsync(begin(stalled, 10).streamWhole("body"));
  assert(responseBudget.sizeBytes > 0);
  const large = new Uint8Array(connections.limitBytes).subarray(0, 1);
  await responseBudget.open(stalled).stream([large].values()).getReader().read();
  await scheduler.runFor(2 * RESPONSE_STALLED_MS_MAX);
  assertEquals(await responseBudget.begin(client("b"), 10, 1000), undefined);
  closed.resolve();
  await drainMicrotasks();
  assertEquals([responseBudget.sizeBytes, connections.totalBytes], [0, 0]);
  begin(client("b"), 10);
});
