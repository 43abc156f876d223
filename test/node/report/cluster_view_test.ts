// Tests of the response of `GET /cluster`.

import { assertEquals } from "@std/assert";
import { clusterView } from "../../../src/node/report/cluster_view.ts";
import { FollowerLag } from "../../../src/node/report/follower_lag.ts";
import {
  A,
  B,
  C,
  createConfiguration,
  createDamaged,
  createDetails,
  createHosted,
  createHosting,
  createMap,
  createMembers,
  createMove,
  createProgress,
  createRefs,
  createTopology,
  D,
  E,
} from "../fake_members.ts";

/** Returns the view of node a, which reaches only b and has gossip only about b. */
function viewOf(map, hosted = []) {
  const gossip = { status: "suspect", sinceMs: 399.6, load: { leaderCount: 2 } };
  const [topology, hosting] = [createTopology(map), createHosting(hosted)];
  return clusterView({
    config: { name: "a" },
    platform: { clock: { monotonicMs: () => 1000 } },
    metadata: { record: { nodeId: A, clusterId: map.clusterId } },
    topology,
    hosting,
    followerLag: new FollowerLag(topology, hosting),
    transport: { isUsable: (nodeId) => nodeId === B, closestMs: () => 80, distanceMs: () => 81.2 },
    cutOff: { isCutOff: false },
    liveness: { gossipState: (nodeId) => nodeId === B ? gossip : undefined },
    memberHealth: { isDead: () => false },
    leaders: { known: () => new Map() },
    levels: { view: () => ({}) },
    reconciler: { waitingFor: (partition) => `reason ${partition}` },
    rebalancer: {},
  });
}

Deno.test("a member has only the labels and the gossip that are known of it", () => {
  const labels = { role: "read-replica", zone: "z", host: "h" };
  const { members } = viewOf(
    createMap(["ab", "ab"], { members: createMembers("abc", { c: labels }) }),
  );
  const state = "active";
  const gossip = { gossip: "suspect", gossipForMs: 600, load: { leaderCount: 2 } };
  assertEquals(members, [
    { nodeId: A, ...createDetails("a"), state, replicas: 1, reachable: true },
    {
      nodeId: B,
      ...createDetails("b"),
      state,
      replicas: 1,
      reachable: true,
      roundTripMs: 81,
      ...gossip,
    },
    { nodeId: C, ...createDetails("c"), state, replicas: 0, reachable: false, ...labels },
  ]);
});

Deno.test("a draining member is drained without replicas, and a read replica at once", () => {
  const draining = { state: "draining" };
  const members = createMembers("abcde", { a: draining, b: draining, e: draining });
  const moving = { voters: "a", learners: "de", move: createMove("c", "a") };
  const view = viewOf(createMap(["ab", moving, "a"], { members }));
  assertEquals(view.members.map(({ state, replicas }) => `${state} ${replicas}`), [
    "draining 2",
    "drained 0",
    "active 1",
    "active 1",
    "drained 0",
  ]);
});

Deno.test("the leader placement states its reason", () => {
  const isOld = "this cluster was created before 0.8.0; see kv leaders gathered";
  const rows = [
    [{}, "spread", "auto", isOld],
    [{ transactionsDominate: true }, "spread", "auto", isOld],
    [
      { gathersWhileSmall: true, leaderPlacement: "spread" },
      "spread",
      "spread",
      "fixed by the setting",
    ],
    [{ leaderPlacement: "gathered" }, "gathered", "gathered", "fixed by the setting"],
  ];
  for (const [changes, placement, setting, reason] of rows) {
    const map = createMap(undefined, changes);
    assertEquals(viewOf(map).leaderPlacement, { placement, setting, reason });
  }
});

Deno.test("only a move's leader reports its progress", () => {
  const move = createMove("de", "a", { demoting: createRefs("b") });
  const movesAt = (hosted, changes) =>
    viewOf(createMap(["abc", { voters: "abc", move: { ...move, ...changes } }]), hosted).moves;
  const nodes = { adding: [D, E], removing: [A, B] };
  const view = { partition: 1, beganEpoch: 4, ...nodes, phase: "learning", cancelled: false };
  for (const hosted of [[], [createDamaged(1)], [createHosted(1)]]) {
    assertEquals(movesAt(hosted), [view]);
  }
  assertEquals(movesAt([], { cancelEpoch: 5 }), [{ ...view, cancelled: true }]);
  const leader = createHosted(1, {
    isLeader: true,
    status: { progress: createProgress(10, 9, 8, 7) },
  });
  assertEquals(movesAt([leader]), [{
    ...view,
    progress: [{ nodeId: D, matchIndex: 7, lag: 3 }, { nodeId: E, matchIndex: 0, lag: 10 }],
    waitingFor: "reason 1",
  }]);
});

Deno.test("a partition lists its replicas with their roles and lag", () => {
  const members = createMembers("abcd", { d: { role: "read-replica" } });
  const map = createMap(["abc", { voters: "abc", learners: "d" }], { members });
  const leader = createHosted(1, {
    isLeader: true,
    configuration: createConfiguration([1, 2], { learners: [4, 6] }),
    status: { progress: createProgress(10, 7) },
  });
  leader.snapshots.latest = { sizeBytes: 300 };
  assertEquals(viewOf(map, [leader]).partitions, [{
    partition: 1,
    term: 3,
    leader: 1,
    leaderNodeId: A,
    commitIndex: 10,
    appliedIndex: 10,
    last: { term: 2, index: 10 },
    replicas: [
      { replicaId: 1, nodeId: A, role: "voter", matchIndex: 10, lag: 0 },
      { replicaId: 2, nodeId: B, role: "voter", matchIndex: 7, lag: 3 },
      { replicaId: 4, nodeId: D, role: "read-replica" },
      { replicaId: 6, nodeId: "", role: "learner" },
    ],
    asleep: false,
    keys: 6,
    dataBytes: 600,
    load: { reads: 8 },
    logBytes: 70,
    snapshotBytes: 300,
    health: "ok",
  }]);
});

Deno.test("partitions are sorted, and each states its health", () => {
  const hosted = [
    createDamaged(2),
    createHosted(1, { leader: 0, awaitingSnapshot: true }),
    createHosted(0, { leader: 0 }),
  ];
  const { partitions } = viewOf(createMap(["abc", "abc", "abc"]), hosted);
  assertEquals(partitions.map(({ health, keys }) => [health, keys]), [
    ["no-leader", undefined],
    ["awaiting-snapshot", 6],
    ["corrupt: bad checksum", undefined],
  ]);
});
