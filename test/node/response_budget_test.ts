// Tests of the response memory budget: per-client shares, queuing, and aborting unread responses.

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  RESPONSE_STALLED_MS_MAX,
  RESPONSE_YIELDS_MS,
  RESPONSES_WAITING_MAX,
} from "../../src/base/limits.ts";
import {
  type RequestClient,
  ResponseBudget,
  StreamedResponse,
} from "../../src/node/response_budget.ts";
import { Incarnation, Scheduler, SimClock } from "../sim/clock.ts";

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
  const responses = new ResponseBudget(new SimClock(new Incarnation(scheduler, "n1")), MAX);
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

Deno.test("a client may use half of the budget, and a queued response starts when memory is freed", async () => {
  const { responseBudget, begin } = rig();
  const [a, b, c] = ["a", "b", "c"].map(client);
  const first = begin(a, 500);
  const own = responseBudget.begin(a, 1, 1000);
  begin(b, 300);
  const larger = responseBudget.begin(c, 300, 1000);
  assertEquals(responseBudget.sizeBytes, 800);
  begin(c, 200);
  first.shrink(400);
  assert(await own instanceof StreamedResponse);
  first.end();
  first.end();
  assert(await larger instanceof StreamedResponse);
  assertEquals(responseBudget.sizeBytes, 801);
});

Deno.test("a reservation fails on timeout, on disconnect, and when the queue is full", async () => {
  const { scheduler, responseBudget, begin } = rig();
  const a = client("a");
  begin(a, 500);
  const gone = client("a");
  const waits = [responseBudget.begin(a, 1, 1000), responseBudget.begin(gone, 1, 5000)];
  for (let i = waits.length; i < RESPONSES_WAITING_MAX; i++) {
    waits.push(responseBudget.begin(a, 1, 1000));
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
