// Checks which lack of CPU time a node reports, whose reports it heeds, and with what effects.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { CpuPressure, PRESSURE_DATAGRAM } from "../../../src/node/admission/cpu_pressure.ts";

/** The flags of a report, as the peer protocol defines them. */
const [SLOW, QUEUEING, BEHIND] = [1, 2, 4];

/** Creates a node of a cluster with the voters a, b and c, and a read replica. */
function setUp(nodeId = "a") {
  const sent = [];
  const versions = { a: NEWEST_LEVEL, b: NEWEST_LEVEL, c: NEWEST_LEVEL };
  const members = [..."abc"].map((nodeId) => ({ nodeId }));
  members.push({ nodeId: "reader", role: "read-replica" });
  const pressure = new CpuPressure({
    nodeId,
    topology: { map: { members, replication: 3 }, isReadReplica: (other) => other === "reader" },
    transport: {
      versionOf: (to) => to === nodeId ? undefined : versions[to],
      closestMs: () => 1,
      sendDatagram: (to, [, percent, flags]) => sent.push({ to, percent, flags }),
    },
  });
  let nowMs = 0;
  const tick = (lateMs, count = 1, signs = {}) =>
    Array.from({ length: count }, () => pressure.sample(nowMs += 50 + lateMs, { lateMs, ...signs }))
      .at(-1);
  const hear = (from, percent, flags = 0) =>
    pressure.onReport(from, Uint8Array.of(PRESSURE_DATAGRAM, percent, flags));
  return { pressure, sent, versions, tick, hear };
}

Deno.test("a lasting lack of CPU time is reported, but only to linked nodes", () => {
  const { sent, versions, tick } = setUp();
  delete versions.c;
  assertEquals(tick(1, 20).isBusy, false);
  tick(500);
  tick(0, 20);
  assertEquals(sent, []);
  assertEquals(tick(50, 3).isBusy, true);
  assertEquals(new Set(sent.map(({ to }) => to)), new Set(["b"]));
  assertEquals([tick(0, 30).isBusy, sent.at(-1).percent], [false, 0]);
});

Deno.test("a report has the flags that every release since 0.5.0 reads", () => {
  const { sent, tick } = setUp();
  assertEquals(tick(0, 1, { isBehind: true }).isBusy, false);
  assertEquals([sent.at(-1).percent, sent.at(-1).flags], [0, BEHIND]);
  tick(50, 3, { isQueueing: true });
  assertEquals(sent.at(-1).flags, QUEUEING);
  tick(100, 40);
  assertEquals(sent.at(-1).flags, SLOW);
});

Deno.test("a voter's report holds for a while, and a read replica's not at all", () => {
  const { tick, hear } = setUp();
  hear("reader", 50);
  assertEquals(tick(0).isBusy, false);
  hear("b", 50);
  assertEquals([tick(0).isBusy, tick(0, 30).isBusy], [true, false]);
  const reader = setUp("reader");
  assertEquals([reader.tick(50, 5).isBusy, reader.sent], [true, []]);
});

Deno.test("each state of a peer has its effects", () => {
  // The reports of b and c; whether b narrows the window, pools, gets patience, and may lead.
  const rows = [
    [[0], [0], [false, false, false, true]],
    [[0], [0, QUEUEING], [false, false, false, true]],
    [[25], [0], [true, true, false, true]],
    [[10], [0, QUEUEING], [true, true, true, false]],
    [[60], [0], [true, true, true, false]],
    [[0, BEHIND], [0], [false, true, true, false]],
    [[60, SLOW], [0], [false, true, true, false]],
  ];
  for (const [b, c, expected] of rows) {
    const { pressure, tick, hear } = setUp();
    hear("b", ...b);
    hear("c", ...c);
    const effects = [
      tick(0).isBusy,
      pressure.poolsEverything,
      pressure.timeoutFactor("b") > 1,
      pressure.mayTakeLeadership("b"),
    ];
    assertEquals(effects, expected, JSON.stringify([b, c]));
    assertEquals(pressure.timeoutFactor("any-voter"), pressure.timeoutFactor("b"));
    assertEquals([pressure.timeoutFactor("c"), pressure.linkFactor("c")], [1, 1]);
  }
});

Deno.test("patience outlasts a pause of a few seconds, and then ends", () => {
  const { pressure, tick, hear } = setUp();
  hear("b", 60);
  tick(0, 60);
  assertEquals([pressure.linkFactor("b") > 1, pressure.mayTakeLeadership("b")], [true, false]);
  tick(0, 100);
  assertEquals([pressure.linkFactor("b"), pressure.poolsEverything], [1, false]);
});

Deno.test("an overloaded node blames itself for its peers' late messages, but not their leaders", () => {
  const { pressure, tick } = setUp();
  tick(100, 10);
  const factors = [
    pressure.linkFactor("b"),
    pressure.probeFactor("b"),
    pressure.timeoutFactor("b"),
  ];
  assertEquals(factors.map((factor) => factor > 1), [true, true, false]);
});

Deno.test("a slow peer's links get the longest timeouts only while its reports arrive", () => {
  const { pressure, tick, hear } = setUp();
  hear("b", 60, SLOW);
  assertEquals(pressure.linkFactor("b") > pressure.timeoutFactor("b"), true);
  tick(0, 30);
  assertEquals(pressure.linkFactor("b"), pressure.timeoutFactor("b"));
});

Deno.test("a slow peer narrows the window if a quorum needs it", () => {
  const { versions, tick, hear } = setUp();
  hear("b", 60, SLOW);
  assertEquals(tick(0).isBusy, false);
  delete versions.c;
  assertEquals(tick(0).isBusy, true);
});
