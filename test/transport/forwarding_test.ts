// Tests that forwarded requests execute at most once and are correctly classified as not sent or
// unknown (invariants: 503-means-not-applied, forward-at-most-once).

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { concatBytes } from "../../src/base/bytes.ts";
import type { Connection, Network } from "../../src/platform/ports.ts";
import { FrameReader, FrameType } from "../../src/transport/frame.ts";
import type { CallResult } from "../../src/transport/mod.ts";
import { KEEPALIVE_INTERVAL_MS, REQUEST_SWEEP_MS } from "../../src/transport/parameters.ts";
import {
  OutstandingRequests,
  REQUEST_FIXED_BYTES,
  writeRequest,
} from "../../src/transport/requests.ts";
import { SendQueue } from "../../src/transport/send_queue.ts";
import { IS_FULL_SCALE, scale } from "../support/scale.ts";
import { TestBench, type TestNode } from "./harness.ts";

const body = (...bytes: number[]) => new Uint8Array(bytes);

/** Blocks writes on all connections that the node dials from now on, until `release` is called. */
function holdWrites(node: TestNode): { release: () => void; held: () => number } {
  const waiting: (() => void)[] = [];
  let holding = true;
  const network = node.network as { dial: Network["dial"] };
  const dial = network.dial;
  network.dial = async (address, timeoutMs) => {
    const connection = await dial(address, timeoutMs);
    let writes = 0;
    const held: Connection = {
      remote: connection.remote,
      read: (into) => connection.read(into),
      close: () => connection.close(),
      write: async (bytes) => {
        writes += 1;
        // The handshake and the first ping go through.
        if (writes > 3 && holding) await new Promise<void>((resolve) => waiting.push(resolve));
        await connection.write(bytes);
      },
    };
    return held;
  };
  return {
    release: () => {
      holding = false;
      for (const go of waiting.splice(0)) go();
    },
    held: () => waiting.length,
  };
}

Deno.test("a request returns the handler's response, or unknown if the handler fails", async () => {
  const bench = new TestBench(1);
  const [a, b] = await bench.cluster("a", "b");
  b.onRequest = (got, budgetMs) => {
    assert(budgetMs > 900 && budgetMs <= 1000);
    return got[0] === 1
      ? Promise.resolve(body(5))
      : Promise.reject(new Error("the disk is on fire"));
  };
  assertEquals(await bench.scheduler.settle(a.transport.request("b", body(1), 1000)), {
    kind: "responded",
    body: body(5),
  });
  const failed = await bench.scheduler.settle(a.transport.request("b", body(2), 1000));
  assert(failed.kind === "unknown");
  assertStringIncludes(failed.reason, "the disk is on fire");
});

Deno.test("a request withdrawn from the queue is not sent and never runs", async () => {
  const bench = new TestBench(2);
  const a = await bench.node("a");
  const b = await bench.node("b");
  const writes = holdWrites(a);
  bench.introduce([a, b]);
  await bench.linked([a, b]);
  await bench.scheduler.runFor(1.5 * KEEPALIVE_INTERVAL_MS); // the next ping's write is held
  assertEquals(writes.held(), 1);
  const short = a.transport.request("b", body(1), 50);
  const long = a.transport.request("b", body(2), 400);
  assertEquals((await bench.scheduler.settle(short)).kind, "not-sent");
  assertEquals(b.ran, []);
  writes.release();
  assertEquals(await bench.scheduler.settle(long), { kind: "responded", body: body(2) });
  await bench.scheduler.runFor(500);
  assertEquals(b.ran, [2]);
  assertEquals(b.log.of("link from peer closed"), []);
});

Deno.test("a withdrawn request becomes a Void frame", () => {
  const queue = new SendQueue(1_000_000);
  const requests = new OutstandingRequests();
  const results: CallResult[] = [];
  for (const [sequence, deadlineMs] of [[1, 100], [2, 10], [3, 100]]) {
    const batch = queue.batchFor(100)!;
    const request = { sequence, budgetMs: deadlineMs, sentMonotonicMs: 0, body: body(7, 7) };
    const frameOffset = writeRequest(batch.frames, request);
    const payloadBytes = REQUEST_FIXED_BYTES + 2;
    const settle = (result: CallResult) => void results.push(result);
    requests.add(sequence, {
      batch,
      frameOffset,
      payloadBytes,
      deadlineMs,
      repeatable: false,
      done: settle,
    });
  }
  requests.expire(50);
  assertEquals(results.map(({ kind }) => kind), ["not-sent"]);
  const reader = new FrameReader(4096, 1024);
  const bytes = queue.begin()!;
  reader.readBuffer().set(bytes);
  reader.filled(bytes.length);
  const types = [reader.next(), reader.next(), reader.next()].map((frame) => frame?.type);
  assertEquals(types, [FrameType.Request, FrameType.Void, FrameType.Request]);
  requests.expire(200);
  assertEquals(results.map(({ kind }) => kind), ["not-sent", "unknown", "unknown"]);
});

