// Unit tests of the SDK's internals: JSON slicing, session, routing, node pool, hedging, retry
// policy, SSE parser, batch ordering and timers.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { DeadlineTimer } from "../../src/client/calls/deadline_timer.ts";
import { assignRounds } from "../../src/client/batch_order.ts";
import { HttpResponse } from "../../src/client/calls/attempt.ts";
import { elementSlices, fieldSlices, fieldSource } from "../../src/client/encoding/json_slices.ts";
import { NodePool } from "../../src/client/calls/node_pool.ts";
import { PooledNode } from "../../src/client/calls/pooled_node.ts";
import { hedge } from "../../src/client/calls/hedge.ts";
import { Routing } from "../../src/client/calls/routing.ts";
import { Session } from "../../src/client/calls/session.ts";
import { SESSION_WINDOW } from "../../src/client/limits.ts";
import { EventParser } from "../../src/client/watches/sse.ts";
import { classifyResponse } from "../../src/client/calls/retry_policy.ts";
import { problemResponse } from "./fake_cluster.ts";
import { testSeed } from "../support/seed.ts";

Deno.test("memberSlices() and elementSlices() agree with JSON.parse() for any formatting", async () => {
  const spaced = (value: unknown, space: number) => JSON.stringify(value, null, space);
  await fc.assert(
    fc.property(fc.jsonValue(), fc.jsonValue(), fc.nat(3), (a, b, space) => {
      const text = spaced({ a, 'b"\\': [a, b], c: b }, space);
      const members = fieldSlices(text);
      assertEquals([...members.keys()], ["a", 'b"\\', "c"]);
      for (const [name, value] of [["a", a], ["c", b]] as const) {
        assertEquals(fieldSource(text, name), textOfMember(text, name, value));
      }
      const inner = elementSlices(text, members.get('b"\\')!.start);
      assertEquals(
        inner.map(({ start, end }) => JSON.parse(text.slice(start, end))),
        JSON.parse(spaced([a, b], 0)),
      );
    }),
    { seed: testSeed() },
  );
  assertEquals(fieldSource('{"v": 1e400 ,"w":12345678901234567890}', "v"), " 1e400 ");
  assertEquals(fieldSource('{"v":1,"w":12345678901234567890}', "w"), "12345678901234567890");
});

/** Returns a field's JSON source, after asserting that it parses to `value`. */
function textOfMember(text: string, name: string, value: unknown): string {
  const { start, end } = fieldSlices(text).get(name)!;
  const part = text.slice(start, end);
  assertEquals(JSON.parse(part), JSON.parse(JSON.stringify(value)));
  return part;
}

const ID = "0".repeat(32);

Deno.test("Session acknowledges everything before the oldest open write, and nothing after it", () => {
  const session = new Session(ID, new DeadlineTimer());
  const a = session.tryOpen(1)!;
  const b = session.tryOpen(1)!;
  const elsewhere = session.tryOpen(2)!;
  assertEquals(session.header(b), `${ID};seq=2;ack=0;quick`);
  assertEquals(session.header(elsewhere), `${ID};seq=3;ack=2;quick`);
  session.close(b);
  const c = session.tryOpen(1)!;
  assertEquals(session.header(c), `${ID};seq=4;ack=0;quick`);
  session.close(a);
  assertEquals(session.header(c), `${ID};seq=4;ack=3;quick`);
  assertEquals(session.header(c), `${ID};seq=4;ack=3;quick`);
});

Deno.test("Session blocks writes while a partition's window is full", async () => {
  const deadlines = new DeadlineTimer();
  const session = new Session(ID, deadlines);
  const stuck = session.tryOpen(1)!;
  let opened = 0;
  for (;; opened++) {
    const ticket = session.tryOpen(1);
    if (ticket === undefined) break;
    session.close(ticket);
  }
  assertEquals(opened, SESSION_WINDOW - 1);
  assert(session.tryOpen(2) !== undefined, "another partition must not be blocked");
  const moved = session.whenMoved([1], performance.now() + 60_000);
  session.close(stuck);
  await moved;
  assert(session.tryOpen(1) !== undefined);
  deadlines.rest();
});

