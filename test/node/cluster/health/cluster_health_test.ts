// Tests of a node's view of the members' health: silence, damage, link costs and memory pressure.

import { assertEquals } from "@std/assert";
import { ClusterHealth } from "../../../../src/node/cluster/health/cluster_health.ts";
import { MemberHealth } from "../../../../src/node/cluster/health/member_health.ts";
import { PeerShortages } from "../../../../src/node/cluster/health/peer_shortages.ts";
import { MemoryPressure } from "../../../../src/node/cluster/health/shortage_flags.ts";
import { ALL_HEALTHY } from "../../../../src/partition/mod.ts";
import { createFieldLog } from "../../job_harness.ts";
import { drainMicrotasks } from "../../../sim/world/clock.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const members = ["a", "b", "c"].map((nodeId) => ({ nodeId }));
const replicas = members.map(({ nodeId }, i) => ({ nodeId, replicaId: i + 1 }));

function createHealth(
  peerShortages = { isFull: (id: string) => id === "c", findDiskRoomBytes: () => undefined },
) {
  const clock = new VirtualClock();
  const { log, lines } = createFieldLog();
  const reachable = new Set(["b", "c"]);
  const entry = { partition: 0, replicas, learners: [{ nodeId: "b", replicaId: 4 }] };
  const hosting = { isLoaded: true, meta: () => undefined };
  const state = { leader: "c", deadElsewhere: [] };
  const deps = {
    clock,
    log,
    hosting,
    nodeId: "a",
    deadAfterMs: 5000,
    leaders: { metaLeader: () => state.leader },
    metadata: { record: {} },
    transport: {
      isUsable: (id: string) => reachable.has(id),
      isConnected: (id: string) => reachable.has(id),
      bootNonceOf: () => 1,
    },
    poll: (id: string) => memberHealth.onCondition(id, { state: "working" }),
    describeSelf: () => ({ state: "working" }),
    fetchDead: () => state.deadElsewhere,
    topology: {
      map: { members, partitions: [entry] },
      member: (id: string) => members.find(({ nodeId }) => nodeId === id),
      isReadReplica: () => false,
    },
    liveness: {
      isReachable: (id: string) => reachable.has(id),
      isFull: (id: string) => id === "a",
    },
    memberPolls: { isSlow: (id: string) => id === "b" },
    peerShortages,
    linkCosts: { lasting: () => new Map() },
  };
  const memberHealth = new MemberHealth(deps);
  const health = new ClusterHealth({ ...deps, memberHealth } as never);
  /** Ticks up to `endMs`, and returns the members that are then down and dead. */
  const statusAt = async (endMs: number) => {
    for (; clock.nowMs < endMs; clock.nowMs += 100) health.tick();
    await drainMicrotasks();
    const { down, dead } = health.status();
    return [[...down].join(), [...dead].join()];
  };
  return { health, clock, lines, reachable, entry, hosting, state, statusAt };
}

Deno.test("downtime counts on any node, but not while it is paused or has no meta leader", async () => {
  const { clock, reachable, state, statusAt } = createHealth();
  reachable.delete("b");
  await statusAt(2000);
  state.leader = undefined;
  assertEquals(await statusAt(4000), ["b", ""]);
  state.leader = "a";
  clock.nowMs = 6000;
  assertEquals([await statusAt(7900), await statusAt(8000)], [["b", ""], ["b", "b"]]);
});

Deno.test("a node that was cut off for long forgets its verdicts, and asks the others again", async () => {
  const { reachable, state, statusAt } = createHealth();
  reachable.delete("b");
  assertEquals(await statusAt(6000), ["b", "b"]);
  state.leader = undefined;
  await statusAt(60_000);
  Object.assign(state, { leader: "a", deadElsewhere: ["b"] });
  assertEquals([await statusAt(61_000), await statusAt(64_000)], [["b", ""], ["b", "b"]]);
});

Deno.test("a starting node adopts the others' verdict on the members that it cannot reach", async () => {
  const { reachable, state, statusAt } = createHealth();
  reachable.delete("b");
  state.deadElsewhere = ["b", "c"];
  assertEquals(await statusAt(4000), ["b", "b"]);
});