Deno.test("a request that arrives twice runs once", async () => {
  const bench = new TestBench(8);
  const a = await bench.node("a");
  const b = await bench.node("b");
  let doubling = false;
  const network = a.network as { dial: Network["dial"] };
  const dial = network.dial;
  network.dial = async (address, timeoutMs) => {
    const connection = await dial(address, timeoutMs);
    return {
      remote: connection.remote,
      read: (into) => connection.read(into),
      close: () => connection.close(),
      write: (bytes) => connection.write(doubling ? concatBytes([bytes, bytes]) : bytes),
    };
  };
  bench.introduce([a, b]);
  await bench.linked([a, b]);
  doubling = true;
  const asking = [1, 2, 3].map((byte) => a.transport.request("b", body(byte), 1000));
  for (const response of asking) {
    assertEquals((await bench.scheduler.settle(response)).kind, "responded");
  }
  await bench.scheduler.runFor(50);
  assertEquals(b.ran, [1, 2, 3]);
  assertEquals(b.log.of("dropped a duplicate forwarded request").length, 3);
});

Deno.test("a sent request is unknown when its deadline passes", async () => {
  const bench = new TestBench(3);
  const [a, b] = await bench.cluster("a", "b");
  b.onRequest = () => new Promise(() => {});
  const started = bench.scheduler.nowMs;
  const result = await bench.scheduler.settle(a.transport.request("b", body(1), 300));
  assertEquals(result.kind, "unknown");
  const tookMs = bench.scheduler.nowMs - started;
  assert(tookMs >= 300 && tookMs <= 300 + 2 * REQUEST_SWEEP_MS, `${tookMs} ms`);
  assertEquals(b.ran, [1]);
  assertEquals(a.transport.status()[0].outstandingRequests, 0);
});

Deno.test("when a link breaks, sent requests are unknown and queued ones not sent", async () => {
  const bench = new TestBench(4);
  const a = await bench.node("a");
  const b = await bench.node("b");
  const writes = holdWrites(a);
  bench.introduce([a, b]);
  await bench.linked([a, b]);
  const first = a.transport.request("b", body(1), 5000);
  await bench.scheduler.runUntil("a held write", 500, () => writes.held() === 1);
  await bench.scheduler.runFor(1);
  const started = a.transport.request("b", body(2), 5000);
  bench.network.reset("a", "b");
  writes.release();
  const results = [await bench.scheduler.settle(first), await bench.scheduler.settle(started)];
  assertEquals(results.map((result) => result.kind), ["unknown", "not-sent"]);
});

Deno.test("a response is buffered until the link to the requester is up", async () => {
  const bench = new TestBench(9);
  const [a, b] = await bench.cluster("a", "b");
  bench.network.refuse("b", "a");
  const requested = a.transport.request("b", body(1), 5000);
  await bench.scheduler.runFor(300);
  assertEquals(b.ran, [1]);
  bench.network.healAll();
  assertEquals(await bench.scheduler.settle(requested, 1500), { kind: "responded", body: body(1) });
});

Deno.test("a repeatable request fails immediately when its response link is lost", async () => {
  const bench = new TestBench(10);
  const [a, b] = await bench.cluster("a", "b");
  bench.network.blackhole("b", "a");
  const once = a.transport.request("b", body(1), 3000);
  const again = a.transport.request("b", body(2), 3000, true);
  await bench.scheduler.runFor(50);
  assertEquals(b.ran, [1, 2]);
  bench.network.reset("b", "a");
  bench.network.healAll();
  assertEquals((await bench.scheduler.settle(again, 100)).kind, "unknown");
  assertEquals((await bench.scheduler.settle(once)).kind, "unknown");
});

Deno.test("a request delayed by a blackhole is unknown and is dropped if it arrives too late", async () => {
  const bench = new TestBench(5);
  const [a, b] = await bench.cluster("a", "b");
  await bench.scheduler.runFor(300);
  bench.network.blackhole("a", "b");
  const late = a.transport.request("b", body(1), 200);
  const inTime = a.transport.request("b", body(2), 2000);
  assertEquals((await bench.scheduler.settle(late)).kind, "unknown");
  await bench.scheduler.runFor(300);
  bench.network.healAll();
  assertEquals(await bench.scheduler.settle(inTime), { kind: "responded", body: body(2) });
  await bench.scheduler.runFor(100);
  assertEquals(b.ran, [2], "an expired request must not start");
});

