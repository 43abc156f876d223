// Tests the state that a node gossips about itself, and its conclusions about the other members.

import { assertEquals } from "@std/assert";
import { LEADER_DISK_FREE_BYTES_MIN } from "../../../../src/base/limits.ts";
import { decodeEnvelope, encodeEnvelope, NO_LOAD } from "../../../../src/gossip/mod.ts";
import { Liveness } from "../../../../src/node/cluster/health/liveness.ts";
import {
  A,
  B,
  C,
  createDamaged,
  createHosted,
  createHosting,
  createLevelLog,
  createMap,
  createMembers,
  createSpies,
  createTopology,
  E,
} from "../../fake_members.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";
import { NO_PRESSURE } from "../../doubles.ts";

/** Creates the liveness of node a. `labels` holds further fields of the members. */
function createLiveness(labels) {
  const clock = new VirtualClock();
  const { log, lines } = createLevelLog();
  const { calls, spy } = createSpies();
  const [distances, connected, sent] = [{}, new Set(), []];
  const map = createMap(["abc", "abc", "abc"], { members: createMembers("abc", labels) });
  const hosted = [
    createHosted(0, { isLeader: true, suspectPeer: spy("suspectPeer") }),
    createHosted(1, { suspectPeer() {} }),
    createDamaged(2),
  ];
  const wal = {
    sizeBytes: 10,
    retainedBytes: 5,
    diskLow: false,
    space: { roomBytes: 800, measure() {} },
  };
  const meters = { requestsBegun: 0 };
  const cpuPressure = { ...NO_PRESSURE };
  const liveness = new Liveness(
    {
      cpuPressure,
      platform: { clock, log, random: { int: () => 0 } },
      record: { nodeId: A, boots: 1 },
      topology: createTopology(map),
      hosting: createHosting(hosted),
      wal,
      meters,
      transport: {
        distanceMs: (nodeId) => distances[nodeId] ?? 0,
        isConnected: (nodeId) => connected.has(nodeId),
        isUp: () => false,
        sendDatagram: (to, bytes) => sent.push({ to, ...decodeEnvelope(bytes) }),
      },
    },
    { onStatus: spy("onStatus"), onNewerEpoch: spy("onNewerEpoch") },
  );
  liveness.mapChanged(map);
  const tickAt = (nowMs) => {
    clock.nowMs = nowMs;
    liveness.tick();
  };
  /** Delivers news about b from c. */
  const hear = (changes) => {
    const update = { nodeId: B, status: "alive", by: C, incarnation: 1, version: 1, epoch: 0 };
    const news = [{ ...update, load: NO_LOAD, ...changes }];
    liveness.onDatagram(C, encodeEnvelope({ message: { kind: "ack", sequence: 0 }, news }));
  };
  return {
    liveness,
    tickAt,
    hear,
    lines,
    calls,
    distances,
    connected,
    sent,
    wal,
    meters,
    cpuPressure,
  };
}

Deno.test("a node gossips its epoch and its load, which it measures every 2 s", () => {
  const { liveness, tickAt, sent, meters } = createLiveness();
  const rates = [[0, 50], [1999, 60], [2000, 70], [4000, 110]].map(([nowMs, requestsBegun]) => {
    meters.requestsBegun = requestsBegun;
    tickAt(nowMs);
    return liveness.requestsPerSecond;
  });
  assertEquals([rates, sent.splice(0).length > 0], [[0, 0, 10, 20], true]);
  liveness.onLinkUp(C);
  const [{ to, news: [{ epoch, load }] }] = sent;
  const counts = { replicaCount: 2, leaderCount: 1, requestsPerSecond: 20 };
  assertEquals([to, epoch, load], [C, 5, { ...counts, logBytes: 15, diskFreeBytes: 800 }]);
});

Deno.test("a member that is distant in two consecutive checks is logged once", () => {
  const { tickAt, lines, distances } = createLiveness();
  const steps = [[0, 50], [5000, 49.9], [10_000, 50], [14_999, 50], [15_000, 50], [20_000, 50]];
  const warnings = steps.map(([nowMs, distanceMs]) => {
    distances[B] = distanceMs;
    tickAt(nowMs);
    return lines.splice(0).filter(([, { event }]) => event === "member.high_latency")
      .map(([level, { member, roundTripMs }]) => `${level} ${member} ${roundTripMs}`).join();
  });
  assertEquals(warnings, ["", "", "", "", "warn b 50", ""]);
});

Deno.test("the distance to or from a read replica is not logged", () => {
  for (const name of "ab") {
    const { tickAt, lines, distances } = createLiveness({ [name]: { role: "read-replica" } });
    distances[B] = 200;
    for (const nowMs of [0, 5000]) tickAt(nowMs);
    assertEquals(lines, []);
  }
});

Deno.test("a member is reachable if it is connected, or was heard of and is alive", () => {
  const { liveness, hear, connected } = createLiveness();
  assertEquals([B, E].map((nodeId) => liveness.isReachable(nodeId)), [false, false]);
  hear({});
  assertEquals([B, C].map((nodeId) => liveness.isReachable(nodeId)), [true, false]);
  hear({ status: "suspect" });
  assertEquals(liveness.isReachable(B), false);
  connected.add(B);
  assertEquals(liveness.isReachable(B), true);
});

Deno.test("a member is full if it has reported less than a leader's free space", () => {
  const { liveness, hear, wal } = createLiveness();
  const listFull = () => [A, B, E].map((nodeId) => liveness.isFull(nodeId));
  assertEquals(listFull(), [false, false, false]);
  hear({ load: { ...NO_LOAD, diskFreeBytes: LEADER_DISK_FREE_BYTES_MIN } });
  wal.diskLow = true;
  assertEquals(listFull(), [true, false, false]);
  hear({ version: 2, load: { ...NO_LOAD, diskFreeBytes: LEADER_DISK_FREE_BYTES_MIN - 1 } });
  assertEquals(listFull(), [true, true, false]);
});

Deno.test("a node judges its own disk by the same margin as another member's", () => {
  const { liveness, tickAt, wal } = createLiveness();
  const verdicts = [0, 1].map((missingBytes) => {
    wal.space.roomBytes = LEADER_DISK_FREE_BYTES_MIN - missingBytes;
    tickAt(3000 * (missingBytes + 1));
    return liveness.isFull(A);
  });
  assertEquals(verdicts, [false, true]);
});

Deno.test("status changes and newer epochs are passed on, and a suspicion reaches Raft", () => {
  const { hear, lines, calls } = createLiveness();
  hear({ status: "suspect" });
  hear({ status: "dead", epoch: 8 });
  assertEquals(calls, [
    ["suspectPeer", 2],
    ["onStatus", B, "suspect"],
    ["onNewerEpoch", 8, C],
    ["onStatus", B, "dead"],
  ]);
  const fields = { event: "member.status_changed", member: B };
  assertEquals(lines, [
    ["info", { ...fields, before: "alive" }],
    ["warn", { ...fields, before: "suspect" }],
  ]);
});

Deno.test("a member that gets patience is suspected later", () => {
  const [usualMs, patientMs] = [1, 3].map((factor) => {
    const { tickAt, hear, calls, cpuPressure } = createLiveness();
    cpuPressure.probeFactor = () => factor;
    hear({});
    hear({ nodeId: C });
    let nowMs = 0;
    while (!calls.some(([, , status]) => status === "suspect")) tickAt(nowMs += 50);
    return nowMs;
  });
  assertEquals(patientMs > 2 * usualMs, true, `${usualMs} and ${patientMs} ms`);
});
