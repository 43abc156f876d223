// Tests the leader's flow-control limits: message size, in-flight window, uncommitted bytes and
// bytes being applied.

import { assert, assertEquals } from "@std/assert";
import { entriesSizeBytes, MessageType, ProgressState } from "../../src/raft/mod.ts";
import { bytes, Cluster, confState, message } from "./harness.ts";

Deno.test("an append is limited to maxMessageBytes but contains at least one entry", () => {
  const cluster = new Cluster([1, 2], { maxMessageBytes: 60 });
  const leader = cluster.elect(1);
  const sizes = [10, 10, 10, 10, 500, 10];
  const result = leader.raw.proposeBatch(sizes.map((size) => new Uint8Array(size)));
  assertEquals(result, { kind: "appended", term: 2, index: 3 });
  const counts: number[] = [];
  cluster.filter = (m) => {
    if (m.type === MessageType.Append && m.entries.length > 0) {
      counts.push(m.entries.length);
      assert(m.entries.length === 1 || entriesSizeBytes(m.entries) <= 60);
    }
    return true;
  };
  cluster.pump();
  assertEquals(counts, [3, 1, 1, 1]);
  assertEquals(cluster.get(2).raw.committed, leader.raw.committed);
});

Deno.test("at most maxInflightMessages appends are in flight", () => {
  const cluster = new Cluster([1, 2], { maxInflightMessages: 3 });
  const leader = cluster.elect(1);
  for (let i = 0; i < 10; i++) cluster.propose(1, `${i}`);
  const sent = leader.drain().filter((m) => m.type === MessageType.Append);
  assertEquals(sent.length, 3);
  const { paused, inflightMessages, inflightFull } = leader.raw.status().progress[1];
  assertEquals([paused, inflightMessages, inflightFull], [true, 3, true]);
  // An acknowledgement frees a slot.
  const { term } = leader.raw;
  leader.raw.step(message(MessageType.AppendResponse, 1, 2, { term, index: sent[0].index + 1 }));
  const more = leader.drain().filter((m) => m.entries.length > 0);
  assertEquals(more.map((m) => m.entries.length), [7]);
});

Deno.test("in-flight bytes exceed maxInflightBytes by at most one message", () => {
  const cluster = new Cluster([1, 2], { maxMessageBytes: 100, maxInflightBytes: 250 });
  const leader = cluster.elect(1);
  leader.raw.proposeBatch(Array.from({ length: 10 }, () => new Uint8Array(90)));
  leader.drain();
  const { term } = leader.raw;
  leader.raw.step(message(MessageType.AppendResponse, 1, 2, { term, index: 2 }));
  for (let i = 0; i < 3; i++) {
    leader.raw.step(message(MessageType.HeartbeatResponse, 1, 2, { term }));
  }
  const progress = leader.raw.status().progress[1];
  assert(progress.inflightMessages <= 3, `${progress.inflightMessages}`);
});

Deno.test("a window whose messages were all lost is recovered by heartbeats", () => {
  const cluster = new Cluster([1, 2, 3], { maxInflightMessages: 2 });
  const leader = cluster.elect(1);
  cluster.filter = (m) => m.to !== 2;
  for (let i = 0; i < 5; i++) {
    cluster.propose(1, `${i}`);
    cluster.pump();
  }
  cluster.heal();
  cluster.tick(1, 3);
  assertEquals(cluster.get(2).appliedText(), ["0", "1", "2", "3", "4"]);
  assertEquals(leader.raw.status().progress[1].state, ProgressState.Replicate);
});

Deno.test("an unreachable follower is probed, one append per heartbeat", () => {
  const cluster = new Cluster([1, 2, 3]);
  const leader = cluster.elect(1);
  leader.raw.reportUnreachable(2);
  assertEquals(leader.raw.status().progress[1].state, ProgressState.Probe);
  let appends = 0;
  cluster.filter = (m) => {
    if (m.to === 2 && m.type === MessageType.Append) appends++;
    return m.to !== 2;
  };
  for (let i = 0; i < 5; i++) cluster.propose(1, `${i}`);
  cluster.pump();
  assertEquals(appends, 1);
  cluster.heal();
  cluster.tick(1);
  assertEquals(leader.raw.status().progress[1].state, ProgressState.Replicate);
});

Deno.test("proposals beyond maxUncommittedBytes are dropped until entries are applied", () => {
  const cluster = new Cluster([1, 2, 3], { maxUncommittedBytes: 100 });
  const leader = cluster.elect(1);
  cluster.isolate(1);
  const kinds = [60, 40, 1, 0].map((size) => leader.raw.propose(new Uint8Array(size)).kind);
  assertEquals(kinds, ["appended", "appended", "dropped", "appended"]);
  assertEquals(leader.raw.uncommittedBytes, 100);
  cluster.heal();
  cluster.tick(1, 2);
  assertEquals(leader.raw.uncommittedBytes, 0);
  // A proposal of any size is accepted when nothing is uncommitted.
  assertEquals(leader.raw.propose(new Uint8Array(1000)).kind, "appended");
});