Deno.test("a member is dead once it has been unreachable without a break for long enough", async () => {
  const { health, reachable, hosting, statusAt } = createHealth();
  reachable.delete("b");
  assertEquals([await statusAt(4900), await statusAt(5000)], [["b", ""], ["b", "b"]]);
  reachable.add("b");
  assertEquals(await statusAt(5100), ["", ""]);
  reachable.delete("b");
  assertEquals(await statusAt(10_000), ["b", ""]);
  const { full, slow, memoryFull } = health.status();
  assertEquals([full, slow, memoryFull], [new Set("a"), new Set("b"), new Set("c")]);
  hosting.isLoaded = false;
  assertEquals(health.status(), ALL_HEALTHY);
});

Deno.test("damage is forgotten when the map no longer has the replica", () => {
  const { health } = createHealth();
  for (const replicaId of [1, 4, 5]) health.reportDamaged(0, replicaId);
  health.reportDamaged(9, 1);
  health.forgetReplaced();
  assertEquals(health.status().damaged, new Map([[0, new Set([1, 4])]]));
});

function createTracker() {
  const clock = new VirtualClock();
  const memory = { isFull: false, memoryFill: 0 };
  const sent: string[] = [];
  const down = new Set();
  const tracker = new PeerShortages({
    clock,
    memory,
    nodeId: "a",
    hosting: { stores: () => [[1], [2]] },
    leaders: { leaderOf: (partition: number) => partition === 1 ? "c" : undefined },
    topology: {
      map: {
        members: replicas,
        partitions: [{ replicas: replicas.slice(0, 2) }, { replicas }],
      },
    },
    transport: {
      request: (to: string, body: Uint8Array) => sent.push(`${to}${body[1]}`),
      isUp: (nodeId) => !down.has(nodeId),
    },
  } as never);
  const sentAt = (nowMs: number) => {
    clock.nowMs = nowMs;
    tracker.announcer.tick();
    return sent.splice(0).join();
  };
  return { tracker, clock, memory, down, sentAt };
}

Deno.test("the pressure of a member that has gone is forgotten", () => {
  const { tracker, clock } = createTracker();
  tracker.onNotification("gone", 1);
  assertEquals(tracker.isSomeoneShort, true);
  clock.nowMs += 60_000;
  assertEquals(tracker.isSomeoneShort, false);
});

Deno.test("a follower that delays writes has histories trimmed only if its stores are the cause", () => {
  const verdicts = [false, true].map((isShort) => {
    const [follower, leader] = [createTracker(), createTracker().tracker];
    Object.assign(follower.memory, { delaysWrites: true, isShort });
    leader.onNotification("b", parseInt(follower.sentAt(0).slice(1)));
    return [leader.hasWaitingFollower(1), leader.hasFollowerAwaitingTrim(1)];
  });
  assertEquals(verdicts, [[true, false], [true, true]]);
});

Deno.test("writes do not wait for a follower that has died while it was freeing memory", () => {
  const [follower, { tracker, down }] = [createTracker(), createTracker()];
  Object.assign(follower.memory, { delaysWrites: true });
  tracker.onNotification("b", parseInt(follower.sentAt(0).slice(1)));
  assertEquals(tracker.hasWaitingFollower(1), true);
  down.add("b");
  assertEquals(tracker.hasWaitingFollower(1), false);
});

Deno.test("a member is full from its own notification until that is withdrawn or expires", () => {
  const { tracker, clock } = createTracker();
  const { health } = createHealth(tracker);
  const isFull = () => health.status().full.has("b");
  const shortOfDisk = 16;
  tracker.onNotification("b", MemoryPressure.Short);
  assertEquals(isFull(), false);
  tracker.onNotification("b", shortOfDisk, 1000);
  assertEquals(isFull(), true);
  tracker.onNotification("b", MemoryPressure.None);
  assertEquals(isFull(), false);
  // A member that restarts with room withdraws nothing.
  tracker.onNotification("b", shortOfDisk, 1000);
  clock.nowMs += 10_000;
  assertEquals(isFull(), false);
});
