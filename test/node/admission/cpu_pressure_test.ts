// Checks which lack of CPU time a node reports, and whose reports it heeds.

import { assertEquals } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { CpuPressure, PRESSURE_DATAGRAM } from "../../../src/node/admission/cpu_pressure.ts";

function setUp(nodeId = "a") {
  const sent = [];
  const members = ["a", "b", "old", "reader"].map((nodeId) => ({ nodeId }));
  const pressure = new CpuPressure({
    nodeId,
    topology: { map: { members }, isReadReplica: (other) => other === "reader" },
    transport: {
      versionOf: (to) => to === nodeId ? undefined : Level.Unattended - Number(to === "old"),
      closestMs: () => 1,
      sendDatagram: (to, body) => sent.push({ to, body }),
    },
  });
  let nowMs = 0;
  const tick = (lateMs, count = 1) =>
    Array.from({ length: count }, () => pressure.sample(nowMs += 50 + lateMs, lateMs)).at(-1);
  return { pressure, sent, tick };
}

Deno.test("a lasting lack of CPU time is reported, but not to nodes of an earlier release", () => {
  const { sent, tick } = setUp();
  assertEquals(tick(1, 20).isBusy, false);
  tick(500);
  tick(0, 20);
  assertEquals(sent, []);
  assertEquals(tick(50, 3).isBusy, true);
  assertEquals(new Set(sent.map(({ to }) => to)), new Set(["b", "reader"]));
  assertEquals([tick(0, 30).isBusy, sent.at(-1).body[1]], [false, 0]);
});

Deno.test("only a busy voter of an overloaded cluster gets more time, and not for long", () => {
  const { pressure, tick } = setUp();
  pressure.onReport("b", Uint8Array.of(PRESSURE_DATAGRAM, 10, 0));
  assertEquals(pressure.isStrained("b"), false);
  pressure.sample(50, 0, true);
  assertEquals([pressure.isStrained("b"), pressure.isStrained("old")], [true, false]);
  tick(0, 200);
  assertEquals(pressure.isStrained("b"), false);
});

Deno.test("a voter's report holds for a while, and a read replica's not at all", () => {
  const { pressure, tick } = setUp();
  const report = Uint8Array.of(PRESSURE_DATAGRAM, 50);
  pressure.onReport("reader", report);
  assertEquals(tick(0).isBusy, false);
  pressure.onReport("b", report);
  assertEquals([tick(0).isBusy, tick(0, 30).isBusy], [true, false]);
  const reader = setUp("reader");
  assertEquals([reader.tick(50, 5).isBusy, reader.sent], [true, []]);
});

Deno.test("a follower that is behind says so, although it is under no pressure", () => {
  const { pressure, sent } = setUp();
  assertEquals(pressure.sample(50, 0, false, true).isBusy, false);
  pressure.sample(200, 0);
  const reports = sent.filter(({ to }) => to === "b").map(({ body }) => [...body.slice(1)]);
  assertEquals(reports, [[0, 4], [0, 0]]);
});

Deno.test("a node is slow only if its peers keep up, and for as long as it does not", () => {
  const { pressure } = setUp();
  let nowMs = 0;
  const run = (durationMs, { lateMs, isPeerBehind = false }) => {
    for (const endMs = nowMs + durationMs; nowMs < endMs;) {
      pressure.onReport("b", Uint8Array.of(PRESSURE_DATAGRAM, 5, isPeerBehind ? 4 : 0));
      pressure.sample(nowMs += 60, lateMs, false, true);
    }
    return pressure.isSlow("a");
  };
  assertEquals(run(30_000, { lateMs: 50, isPeerBehind: true }), false);
  assertEquals(run(5000, { lateMs: 50 }), true);
  assertEquals(run(120_000, { lateMs: 10 }), true);
});

Deno.test("a node under pressure relieves only a leader that is under much more", () => {
  const results = [[0, 0], [5, 0], [30, 0], [30, 30], [20, 80]].map(([own, leader]) => {
    const { pressure } = setUp();
    pressure.onReport("b", Uint8Array.of(PRESSURE_DATAGRAM, own, 0));
    pressure.onReport("c", Uint8Array.of(PRESSURE_DATAGRAM, leader, 0));
    return pressure.canRelieve("b", "c");
  });
  assertEquals(results, [true, true, false, false, true]);
});

Deno.test("a node that is behind with its log relieves no leader", () => {
  const { pressure } = setUp();
  pressure.onReport("c", Uint8Array.of(PRESSURE_DATAGRAM, 80, 0));
  const results = [true, false].flatMap((isBehind, i) => {
    pressure.onReport("b", Uint8Array.of(PRESSURE_DATAGRAM, 0, isBehind ? 4 : 0));
    pressure.sample(50 + 50 * i, 0, false, isBehind);
    return ["a", "b"].map((nodeId) => pressure.canRelieve(nodeId, "c"));
  });
  assertEquals(results, [false, false, true, true]);
});

Deno.test("a saturated peer is struggling while it reports, unless a quorum needs it", () => {
  const connected = new Set(["b", "c"]);
  const members = ["a", "b", "c"].map((nodeId) => ({ nodeId }));
  const pressure = new CpuPressure({
    nodeId: "a",
    topology: { map: { members, replication: 3 }, isReadReplica: () => false },
    transport: { versionOf: (to) => connected.has(to) ? Level.Unattended : undefined },
  });
  pressure.onReport("b", Uint8Array.of(PRESSURE_DATAGRAM, 30, 0));
  assertEquals(pressure.isStruggling("b"), false);
  pressure.onReport("b", Uint8Array.of(PRESSURE_DATAGRAM, 30, 4));
  assertEquals([pressure.isStruggling("b"), pressure.isStruggling("c")], [true, false]);
  connected.delete("c");
  assertEquals(pressure.isStruggling("b"), false);
  connected.add("c");
  pressure.sample(5000, 0);
  assertEquals(pressure.isStruggling("b"), false);
});
