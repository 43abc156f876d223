// Tests that no plan or operator's move gives one of three or more hosts a majority of a group.

import { assert, assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { Level } from "../../src/base/levels.ts";
import {
  ALL_HEALTHY,
  drainBlocker,
  initialMap,
  moveBlocker,
  planMoves,
} from "../../src/partition/mod.ts";
import { scale } from "../support/scale.ts";
import { CLUSTER_ID, genesisMember, nodeId, testSeed } from "./support.ts";

function createMap(hosts, replication = 3, level = Level.OneCluster) {
  const members = [...hosts].map((host, i) => genesisMember(i + 1, { host }));
  return initialMap({ level, clusterId: CLUSTER_ID, replication, partitionCount: 6, members });
}

const findHost = (map, id) => map.members.find(({ nodeId }) => nodeId === id).host;

function hasHostMajority(map, nodeIds) {
  const sizes = Map.groupBy(nodeIds, (id) => findHost(map, id)).values();
  return sizes.some(({ length }) => 2 * length > nodeIds.length);
}

/** Returns the nodes that vote in each group once the planned moves have finished. */
function planVoters(map, status = ALL_HEALTHY) {
  const { steps } = planMoves(map, status);
  return map.partitions.map(({ partition, replicas }) => {
    const { add = [], remove = [] } =
      steps.find(({ command }) => command.partition === partition)?.command ?? {};
    const kept = replicas.filter(({ replicaId }) => !remove.includes(replicaId));
    return [...kept.map(({ nodeId }) => nodeId), ...add];
  });
}

function withDead(numbers) {
  const dead = new Set(numbers.map(nodeId));
  return { ...ALL_HEALTHY, down: dead, dead };
}

Deno.test("no host gets a majority at the start, in a repair or with another replication factor", async () => {
  const hosts = fc.array(fc.constantFrom(..."aaabcd"), { maxLength: 7 })
    .map((more) => [..."abc", ...more]);
  const factor = fc.integer({ min: 2, max: 7 });
  const dead = fc.uniqueArray(fc.integer({ min: 1, max: 10 }), { maxLength: 3 });
  const property = fc.property(hosts, factor, factor, dead, (hosts, first, replication, dead) => {
    const map = createMap(hosts, first);
    assertEquals(planMoves(map, ALL_HEALTHY), { steps: [], blocked: [] });
    for (const voters of [planVoters(map), planVoters({ ...map, replication }, withDead(dead))]) {
      for (const nodeIds of voters) assert(!hasHostMajority(map, nodeIds));
    }
  });
  await fc.assert(property, { seed: testSeed(), numRuns: scale(30, 300) });
});

Deno.test("a lower replication factor gives no host a majority while the third host is dead", () => {
  const map = createMap("abcca", 4);
  const voters = planVoters({ ...map, replication: 3 }, withDead([2]));
  assertEquals(voters.filter((nodeIds) => hasHostMajority(map, nodeIds)), []);
});

Deno.test("an older cluster's majorities are dissolved when its level rises", () => {
  const old = createMap("aaaabc", 5, Level.Reservations);
  assertEquals(planVoters(old).filter((nodeIds) => hasHostMajority(old, nodeIds)).length, 7);
  const raised = { ...old, level: Level.OneCluster };
  assertEquals(planVoters(raised).filter((nodeIds) => hasHostMajority(old, nodeIds)), []);
});

Deno.test("with two hosts, a dead node's replicas are repaired wherever there is room", () => {
  const map = createMap("aaab");
  assert(planVoters(map, withDead([4])).every((nodeIds) => !nodeIds.includes(nodeId(4))));
});

Deno.test("a lost host prevents the removal of no member", () => {
  const map = createMap("aaaabbbbcc");
  for (const n of [1, 9]) assertEquals(drainBlocker(map, nodeId(n), withDead([9, 10])), undefined);
});

Deno.test("an operator's move is rejected if it gives a host a majority", () => {
  const map = createMap("aabbcc");
  const { replicas } = map.partitions[1];
  const blockers = map.members.filter((member) =>
    !replicas.some((ref) => ref.nodeId === member.nodeId)
  )
    .map(({ nodeId, host }) => {
      const expected = replicas.map(({ replicaId }) => replicaId);
      const move = { kind: "beginMove", partition: 1, add: [nodeId], replace: [], expected };
      return [host, moveBlocker(map, { ...move, remove: [expected[0]] }, ALL_HEALTHY)];
    });
  for (const [host, blocker] of blockers) {
    if (host === findHost(map, replicas[0].nodeId)) assertEquals(blocker, undefined);
    else assertMatch(blocker, /would get a majority/);
  }
});

Deno.test("only a lack of memory lets an optional step take a zone's last voter", () => {
  const members = [..."aabbc"].map((zone, i) => genesisMember(i + 1, { zone }));
  const settings = { level: Level.Progress, clusterId: CLUSTER_ID, partitionCount: 6, members };
  for (const first of [3, 5]) {
    const map = { ...initialMap({ ...settings, replication: first }), replication: 3 };
    const countKept = (verdict, n) =>
      planVoters(map, { ...ALL_HEALTHY, [verdict]: new Set([nodeId(n)]) }).slice(1)
        .filter((voters) => voters.includes(nodeId(n))).length;
    for (const verdict of ["full", "unreliable"]) {
      assertEquals(countKept(verdict, 5), 6, `${verdict}, from ${first} replicas`);
      assert(countKept(verdict, 1) < 3, "a replica may still move within its zone");
    }
    assert(countKept("memoryFull", 5) < 6);
  }
});
