// Tests a node's cluster event log: coalescing, retention, incremental reads and event text.

import { assert, assertEquals } from "@std/assert";
import { CLUSTER_EVENTS_KEPT_MAX } from "../../src/base/limits.ts";
import { describeEvent } from "../../src/dashboard/event_text.ts";
import { EventLog } from "../../src/node/report/event_log.ts";
import { recordMapEvents } from "../../src/node/report/map_events.ts";
import { type ClusterMap, initialMap, type Move } from "../../src/partition/mod.ts";
import { VirtualClock } from "../support/virtual_clock.ts";

function journalAt() {
  const clock = new VirtualClock();
  return { clock, eventLog: new EventLog(clock) };
}

Deno.test("Journal coalesces elections that are close in time", () => {
  const { clock, eventLog } = journalAt();
  for (let partition = 1; partition <= 20; partition++) {
    eventLog.note("elected", "a", { partition, term: 2 });
    clock.advanceSync(50);
  }
  eventLog.note("elected", "b", { partition: 3, term: 4 });
  const [row, other] = eventLog.since(0);
  assertEquals([row.nodeId, row.count, row.partitions.length], ["a", 20, 8]);
  assertEquals([other.nodeId, other.count, other.partitions], ["b", 1, [3]]);
  clock.advanceSync(3000);
  eventLog.note("elected", "a", { partition: 9, term: 7 });
  assertEquals(eventLog.since(0).length, 3, "an election after a pause gets a new entry");
});

Deno.test("Journal coalesces slow fsyncs for a limited time and keeps the longest duration", () => {
  const { clock, eventLog } = journalAt();
  for (let i = 0; i < 30; i++) {
    eventLog.note("disk-slow", "a", { durationMs: i === 4 ? 2500 : 600 });
    clock.advanceSync(1000);
  }
  const rows = eventLog.since(0);
  assertEquals(rows[0].durationMs, 2500);
  assertEquals(rows.reduce((sum, { count }) => sum + count, 0), 30);
  assert(rows.length >= 3);
});

Deno.test("Journal.since() returns new and updated events, and ownSince() only node-local ones", () => {
  const { eventLog } = journalAt();
  eventLog.note("started", "a");
  eventLog.note("elected", "a", { partition: 1, term: 2 });
  const seen = eventLog.changes;
  assertEquals(eventLog.since(seen), []);
  eventLog.note("elected", "a", { partition: 2, term: 2 });
  eventLog.note("joined", "d");
  assertEquals(eventLog.since(seen).map(({ kind }) => kind), ["elected", "joined"]);
  assertEquals(eventLog.ownSince(seen).map(({ partitions }) => partitions), [[1, 2]]);
});

Deno.test("Journal evicts the oldest events at its limit", () => {
  const { eventLog } = journalAt();
  for (let i = 0; i < CLUSTER_EVENTS_KEPT_MAX + 50; i++) eventLog.note("joined", `n${i}`);
  const kept = eventLog.since(0);
  assertEquals([kept.length, kept[0].nodeId], [CLUSTER_EVENTS_KEPT_MAX, "n50"]);
});

function mapOf(): ClusterMap {
  const members = ["a", "b", "c"].map((letter, i) => ({
    nodeId: letter.repeat(32),
    name: `n${i + 1}`,
    peer: `h${i}:1`,
    http: `h${i}:2`,
    weight: 1,
  }));
  return initialMap({
    level: 1,
    clusterId: "0".repeat(32),
    replication: 3,
    partitionCount: 2,
    members,
  });
}

Deno.test("noteMapChange() records membership changes and moves, but not the initial map", () => {
  const { eventLog } = journalAt();
  const first = mapOf();
  recordMapEvents(eventLog, { ...first, members: [] }, first);
  assertEquals(eventLog.since(0), []);
  const [a, b, c] = first.members;
  const joined = { ...c, nodeId: "d".repeat(32), name: "n4" };
  const drained: ClusterMap = {
    ...first,
    members: [a, { ...b, state: "draining" }, c, joined],
  };
  recordMapEvents(eventLog, first, drained);
  const move: Move = {
    beganEpoch: 9,
    adding: [{ replicaId: 9, nodeId: joined.nodeId }],
    removing: [first.partitions[1].replicas[0]],
    demoting: [],
    phase: "learning",
  };
  const withMove = (entry: Partial<ClusterMap["partitions"][number]>): ClusterMap => ({
    ...drained,
    partitions: drained.partitions.map((one) => one.partition === 1 ? { ...one, ...entry } : one),
  });
  const moving = withMove({ move });
  recordMapEvents(eventLog, drained, moving);
  recordMapEvents(eventLog, moving, withMove({ replicas: move.adding }));
  recordMapEvents(eventLog, moving, drained);
  recordMapEvents(eventLog, drained, first);
  assertEquals(eventLog.since(0).map(({ kind }) => kind), [
    "draining",
    "joined",
    "move-began",
    "move-done",
    "move-cancelled",
    "active",
    "left",
  ]);
});

Deno.test("happeningWords() describes known events and falls back to the name of an unknown kind", () => {
  const base = { atMs: 0, member: "n1", count: 1, partitions: [3], to: ["n4"], from: ["n2"] };
  const text = (kind: string, more = {}) => describeEvent({ ...base, kind, ...more }).text;
  assertEquals(text("elected", { term: 7 }), "n1 now leads partition 3, term 7");
  assertEquals(
    text("elected", { count: 13, partitionCount: 12, lost: ["n2"], durationMs: 230 }),
    "n1 now leads 12 partitions, 230\u00a0ms after losing n2",
  );
  assertEquals(text("dead"), "n1 is unreachable");
  assertEquals(
    text("elected", { count: 40, partitions: [1, 2], term: 7 }),
    "n1 now leads partitions 1 and 2, in 40 elections",
  );
  assertEquals(text("move-began"), "Partition 3 started moving from n2 to n4");
  assertEquals(text("move-done", { from: [] }), "Partition 3 was copied to n4");
  assertEquals(
    text("disk-slow", { durationMs: 1500, count: 3 }),
    "n1’s disk was slow: a sync took 2\u00a0s, the worst of 3",
  );
  assertEquals(text("from-the-future"), "n1: from-the-future");
});