const document = (epoch: number, leader?: string, clusterId = "c") => ({
  clusterId,
  epoch,
  members: [{ nodeId: "a", name: "n1", http: "h1:1" }, { nodeId: "b", name: "n2", http: "h2:1" }],
  routing: [
    { partition: 1, slots: [[0, 8192]] as const, replicas: ["a", "b"], leader },
    { partition: 2, slots: [[8192, 16384]] as const, replicas: ["b"], leader: "b" },
  ],
});

Deno.test("Routing adopts newer epochs, and otherwise only takes leaders that are news", () => {
  const pool = new NodePool(["seed:1"]);
  const routing = new Routing(pool);
  assertEquals(routing.adopt(document(5, "a")), true);
  assertEquals(routing.leaderOf(1)?.url, "http://h1:1");
  assertEquals(routing.adopt(document(4, "b")), false);
  assertEquals(routing.leaderOf(1)?.url, "http://h1:1");
  assertEquals(routing.adopt(document(5, "b")), false);
  assertEquals(routing.leaderOf(1)?.url, "http://h2:1");
  assertEquals(routing.adopt(document(6)), true);
  assertEquals(
    routing.leaderOf(1)?.url,
    "http://h2:1",
    "a map without a leader keeps the known leader",
  );
  assertEquals(routing.partitions, [1, 2]);
  const found = new Set(Array.from({ length: 100 }, (_, i) => routing.partitionOf(`k${i}`)));
  assertEquals([...found].sort(), [1, 2]);
  assertThrows(() => routing.adopt(document(7, "a", "other")), TypeError, "of cluster other");
});

Deno.test("NodePool prefers the lowest latency and avoids failed nodes", () => {
  const pool = new NodePool(["s:1"]);
  const [a, b] = ["http://a:1", "http://b:1"].map((url) => pool.at(url));
  pool.setMembers([a, b].map(({ url }) => ({ nodeId: url, name: url, url })));
  a.onResponse(5, 0);
  b.onResponse(1, 0);
  const none: ReadonlySet<PooledNode> = new Set();
  assertEquals(pool.nearest([a, b], 0, none), b);
  assertEquals(pool.nearest([a, b], 0, new Set([b])), a);
  b.health.noteFailure(0);
  assertEquals(pool.nearest([a, b], 10, none), a);
  assertEquals(pool.nearest([a, b], 200, none), b, "a failed node is retried after its backoff");
  a.health.noteFailure(0, 5000);
  b.health.noteFailure(0, 1000);
  assertEquals(pool.nearest([a, b], 10, none), b, "if all nodes failed, the earliest backoff wins");
  assertEquals(pool.candidates(10).map(({ url }) => url), [
    "http://s:1",
    "http://b:1",
    "http://a:1",
  ]);
});

Deno.test("NodePool returns to a near node after one slow response", () => {
  const pool = new NodePool(["near:1", "far:1"]);
  const [near, far] = ["http://near:1", "http://far:1"].map((url) => pool.at(url));
  near.onResponse(150, 0); // The node was busy.
  far.onResponse(90, 0);
  assertEquals(pool.nearest([near, far], 0, new Set()), far);
  near.onResponse(2, 0);
  assertEquals(pool.nearest([near, far], 0, new Set()), near);
});

Deno.test("firstAnswer() tries the next candidate after a failure or a delay, and aborts the rest", async () => {
  const deadlines = new DeadlineTimer();
  const stopped: string[] = [];
  const ask = (name: string, signal: AbortSignal) =>
    name === "bad"
      ? Promise.reject(new Error(name))
      : name === "good"
      ? Promise.resolve(name)
      : new Promise<string>((_, reject) => {
        signal.addEventListener("abort", () => {
          stopped.push(name);
          reject(new Error("stopped"));
        });
      });
  assertEquals(await hedge(["bad", "slow", "good"], 10, deadlines, ask), "good");
  assertEquals(stopped, ["slow"]);
  await assertRejects(() => hedge(["bad", "bad"], 10, deadlines, ask), Error, "bad");
  const controller = new AbortController();
  const given = hedge(["slow"], 10, deadlines, ask, controller.signal);
  controller.abort(new Error("enough"));
  await assertRejects(() => given, Error, "enough");
  deadlines.rest();
});

