// Tests the work queue: claims, redelivery, dead letters and the wait of an idle receiver.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Queue } from "../../../src/client/coordination/queue.ts";
import { PontoonError } from "../../../src/client/error.ts";
import { flush } from "../../support/virtual_clock.ts";
import { FakeCluster } from "../fake_cluster.ts";
import { countedSignal, observe, sdkError, settle, untilAborted } from "../stubs.ts";
import { VirtualTime } from "../virtual_time.ts";
import { DAY_MS, PATIENT, scripted } from "./support.ts";

const PREFIX = "{queue/q}/";

const createQueue = (kv, name, options) => new Queue(kv, name, options, { hooks: {} });

/** Returns a client whose lists of messages return each of `lines` in turn, and then nothing. */
function listing(lines, fields = {}, claims = []) {
  const toEntries = (kind, ids) => ids.map((id) => ({ key: `${PREFIX}${kind}/${id}` }));
  const limits = [];
  const list = ({ prefix }, { limit }) => {
    if (prefix === `${PREFIX}s/`) return [];
    if (prefix === `${PREFIX}c/`) return toEntries("c", claims);
    limits.push(limit);
    const line = lines.shift() ?? [];
    if (line instanceof Error) throw line;
    return toEntries("m", line);
  };
  return { list, limits, ...fields };
}

/** Returns the `get` and `atomic` of a client whose messages had `attempts` deliveries. */
function claiming(attempts, ...commits) {
  const atomic = {
    check: () => atomic,
    set: () => atomic,
    delete: () => atomic,
    commit: scripted(...commits),
  };
  return {
    get: (key) => ({ key, revision: 1, value: { value: "v", attempts } }),
    atomic: () => atomic,
  };
}

/** Returns a `watch` method whose watches get no event, and the signals and closes so far. */
function idleWatch(fail = (signal) => untilAborted(signal)) {
  const seen = { opened: 0, closed: 0 };
  const watch = (_, { signal }) => {
    seen.opened++;
    return { next: () => fail(signal), close: () => seen.closed++ };
  };
  return { watch, seen };
}

Deno.test("a message is hidden while claimed, and only its current claim can settle it", async () => {
  await using kv = await new FakeCluster(1).connect(PATIENT);
  const queue = kv.queue<string>("jobs");
  const id = await queue.send("work");
  const first = (await queue.tryReceive())!;
  assertEquals([first.id, first.value, first.attempt], [id, "work", 1]);
  assertEquals([await queue.tryReceive(), await queue.size()], [undefined, 1]);
  assertEquals([await first.extend(), await first.giveBack()], [true, true]);
  const second = (await queue.tryReceive())!;
  assertEquals([second.attempt, await first.extend(), await first.done()], [2, false, false]);
  assertEquals([await second.done(), await queue.size()], [true, 0]);
});

Deno.test("of two receivers that race for a message, one gets it", async () => {
  const cluster = new FakeCluster(1);
  await using kv = await cluster.connect(PATIENT);
  const queue = kv.queue("jobs");
  await queue.send("work");
  const race = observe(Promise.all([queue.tryReceive(), queue.tryReceive()]));
  // Concurrent scans need the node's clock to run.
  for (; !race.isDone; await settle()) cluster.api.scheduler.runFor(5);
  if (race.error !== undefined) throw race.error;
  const messages = race.value!;
  assertEquals(messages.map((message) => message?.attempt).sort(), [1, undefined]);
});

Deno.test("a message becomes a dead letter after exactly maxAttempts deliveries", async () => {
  await using kv = await new FakeCluster(1).connect(PATIENT);
  const queue = kv.queue("jobs", { maxAttempts: 1, visibilityMs: DAY_MS });
  const id = await queue.send("work");
  for await (const message of queue.receive()) {
    await message.giveBack();
    break;
  }
  assertEquals([await queue.tryReceive(), await queue.size()], [undefined, 0]);
  assertEquals(await queue.deadLetters(), [{ id, value: "work" }]);
  assertThrows(() => kv.queue("jobs", { maxAttempts: 0 }), RangeError, "maxAttempts");
  await assertRejects(() => queue.send(new Map([[1, 2]])), TypeError, "Map");
});

Deno.test("an idle receiver waits for an event, unless a message arrived before its watch", async () => {
  for (const emptyLists of [1, 2]) {
    let lists = 0;
    const events: string[] = [];
    const kv = {
      list: ({ prefix }: { prefix: string }) =>
        prefix.endsWith("/m/") && lists++ >= emptyLists ? [{ key: "m/1" }] : [],
      watch: () => ({ next: () => events.push("wait"), close: () => events.push("close") }),
      get: () => Promise.reject(new Error("found")),
    };
    await assertRejects(() => createQueue(kv as never, "q", {}).receive().next(), Error, "found");
    assertEquals(events, emptyLists === 1 ? ["close"] : ["wait", "close"]);
  }
});

Deno.test("a receiver tries the next message if one is gone or another receiver wins", async () => {
  const { get, atomic } = claiming(0, { ok: false }, { ok: true });
  const getOrMiss = (key) => key.endsWith("/a") ? { key, value: null, revision: 0 } : get(key);
  const kv = listing([["a"], ["b"], ["c"]], { get: getOrMiss, atomic });
  assertEquals((await createQueue(kv, "q", {}).tryReceive()).id, "c");
});

Deno.test("a failed receive has an unknown outcome only if it has made a dead letter", async () => {
  for (const [ok, outcome] of [[true, "unknown"], [false, "none"]]) {
    const kv = listing([["a"], sdkError("deadline")], claiming(10, { ok }));
    const error = await assertRejects(() => createQueue(kv, "q", {}).tryReceive(), PontoonError);
    assertEquals(error.outcome, outcome);
  }
});

Deno.test("an idle receiver checks for messages only after its watch is established", async () => {
  using _time = new VirtualTime();
  const kv = listing([], { watch: () => ({ ready: new Promise(() => {}) }) });
  createQueue(kv, "q", {}).receive().next();
  await flush();
  assertEquals(kv.limits.length, 1);
});

Deno.test("an abort ends an idle receiver at once, and closes its watch", async () => {
  using _time = new VirtualTime();
  for (const wrap of [(signal) => signal, (signal) => ({ signal })]) {
    const { signal, abort } = countedSignal();
    const { watch, seen } = idleWatch();
    const next = observe(createQueue(listing([], { watch }), "q", {}).receive(wrap(signal)).next());
    await flush();
    abort();
    await flush();
    assertEquals([next.value, seen], [{ done: true, value: undefined }, { opened: 1, closed: 1 }]);
  }
});

Deno.test("an abort during a receive ends the receiver without an error", async () => {
  const { signal, abort } = countedSignal();
  const kv = listing([["a"]], { get: () => (abort(), Promise.reject(sdkError("aborted"))) });
  assertEquals(await Array.fromAsync(createQueue(kv, "q", {}).receive(signal)), []);
});

Deno.test("a permanent error of a wait ends the receiver", async () => {
  const afterInterval = (code) => (signal) => untilAborted(signal).catch(scripted(sdkError(code)));
  const rows = [
    [scripted(sdkError("forbidden")), "forbidden"],
    [afterInterval("closed"), "closed"],
    [afterInterval("aborted"), undefined],
  ];
  for (const [fail, code] of rows) {
    using time = new VirtualTime();
    const next = observe(createQueue(listing([], idleWatch(fail)), "q", {}).receive().next());
    await time.advance(5000);
    assertEquals([next.isDone, next.error?.code], [code !== undefined, code]);
  }
});
