// Tests the timers, the deltas and the hidden keys of the dashboard's event stream.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { RESPONSE_STALLED_MS_MAX } from "../../../src/base/limits.ts";
import { describeEvent } from "../../../src/dashboard/event_text.ts";
import { absentEdges } from "../../../src/dashboard/notices.ts";
import { applyFrame } from "../../../src/dashboard/view.ts";
import { DashboardFeed } from "../../../src/http/dashboard/feed.ts";
import { FakeNode, PARTITION } from "../fake_node.ts";
import { drainMicrotasks } from "../unit_fixtures.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function setUp() {
  const [node, clock] = [new FakeNode(), new VirtualClock()];
  const view = node.cluster();
  view.routing.push({ ...view.routing[0], partition: PARTITION + 1 });
  const composedAtMs = [];
  node.cluster = () => (composedAtMs.push(clock.nowMs), view);
  const feed = new DashboardFeed(node, clock);
  const change = () => node.followers.forEach((follower) => follower());
  const held = () => [clock.pendingMs.length, node.followers.size, node.stopListeners.size];
  return { node, clock, view, feed, change, held, composedAtMs };
}

async function readFrame(reader) {
  return JSON.parse(new TextDecoder().decode((await reader.read()).value).split("data: ")[1]);
}

Deno.test("a delta has the changed partitions and new events, unless the rows differ", async () => {
  const { node, clock, view, feed } = setUp();
  const reader = feed.open().getReader();
  await reader.read();
  const next = async () => {
    clock.advanceSync(1000);
    const { whole, partitions, happenings } = await readFrame(reader);
    return [whole, partitions.map(({ partition }) => partition), happenings?.length];
  };
  view.routing[1].preferredZone = "x";
  assertEquals(await next(), [false, [PARTITION + 1], undefined]);
  node.reportCollector.happenings = () => [{ nodeId: "a", partitions: [] }];
  assertEquals(await next(), [false, [], 1]);
  view.routing.pop();
  assertEquals(await next(), [true, [PARTITION], 1]);
});

Deno.test("a stream that hides keys keeps the other figures of a lock", async () => {
  const { node, feed } = setUp();
  const replicas = [{ partition: PARTITION, role: "leader", locks: { count: 1, keys: ["k"] } }];
  node.reportCollector.reports = () => new Map([["a", { ageMs: 0, report: { replicas } }]]);
  for (const [hidesKeys, keys] of [[true, []], [false, ['"k"']]]) {
    const { partitions } = await readFrame(feed.open({ hidesKeys }).getReader());
    assertEquals(partitions.map(({ locks }) => locks), [{ count: 1, keys }, undefined]);
  }
});

Deno.test("a change brings the next view forward, to at least 100 ms after the last", () => {
  const { clock, feed, change, composedAtMs } = setUp();
  feed.open();
  for (const ms of [30, 30, 440]) {
    clock.advanceSync(ms);
    change();
    assertEquals(clock.pendingMs.length, 1);
  }
  clock.advanceSync(1000);
  assertEquals(composedAtMs, [0, 100, 500, 1500]);
});

Deno.test("reading causes an early view only after a view was skipped", async () => {
  const { clock, feed, composedAtMs } = setUp();
  const reader = feed.open().getReader();
  for (const ms of [2300, 1]) {
    await reader.read();
    await drainMicrotasks();
    clock.advanceSync(ms);
  }
  assertEquals(composedAtMs, [0, 1000, 2000, 2300]);
});

Deno.test("streams share their subscriptions, which a later stream renews", async () => {
  const { clock, feed, held, composedAtMs } = setUp();
  for (let round = 0; round < 2; round++) {
    const streams = [feed.open(), feed.open()];
    await streams[0].cancel();
    assertEquals(held(), [1, 1, 1]);
    await streams[1].cancel();
    assertEquals(held(), [0, 0, 0]);
  }
  feed.open();
  clock.advanceSync(1000);
  assertEquals(composedAtMs.at(-1), 1000);
});

Deno.test("a stream fails once its last view has been unread beyond the limit", async () => {
  const { clock, feed, held } = setUp();
  const reader = feed.open().getReader();
  await reader.read();
  clock.advanceSync(1000 + RESPONSE_STALLED_MS_MAX);
  assertEquals(feed.count, 1);
  clock.advanceSync(1000);
  assertEquals([feed.count, held()], [0, [0, 0, 0]]);
  await assertRejects(() => reader.read(), Error, "stopped reading");
});

Deno.test("a stopping node leaves no timer and no subscription", () => {
  const { node, feed, held } = setUp();
  feed.open();
  node.stopListeners.forEach((listener) => listener());
  assertEquals(held(), [0, 0, 0]);
});

Deno.test("absent proxies reach the banner and the events, but no token with prefixes", async () => {
  const { node, clock, feed } = setUp();
  const edge = { name: "shop", version: "1", ageMs: 40, durable: true, reportAgeMs: 130_000 };
  const report = { hasEdges: true, replicas: [], sends: [] };
  node.reportCollector.reports = () => new Map([["other", { report, ageMs: 0 }]]);
  node.reportCollector.edgeExchange.fetch = () => Promise.resolve({ edges: [edge], unknown: [] });
  const [reader, narrow] = [false, true].map((hidesKeys) => feed.open({ hidesKeys }).getReader());
  let view;
  const watch = async () => {
    for (let i = 0; i < 8; i++) {
      view = applyFrame(view, await readFrame(reader));
      assert(!JSON.stringify(await readFrame(narrow)).includes("shop"));
      clock.advanceSync(1000);
    }
    return absentEdges(view).map(({ tone, what }) => [tone, what]);
  };
  assertEquals(await watch(), [["note", "The edge proxy shop is silent."]]);
  edge.reportAgeMs = 10;
  assertEquals(await watch(), []);
  assertEquals(view.happenings.map((event) => describeEvent(event).text), [
    "The edge proxy shop fell silent",
    "The edge proxy shop reports again",
  ]);
});