Deno.test("a batch that exceeds the uncommitted limit is dropped entirely", () => {
  const cluster = new Cluster([1, 2, 3], { maxUncommittedBytes: 100 });
  const leader = cluster.elect(1);
  leader.raw.propose(new Uint8Array(50));
  const before = leader.raw.lastIndex;
  const result = leader.raw.proposeBatch([new Uint8Array(30), new Uint8Array(30)]);
  assertEquals([result.kind, leader.raw.lastIndex], ["dropped", before]);
});

Deno.test("entries emitted for applying stay within maxApplyingBytes", () => {
  const cluster = new Cluster([1], { maxApplyingBytes: 100 });
  const leader = cluster.elect(1);
  leader.raw.proposeBatch(Array.from({ length: 6 }, () => new Uint8Array(30)));
  const counts: number[] = [];
  while (leader.raw.hasReady()) {
    const ready = leader.raw.ready();
    leader.persist(ready);
    leader.apply(ready.committedEntries);
    if (ready.committedEntries.length > 0) counts.push(ready.committedEntries.length);
    leader.raw.advance();
  }
  assertEquals(counts, [2, 2, 2]);
});

Deno.test("an unresponsive follower is not sent a snapshot", () => {
  const cluster = new Cluster([1, 2, 3], { checkQuorum: true });
  const leader = cluster.elect(1);
  cluster.isolate(3);
  for (let i = 0; i < 3; i++) cluster.propose(1, `${i}`);
  cluster.tick(1, 25);
  const index = leader.raw.applied;
  const metadata = { index, term: 2, confState: confState([1, 2, 3]) };
  leader.storage.setSnapshot({ data: bytes("s"), metadata });
  leader.storage.compact(index);
  let snapshots = 0;
  cluster.filter = (m) => {
    if (m.type === MessageType.Snapshot) snapshots++;
    return m.to !== 3 && m.from !== 3;
  };
  for (let i = 0; i < 3; i++) cluster.propose(1, `${i}`);
  cluster.tick(1, 3);
  assertEquals(snapshots, 0);
});

Deno.test("with silent commit updates, a follower acknowledges an entry only once", () => {
  const cluster = new Cluster([1, 2, 3], { silentCommitUpdates: true });
  const leader = cluster.elect(1);
  const acknowledgers: number[] = [];
  cluster.filter = (m) => m.type !== MessageType.AppendResponse || acknowledgers.push(m.from) > 0;
  cluster.propose(1, "a");
  cluster.pump();
  assertEquals(acknowledgers, [2, 3]);
  for (const id of [2, 3]) assertEquals(cluster.raw(id).committed, leader.raw.committed);
});

Deno.test("with silent commit updates, a heartbeat recovers a lost acknowledgement", () => {
  const cluster = new Cluster([1, 2, 3], { silentCommitUpdates: true });
  const leader = cluster.elect(1);
  // Replica 3 receives the entry but no commit update, and its acknowledgement is lost.
  cluster.filter = (m) => m.from !== 3 && (m.to !== 3 || m.entries.length > 0);
  cluster.propose(1, "a");
  cluster.pump();
  cluster.heal();
  assert(!leader.raw.quiesce(), "the leader does not know that replica 3 has caught up");
  cluster.tick(1, 2);
  assert(leader.raw.quiesce());
});

Deno.test("entries that a gate holds stay in the log, and follow once it admits them", () => {
  let isOpen = true;
  const appendGate = { findSizeBytesMax: () => 100, admit: ({ id }) => isOpen || id !== 3 };
  const cluster = new Cluster([1, 2, 3], { appendGate });
  const leader = cluster.elect(1);
  const { lastIndex } = leader.raw;
  isOpen = false;
  leader.raw.proposeBatch(Array.from({ length: 10 }, () => new Uint8Array(90)));
  cluster.pump();
  assertEquals([leader.raw.committed, cluster.raw(3).lastIndex], [lastIndex + 10, lastIndex]);
  isOpen = true;
  leader.raw.resumeAppends(3);
  cluster.pump();
  assertEquals(cluster.raw(3).committed, lastIndex + 10);
});

Deno.test("replicas that are reported alive keep their leader, but commit nothing", () => {
  const cluster = new Cluster([1, 2], { checkQuorum: true, preVote: true });
  const leader = cluster.elect(1);
  const { committed } = leader.raw;
  cluster.filter = () => false;
  cluster.propose(1, "held up");
  const tick = (isAlive) => {
    for (let i = 0; i < 100; i++) {
      for (const [id, other] of [[1, 2], [2, 1]]) {
        if (isAlive) cluster.raw(id).reportAlive(other);
        cluster.raw(id).tick();
      }
      cluster.pump();
    }
  };
  tick(true);
  assertEquals(
    [cluster.leaders(), cluster.raw(2).leader, leader.raw.committed],
    [[1], 1, committed],
  );
  tick(false);
  assertEquals(cluster.leaders(), []);
});
