// Tests whom placement counts: dead members enlarge no group, and lose their voters where that helps.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Level } from "../../src/base/levels.ts";
import {
  ALL_HEALTHY,
  buildConfigurationReport,
  countVotersToCome,
  initialMap,
  intendedVoters,
  planMoves,
} from "../../src/partition/mod.ts";
import { scale } from "../support/scale.ts";
import {
  CLUSTER_ID,
  genesisMember,
  memberDetails,
  mustApply,
  nodeId,
  testSeed,
} from "./support.ts";

/** Creates a cluster of nodes 1 to `count`, of which node n is on the host `hosts[n - 1]`. */
function createMap(count, replication, hosts = "") {
  const members = Array.from({ length: count }, (_, i) => genesisMember(i + 1, { host: hosts[i] }));
  const level = Level.OneCluster;
  return initialMap({ level, clusterId: CLUSTER_ID, replication, partitionCount: 2, members });
}

const join = (map, n, host?) =>
  mustApply(map, { kind: "addMember", nodeId: nodeId(n), details: memberDetails(n, { host }) });

const createStatus = (dead, down = []) => ({
  ...ALL_HEALTHY,
  dead: new Set(dead.map(nodeId)),
  down: new Set([...dead, ...down].map(nodeId)),
});

/** Carries out the planned moves until there are none. */
function settle(map, status) {
  for (let round = 0; round < 10; round++) {
    const { steps } = planMoves(map, status);
    if (steps.length === 0) return map;
    for (const { command } of steps) {
      map = mustApply(map, command);
      const entry = map.partitions[command.partition];
      const voters = intendedVoters(entry).map(({ replicaId }) => replicaId);
      const empty = { votersOutgoing: [], learners: [], learnersNext: [] };
      const conf = { ...empty, voters, confIndex: entry.confIndex + 1, confEpoch: map.epoch };
      map = mustApply(map, buildConfigurationReport(entry, conf));
    }
  }
  throw new Error("the moves never end");
}

const listNumbers = ({ replicas }) => replicas.map(({ nodeId }) => parseInt(nodeId, 16)).sort();

/** Returns the voters of the meta group and of the first data partition, such as "123 124". */
const describe = ({ partitions }) =>
  partitions.slice(0, 2).map((entry) => listNumbers(entry).join("")).join(" ");

Deno.test("a successor takes its predecessor's seats, however many members have died before", () => {
  for (const replication of [3, 5]) {
    let map = createMap(3, replication);
    const dead = [];
    for (let n = 1; n <= 6; n++) {
      map = settle(join(map, n + 3), createStatus(dead, [n]));
      dead.push(n);
      map = settle(map, createStatus(dead));
    }
    assertEquals(describe(map), "789 789");
  }
});

Deno.test("dead voters are dropped only if that lowers the quorum and leaves three", () => {
  const rows = [[3, [1], "123"], [4, [1], "234"], [5, [1], "12345"], [5, [1, 2], "345"]];
  for (const [count, dead, voters] of [...rows, [7, [1, 2, 3], "4567"]]) {
    const map = settle(createMap(count, count), createStatus(dead));
    assertEquals(listNumbers(map.partitions[1]).join(""), voters);
  }
});

Deno.test("a group that has dropped its dead voters grows again with each node that it can use", () => {
  const shrunk = settle(createMap(5, 5), createStatus([1, 2]));
  const joined = settle(join(shrunk, 6), createStatus([1, 2]));
  assertEquals(listNumbers(joined.partitions[1]), [3, 4, 5, 6]);
  assertEquals(describe(settle(joined, createStatus([1]))), "23456 23456");
});

Deno.test("a group keeps its living voters if dropping the dead one would crowd a host", () => {
  const map = createMap(5, 5, "aabbc");
  for (const replication of [5, 3]) {
    assertEquals(describe(settle({ ...map, replication }, createStatus([5]))), "12345 12345");
  }
});

