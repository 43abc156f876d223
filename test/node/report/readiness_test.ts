// Tests of when a node counts as caught up, and of the reason that it gives until then.

import { assertEquals } from "@std/assert";
import { CatchUpTracker } from "../../../src/node/report/readiness.ts";
import { drainMicrotasks } from "../../sim/world/clock.ts";
import {
  A,
  changeMap,
  CLUSTER_ID,
  createConfiguration,
  createDamaged,
  createHosted,
  createHosting,
  createMap,
  createMemberHealth,
  createMembers,
  createMove,
  createTopology,
} from "../fake_members.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const LEARNER = { configuration: createConfiguration([2, 3], { learners: [1] }) };
const CATCHING_UP = "partition 1: catching up";

const createLeader = (partition, changes) =>
  createHosted(partition, { isLeader: true, ...changes });

/** Creates the tracker of node a, whose probes find the leaders at `state.leaderIndex`. */
function createTracker(hosted, map = createMap(), record = {}) {
  const clock = new VirtualClock();
  const state = { leaderIndex: 10, isUsable: true };
  const [probed, saved] = [[], []];
  const hosting = Object.assign(createHosting(hosted), { peerDisks: new Map() });
  const topology = createTopology(map);
  const metadata = {
    record: { nodeId: A, clusterId: CLUSTER_ID, ...record },
    save: (next) => saved.push(metadata.record = next),
  };
  const fetchAppliedIndex = (partition) => {
    probed.push(partition);
    return state.leaderIndex;
  };
  const tracker = new CatchUpTracker({
    cutOff: { isCutOff: false },
    memberHealth: createMemberHealth(),
    clock,
    metadata,
    topology,
    hosting,
    transport: { isUsable: () => state.isUsable },
    indexProbe: { fetchAppliedIndex },
  });
  const tick = async () => {
    const isCaughtUp = tracker.checkCaughtUp();
    await drainMicrotasks();
    return isCaughtUp;
  };
  return { tracker, tick, clock, state, probed, saved, hosting, topology, metadata };
}

const blockerOf = (...args) => createTracker(...args).tracker.blocker();

Deno.test("a node must be loaded and a member", () => {
  const { tracker, hosting, metadata } = createTracker([], createMap(["bc", "bc"]));
  assertEquals(tracker.blocker(), "not a member of the cluster");
  hosting.isLoaded = false;
  assertEquals(tracker.blocker(), "loading its data");
  metadata.record.clusterId = "";
  assertEquals(tracker.blocker(), "not in a cluster yet");
});

Deno.test("at startup, each replica must exist, serve, vote and have applied its log", () => {
  const rows = [
    [createLeader(1), undefined],
    [createHosted(1), CATCHING_UP],
    [createHosted(1, { leader: 0 }), "partition 1: no leader"],
    [createLeader(1, { serving: false }), CATCHING_UP],
    [createLeader(1, { admitted: false }), CATCHING_UP],
    [createLeader(1, { appliedIndex: 9 }), CATCHING_UP],
    [createLeader(1, LEARNER), CATCHING_UP],
    [createDamaged(1), "partition 1: replica is damaged"],
    [createDamaged(1, 0), undefined],
    [createHosted(9), "partition 1: no replica yet"],
  ];
  for (const [hosted, blocker] of rows) assertEquals(blockerOf([createHosted(0), hosted]), blocker);
});

Deno.test("the meta replica counts even as a learner, but needs no promotion", () => {
  const map = createMap([{ voters: "bcd", learners: "a" }, "bcd"]);
  assertEquals(blockerOf([createHosted(0, { ...LEARNER, admitted: false })], map), undefined);
  assertEquals(blockerOf([createHosted(0, { appliedIndex: 9 })], map), "partition 0: catching up");
});

Deno.test("a read replica waits for all its replicas, but not for a promotion", () => {
  const members = createMembers("abcd", { a: { role: "read-replica" } });
  const map = createMap(Array(2).fill({ voters: "bcd", learners: "a" }), { members });
  assertEquals(blockerOf([createHosted(0)], map), "partition 1: no replica yet");
  assertEquals(blockerOf([createHosted(0), createLeader(1, LEARNER)], map), undefined);
});