for (
  const [status, code, members, kind] of [
    [412, "condition-failed", {}, "decided"],
    [404, "not-found", {}, "decided"],
    [404, "no-such-route", {}, "refused"],
    [400, "invalid-key", {}, "refused"],
    [409, "cross-partition", {}, "refused"],
    [409, "idempotency-stale", {}, "refused"],
    [421, "not-leader", { leader: "http://x:1" }, "elsewhere"],
    [421, "not-leader", {}, "retry other"],
    [503, "no-leader", {}, "retry other"],
    [503, "stopping", {}, "retry other"],
    [503, "overloaded", {}, "retry same"],
    [503, "disk-full", {}, "retry same"],
    [503, "memory-full", {}, "retry same"],
    [429, "idempotency-table-full", {}, "retry same"],
    [504, "timeout", { outcome: "unknown" }, "retry other"],
    [500, "internal", { outcome: "unknown" }, "retry faulty"],
    [408, "body-timeout", {}, "retry same"],
  ] as const
) {
  Deno.test(`verdictOf() of ${status} ${code}${"leader" in members ? " with a leader" : ""} is ${kind}`, async () => {
    const response = await HttpResponse.of(problemResponse(status, code, members));
    const verdict = classifyResponse(response, true);
    assertEquals(verdict.kind === "retry" ? `retry ${verdict.where}` : verdict.kind, kind);
    if (code === "idempotency-stale" && verdict.kind === "refused") {
      assertEquals(verdict.error.outcome, "unknown");
    }
  });
}

Deno.test("verdictOf() treats a proxy's error page as retryable with outcome unknown", async () => {
  const response = await HttpResponse.of(new Response("<html>Bad gateway", { status: 502 }));
  const verdict = classifyResponse(response, true);
  assertEquals(verdict.kind, "retry");
  if (verdict.kind === "retry") assertEquals(verdict.error.outcome, "unknown");
});

Deno.test("EventParser returns the same events however the stream is split", async () => {
  const stream = ": hello\n\nevent: put\nid: 1\ndata: {}\n\nid: 2\ndata:a\ndata: b\n\nevent: x\n\n";
  const expected = [
    { event: "put", id: "1", data: "{}" },
    { event: "message", id: "2", data: "a\nb" },
  ];
  assertEquals(new EventParser().push(stream), expected);
  await fc.assert(
    fc.property(fc.array(fc.nat(stream.length)), (cuts) => {
      const parser = new EventParser();
      const places = [0, ...cuts.sort((a, b) => a - b), stream.length];
      const events = places.slice(1).flatMap((end, i) => parser.push(stream.slice(places[i], end)));
      assertEquals(events, expected);
    }),
    { seed: testSeed() },
  );
});

Deno.test("roundsOf() orders operations on one key only where the order is observable", () => {
  const put = (ifRevision?: number) => ({ op: "put", key: "a", value: 1, ifRevision }) as const;
  const get = { op: "get", key: "a" } as const;
  const rounds = (...operations: Parameters<typeof assignRounds>[0]) =>
    assignRounds(operations, operations.map(({ key }) => String(key)));
  assertEquals(rounds(put(), { ...put(), key: "b" }, get), [0, 0, 1]);
  assertEquals(rounds(get, get, put(), get, get), [0, 0, 1, 2, 2]);
  // In a run of unconditional puts, only the last one must wait.
  assertEquals(rounds(put(), put(), put(), put(), get), [0, 0, 0, 1, 2]);
  assertEquals(rounds(put(0), put(7), { op: "delete", key: "a" }), [0, 1, 2]);
});

Deno.test("alarms with the same deadline fire once each, unless an earlier one cancels them", async () => {
  const deadlines = new DeadlineTimer();
  const rung: string[] = [];
  const atMs = performance.now();
  await new Promise<void>((resolve) => {
    deadlines.set(atMs, () => {
      rung.push("first");
      deadlines.cancel(second);
      deadlines.cancel(second);
      deadlines.set(atMs, () => rung.push("new"));
      deadlines.set(atMs + 2, resolve);
    });
    const second = deadlines.set(atMs, () => rung.push("second"));
    deadlines.set(atMs, () => rung.push("third"));
  });
  assertEquals(rung, ["first", "third", "new"]);
  deadlines.rest();
});