Deno.test("a lost member gives up its voters beside a dead one, so that it can rejoin", () => {
  const replaced = settle(join(createMap(3, 3), 4), createStatus([1]));
  const leaving = mustApply(replaced, { kind: "leaveMember", nodeId: nodeId(2) });
  for (const status of [createStatus([1], [2]), createStatus([], [1, 2])]) {
    assertEquals(describe(settle(leaving, status)), "34 34");
  }
});

Deno.test("a lost member gives up its voters even if its host is the only third one", () => {
  for (const [hosts, replication] of [["caab", 5], ["caaab", 4]]) {
    const map = createMap(hosts.length, replication, hosts);
    const leaving = mustApply(map, { kind: "leaveMember", nodeId: nodeId(1) });
    for (const entry of settle(leaving, createStatus([1])).partitions) {
      assertEquals(listNumbers(entry).map((n) => hosts[n - 1]), ["a", "b"]);
    }
  }
});

Deno.test("any lost member can be removed from groups that have their majorities", async () => {
  const hosts = fc.array(fc.constantFrom(..."aaabcd"), { minLength: 3, maxLength: 7 });
  const factor = fc.integer({ min: 3, max: 7 });
  const property = fc.property(hosts, factor, fc.boolean(), (hosts, replication, isOtherDead) => {
    const dead = isOtherDead ? [2] : [];
    let map = settle(createMap(hosts.length, replication, hosts), createStatus(dead));
    const hasMajority = (entry) =>
      2 * listNumbers(entry).filter((n) => n > dead.length + 1).length > entry.replicas.length;
    fc.pre(map.partitions.every(hasMajority));
    map = mustApply(map, { kind: "leaveMember", nodeId: nodeId(1) });
    map = settle(map, createStatus([...dead, 1]));
    mustApply(map, { kind: "removeMember", nodeId: nodeId(1) });
  });
  await fc.assert(property, { seed: testSeed(), numRuns: scale(20, 200) });
});

Deno.test("a drain costs no replica because another member restarts or dies", () => {
  const drain = (map) => mustApply(map, { kind: "drainMember", nodeId: nodeId(2) });
  const spare = drain(join(createMap(3, 3), 4));
  assertEquals(describe(settle(spare, createStatus([], [4]))), "123 123");
  assertEquals(describe(settle(drain(createMap(3, 3)), createStatus([3]))), "123 123");
});

Deno.test("a new node awaits the voters that it will get, but none on account of dead members", () => {
  const replaced = settle(join(createMap(3, 3), 4), createStatus([1]));
  const count = (status) => countVotersToCome(join(replaced, 5), status, nodeId(5));
  assertEquals([count(createStatus([], [1])), count(createStatus([1, 2]))], [0, 3]);
});

Deno.test("a node to which a move has stalled gets only the replicas that no other can take", () => {
  const status = { ...createStatus([1]), stalled: new Set([nodeId(4)]) };
  const map = join(createMap(3, 3), 4);
  assertEquals(describe(settle(map, status)), "234 234");
  assertEquals(describe(settle(join(map, 5), status)), "235 235");
});

Deno.test("after any losses and joins, a leader that has declared nobody dead moves nothing", async () => {
  const host = fc.constantFrom(undefined, ..."abcd");
  const events = fc.array(fc.tuple(fc.boolean(), fc.nat(), host), { maxLength: 8 });
  const property = fc.property(fc.constantFrom(3, 5, 7), events, (replication, events) => {
    let map = createMap(3, replication, "abc");
    const [living, dead] = [[1, 2, 3], []];
    for (const [isLoss, pick, host] of events) {
      const isTolerated = map.partitions.every((entry) => {
        const voters = listNumbers(entry);
        return 2 * (voters.filter((n) => living.includes(n)).length - 1) > voters.length;
      });
      if (isLoss && isTolerated) dead.push(...living.splice(pick % living.length, 1));
      else {
        living.push(map.members.length + 1);
        map = join(map, living.at(-1), host);
      }
      map = settle(map, createStatus(dead));
      assertEquals(planMoves(map, createStatus([], dead)).steps, []);
      assert(map.partitions.every(({ replicas }) => replicas.length >= 3));
    }
  });
  await fc.assert(property, { seed: testSeed(), numRuns: scale(20, 200) });
});