Deno.test("a leaving replica never counts, and an arriving one only on a new node", () => {
  const rows = [
    ["abc", createMove("d", "a"), false, undefined],
    ["bcd", createMove("a", "d"), false, CATCHING_UP],
    ["bcd", createMove("a", "d"), true, undefined],
    ["abc", undefined, true, CATCHING_UP],
  ];
  for (const [voters, move, wasWhole, blocker] of rows) {
    const map = createMap([{ voters: "abc", learners: "d" }, { voters, move }]);
    assertEquals(blockerOf([createHosted(0), createHosted(1)], map, { wasWhole }), blocker);
    const absent = blocker && "partition 1: no replica yet";
    assertEquals(blockerOf([createHosted(0)], map, { wasWhole }), absent);
  }
});

Deno.test("a damaged log blocks readiness until the newest map is known", () => {
  const { tracker, hosting } = createTracker([createHosted(0), createLeader(1)]);
  hosting.awaitsNewestMap = true;
  assertEquals(tracker.blocker().split(":")[0], "the log is damaged");
});

Deno.test("a new node waits for missing replicas that will be placed on it, but not for balance", () => {
  const { tracker, topology, metadata } = createTracker(
    [createHosted(0)],
    createMap(["abc", "bc", "bc"]),
  );
  assertEquals(tracker.blocker(), "2 partitions still need a replica on this node");
  metadata.record.wasWhole = true;
  assertEquals(tracker.blocker(), undefined);
  metadata.record.wasWhole = false;
  changeMap(topology, createMap([{ voters: "abc", learners: "d" }, ...Array(4).fill("bcd")]));
  assertEquals(tracker.blocker(), undefined);
  const members = createMembers("abcd", { a: { state: "draining" } });
  changeMap(topology, createMap([{ voters: "bcd", learners: "a" }, "bc"], { members }));
  assertEquals(tracker.blocker(), undefined);
});

Deno.test("catching up is recorded once, and later only serving and admission matter", async () => {
  const hosted = [createHosted(0), createLeader(1)];
  const { tracker, tick, saved, probed } = createTracker(hosted);
  assertEquals([await tick(), saved.map(({ wasWhole }) => wasWhole)], [true, [true]]);
  hosted[1] = createHosted(1, { leader: 0, appliedIndex: 2 });
  assertEquals(tracker.blocker(), undefined);
  hosted[1] = createHosted(1, { serving: false });
  assertEquals([tracker.blocker(), await tick(), probed], [CATCHING_UP, true, [1]]);
  hosted.pop();
  assertEquals(tracker.blocker(), undefined);

  const restarted = createTracker([createHosted(0), createLeader(1)], undefined, {
    wasWhole: true,
  });
  assertEquals([await restarted.tick(), restarted.saved], [true, []]);
});

Deno.test("a node that has caught up is cut off unless it leads or can send to a leader", async () => {
  const hosted = [createHosted(0), createLeader(1)];
  const { tracker, tick, state } = createTracker(hosted);
  await tick();
  const cutOff = "no leader is reachable";
  const rows = [
    [createLeader(1), false, undefined],
    [createHosted(1), true, undefined],
    [createHosted(1), false, cutOff],
    [createHosted(1, { leader: 6 }), true, cutOff],
    [createDamaged(1, 0), true, cutOff],
  ];
  hosted[0].replica.leader = 0;
  for (const [replica, isUsable, blocker] of rows) {
    hosted[1] = replica;
    state.isUsable = isUsable;
    assertEquals(tracker.blocker(), blocker);
  }
});

Deno.test("stale reads need a member with a serving, admitted replica of every partition", () => {
  const has = (changes, map) =>
    createTracker(changes ? [createHosted(1, changes)] : [], map).tracker.hasEveryPartition;
  const answers = [{}, undefined, { serving: false }, { admitted: false }].map((one) => has(one));
  assertEquals([...answers, has({}, createMap(["bc", "bc"]))], [true, false, false, false, false]);
});
