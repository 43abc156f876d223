// Tests links that run through a third node while the direct path is broken.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { dialThrough } from "../../src/transport/relay.ts";
import { scale } from "../support/scale.ts";
import { TestBench, type TestNode } from "./harness.ts";

const pathOf = (from: TestNode, to: string) =>
  from.transport.brokenLinks().find(({ nodeId }) => nodeId === to)?.outbound ?? "direct";

function untilPath(bench: TestBench, a: TestNode, b: TestNode, path: string): Promise<void> {
  const holds = () => pathOf(a, b.name) === path && pathOf(b, a.name) === path;
  return bench.scheduler.runUntil(`the links are ${path}`, 3500, holds);
}

Deno.test("all kinds of traffic cross a broken link through a third node", async () => {
  const bench = new TestBench(1);
  const [a, b, c] = await bench.cluster("a", "b", "c");
  bench.network.partition(["a"], ["b"]);
  await untilPath(bench, a, b, "relayed");
  const large = new Uint8Array(3_000_000).fill(7);
  a.sendMark("b", 5);
  a.transport.sendDatagram("b", new Uint8Array([1]));
  const result = await bench.scheduler.settle(a.transport.request("b", large, 1000));
  assert(result.kind === "responded" && result.body.length === large.length);
  const reply = a.transport.callAddress(b.address, new Uint8Array([1]), 1000);
  assertEquals([...await bench.scheduler.settle(reply)], [2]);
  assertEquals([b.marksFrom("a"), b.datagrams.length, b.ran, c.ran], [[5], 1, [7], []]);
  await bench.scheduler.runFor(500);
  assertEquals(c.transport.brokenLinksOf("a"), [
    { nodeId: "b", outbound: "relayed", isUsable: true },
  ]);
});

Deno.test("a relayed link becomes direct when its peer is seen at a new address", async () => {
  const bench = new TestBench(1);
  const [a, b, c] = await bench.cluster("a", "b", "c");
  a.transport.setPeers([{ nodeId: "b", address: "old:1" }, { nodeId: "c", address: c.address }]);
  await bench.scheduler.runUntil("the link is relayed", 3500, () => pathOf(a, "b") === "relayed");
  a.transport.seenAt("b", b.address);
  await untilPath(bench, a, b, "direct");
});

Deno.test("a link returns to the direct path under load without losing or reordering a frame", async () => {
  for (let seed = 1; seed <= scale(1, 5); seed++) {
    const bench = new TestBench(seed, { delayMsMean: seed * 2 });
    const [a, b] = await bench.cluster("a", "b", "c");
    bench.network.partition(["a"], ["b"]);
    await untilPath(bench, a, b, "relayed");
    // A real clock advances between any two readings.
    const read = a.clock.monotonicMs.bind(a.clock);
    let driftMs = 0;
    a.clock.monotonicMs = () => read() + (driftMs += 1e-6);
    bench.network.healAll();
    const results = [];
    for (let i = 0; i < 1500; i++) {
      assert(a.sendMark("b", i));
      results.push(a.transport.request("b", new Uint8Array([1]), 2000));
      await bench.scheduler.runFor(2);
    }
    const kinds = (await bench.scheduler.settle(Promise.all(results))).map(({ kind }) => kind);
    assertEquals([pathOf(a, "b"), pathOf(b, "a")], ["direct", "direct"]);
    assertEquals(new Set(kinds), new Set(["responded"]), `seed ${seed}`);
    assertEquals(b.marksFrom("a"), [...kinds.keys()], `seed ${seed}`);
  }
});

Deno.test("a request in a tunnel is unknown when its relay fails, and another relay takes over", async () => {
  const bench = new TestBench(1);
  const [a, b, c, d] = await bench.cluster("a", "b", "c", "d");
  bench.network.partition(["a"], ["b", "d"]);
  await untilPath(bench, a, b, "relayed");
  b.onRequest = () => new Promise(() => {});
  const pending = a.transport.request("b", new Uint8Array([9]), 5000);
  await bench.scheduler.runUntil("the request runs", 100, () => b.ran.length === 1);
  c.transport.stop();
  assertEquals((await bench.scheduler.settle(pending)).kind, "unknown");
  bench.network.heal("a", "d");
  bench.network.heal("d", "a");
  await untilPath(bench, a, d, "direct");
  await untilPath(bench, a, b, "relayed");
  assertEquals(b.ran, [9]);
});

Deno.test("a direct path that keeps breaking after its handshake is replaced by a relay", async () => {
  const bench = new TestBench(1);
  const [a] = await bench.cluster("a", "b", "c");
  let relayedCount = 0;
  for (let i = 0; i < 200; i++) {
    if (pathOf(a, "b") === "direct") bench.network.reset("a", "b");
    if (pathOf(a, "b") === "relayed") relayedCount++;
    await bench.scheduler.runFor(100);
  }
  assert(relayedCount > 170, `${relayedCount}`);
  await bench.scheduler.runUntil("the link is direct", 60_000, () => pathOf(a, "b") === "direct");
});

Deno.test("a path has at most one relay", async () => {
  const bench = new TestBench(1);
  const [a] = await bench.cluster("a", "b", "c", "d");
  bench.network.partition(["a"], ["c", "d"]);
  bench.network.partition(["b"], ["d"]);
  await bench.scheduler.runFor(8000);
  assertEquals(["b", "c", "d"].map((to) => pathOf(a, to)), ["direct", "relayed", "down"]);
});

Deno.test("a node relays only between members", async () => {
  const bench = new TestBench(1);
  const [a, , c] = await bench.cluster("a", "b", "c");
  const stranger = await bench.node("s");
  const impostor = await bench.node("i", { nodeId: "a", clusterId: "another" });
  const relay = { nodeId: "c", address: c.address };
  for (const [from, to] of [[a, "s"], [a, "c"], [stranger, "b"], [impostor, "b"]] as const) {
    const dial = () => bench.scheduler.settle(dialThrough(from.environment, relay, to));
    await assertRejects(dial, Error, "no direct link to the target");
  }
});