Deno.test("a request to a dead machine is unknown within one second", async () => {
  const bench = new TestBench(6);
  const [a, b] = await bench.cluster("a", "b");
  b.incarnation.kill({ silently: true });
  const startedMs = bench.scheduler.nowMs;
  const result = await bench.scheduler.settle(a.transport.request("b", body(1), 60_000));
  assertEquals(result.kind, "unknown");
  assert(bench.scheduler.nowMs - startedMs <= 1000, "the keepalive timeout must end the wait");
});

Deno.test("a response for an earlier incarnation of the requester is discarded", async () => {
  const bench = new TestBench(7);
  const [a, b] = await bench.cluster("a", "b");
  const responses: (() => void)[] = [];
  b.onRequest = (got) =>
    new Promise((resolve) => responses.push(() => resolve(new Uint8Array([got[0] + 100]))));
  a.transport.request("b", body(1), 60_000);
  await bench.scheduler.runFor(10);
  a.incarnation.kill();
  const again = await bench.node("a");
  again.transport.setPeers([{ nodeId: "b", address: b.address }]);
  await bench.linked([again, b]);
  const fresh = again.transport.request("b", body(2), 60_000); // the same sequence number
  await bench.scheduler.runFor(10);
  assertEquals(b.ran, [1, 2]);
  for (const response of responses) response();
  assertEquals(await bench.scheduler.settle(fresh), { kind: "responded", body: body(102) });
});

Deno.test("under random faults a request runs at most once, and never if reported as not sent", async () => {
  const seen = { responded: 0, "not-sent": 0, unknown: 0, unknownThatRan: 0 };
  for (let seed = 1; seed <= scale(2, 15); seed++) {
    const bench = new TestBench(seed, { splitChance: 0.3 });
    const random = bench.random.stream("test");
    const [a, b] = await bench.cluster("a", "b");
    const runs = new Map<number, number>();
    const results = new Map<number, CallResult>();
    b.onRequest = async (got) => {
      const id = new DataView(got.buffer, got.byteOffset).getUint32(0);
      runs.set(id, (runs.get(id) ?? 0) + 1);
      if (random.chance(0.3)) await new Promise<void>((go) => b.clock.setTimer(30, go));
      return got;
    };
    for (let id = 0; id < 400; id++) {
      const request = new Uint8Array(4 + random.int(2000));
      new DataView(request.buffer).setUint32(0, id);
      const asking = a.transport.request("b", request, random.int(300));
      asking.then((result) => results.set(id, result));
      if (random.chance(0.02)) bench.network.reset("a", "b");
      if (random.chance(0.02)) bench.network.reset("b", "a");
      if (random.chance(0.01)) bench.network.clog("a", "b", random.int(1000));
      if (random.chance(0.01)) bench.network.clog("b", "a", random.int(1000));
      if (random.chance(0.01)) {
        b.incarnation.pause();
        bench.scheduler.schedule(random.int(1500), () => b.incarnation.resume());
      }
      await bench.scheduler.runFor(random.int(20));
    }
    await bench.scheduler.runFor(5000);
    assertEquals(results.size, 400, `seed ${seed}`);
    for (const [id, result] of results) {
      const ran = runs.get(id) ?? 0;
      assert(ran <= 1, `seed ${seed}: request ${id} ran ${ran} times`);
      seen[result.kind] += 1;
      if (result.kind === "responded") {
        assertEquals(ran, 1, `seed ${seed}: request ${id} got a response`);
      } else if (result.kind === "not-sent") {
        assertEquals(ran, 0, `seed ${seed}: request ${id} ran but was reported as not sent`);
      } else seen.unknownThatRan += ran;
    }
  }
  if (!IS_FULL_SCALE) return;
  assert(seen.responded > 500 && seen["not-sent"] > 500, JSON.stringify(seen));
  assert(seen.unknownThatRan > 50 && seen.unknown > seen.unknownThatRan, JSON.stringify(seen));
});

Deno.test("each request times out at its own deadline", async () => {
  const bench = new TestBench(4);
  const [a, b] = await bench.cluster("a", "b");
  b.onRequest = () => new Promise(() => {});
  const startedMs = bench.scheduler.nowMs;
  const budgetsMs = [900, 200, 500, 210, 5];
  const tookMs = budgetsMs.map(async (budgetMs, i) => {
    await a.transport.request("b", body(i), budgetMs);
    return bench.scheduler.nowMs - startedMs;
  });
  const all = await bench.scheduler.settle(Promise.all(tookMs));
  for (const [i, budgetMs] of budgetsMs.entries()) {
    const lateMs = all[i] - budgetMs;
    assert(lateMs >= 0 && lateMs <= 2 * REQUEST_SWEEP_MS, `${budgetMs} ms: ${lateMs} ms late`);
  }
});
