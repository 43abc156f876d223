// Tests leader balancing, including weights, draining nodes and preferred zones.

import { assert, assertEquals, assertLessOrEqual } from "@std/assert";
import * as fc from "fast-check";
import {
  ALL_HEALTHY,
  type ClusterMap,
  type ClusterStatus,
  MapIndex,
  planLeaders,
} from "../../src/partition/mod.ts";
import { scale } from "../support/scale.ts";
import { createCluster, genesisMember, mustApply, nodeId, testSeed } from "./support.ts";
import { drawFrom } from "./simulated_cluster.ts";

/** Returns the leaders after applying the planned transfers. */
function applyTransfers(
  map: ClusterMap,
  leaders: ReadonlyMap<number, string>,
  status: ClusterStatus = ALL_HEALTHY,
): Map<number, string> {
  const index = new MapIndex(map);
  const after = new Map(leaders);
  for (const { partition, from, to } of planLeaders(map, leaders, status)) {
    assertEquals(leaders.get(partition), from);
    const target = index.nodeOf(partition, to)!;
    assert(target !== from);
    after.set(partition, target);
  }
  return after;
}

function counts(map: ClusterMap, leaders: ReadonlyMap<number, string>): number[] {
  const led = [...leaders.values()];
  return map.members.map((member) => led.filter((id) => id === member.nodeId).length);
}

function firstReplicas(map: ClusterMap): Map<number, string> {
  return new Map(
    map.partitions.slice(1).map((entry) => [entry.partition, entry.replicas[0].nodeId]),
  );
}

Deno.test("planLeaders() balances any assignment to within one and then plans no more transfers", async () => {
  const seed = testSeed();
  const property = fc.property(
    fc.integer({ min: 1, max: 12 }),
    fc.integer({ min: 1, max: 60 }),
    fc.integer({ min: 1, max: 5 }),
    fc.integer(),
    (nodes, partitions, replication, drawSeed) => {
      const draw = drawFrom(drawSeed);
      const map = createCluster(nodes, partitions, replication);
      const leaders = new Map(
        map.partitions.slice(1).map((entry) => [
          entry.partition,
          entry.replicas[draw(entry.replicas.length)].nodeId,
        ]),
      );
      const after = applyTransfers(map, leaders);
      const led = counts(map, after);
      assertLessOrEqual(Math.max(...led) - Math.min(...led), 1);
      assertEquals(planLeaders(map, after, ALL_HEALTHY), []);
    },
  );
  await fc.assert(property, { seed, numRuns: scale(20, 200) });
});

Deno.test("planLeaders() plans no transfers when leader counts differ by at most one", () => {
  const map = createCluster(3, 4);
  const leaders = new Map([[1, nodeId(1)], [2, nodeId(1)], [3, nodeId(2)], [4, nodeId(3)]]);
  assertEquals(planLeaders(map, leaders, ALL_HEALTHY), []);
});

Deno.test("planLeaders() assigns leaders in proportion to weight", () => {
  const map = createCluster(3, 80, 3, (n) => genesisMember(n, {}, n === 1 ? 2 : 1));
  assertEquals(counts(map, applyTransfers(map, firstReplicas(map))), [40, 20, 20]);
});

Deno.test("planLeaders() moves leaders off a draining node and never to a node that is down", () => {
  let map = createCluster(4, 24);
  map = mustApply(map, { kind: "leaveMember", nodeId: nodeId(1) });
  const leaders = firstReplicas(map);
  const down = new Set([nodeId(2)]);
  const before = counts(map, leaders);
  const after = counts(map, applyTransfers(map, leaders, { ...ALL_HEALTHY, down }));
  assertEquals(after[0], 0);
  assertLessOrEqual(after[1], before[1]);
});

Deno.test("planLeaders() moves leaders off a node with a full disk unless all disks are full", () => {
  const map = createCluster(3, 12);
  const leaders = firstReplicas(map);
  const one = { ...ALL_HEALTHY, full: new Set([nodeId(2)]) };
  assertEquals(counts(map, applyTransfers(map, leaders, one)), [6, 0, 6]);
  const all = { ...ALL_HEALTHY, full: new Set([1, 2, 3].map(nodeId)) };
  assertEquals(planLeaders(map, leaders, all), []);
});

Deno.test("planLeaders() skips moving partitions, unknown leaders and damaged replicas", () => {
  let map = createCluster(3, 6);
  const all = new Map(map.partitions.slice(1).map((entry) => [entry.partition, nodeId(1)]));
  map = mustApply(map, {
    kind: "beginMove",
    partition: 1,
    add: [],
    remove: [1],
    replace: [],
    expected: [1, 2, 3],
  });
  all.delete(2);
  const damaged = new Map(
    map.partitions.slice(1).map((entry) => [
      entry.partition,
      new Set(entry.replicas.filter((ref) => ref.nodeId === nodeId(3)).map((ref) => ref.replicaId)),
    ]),
  );
  const transfers = planLeaders(map, all, { ...ALL_HEALTHY, damaged });
  assert(transfers.length > 0);
  const index = new MapIndex(map);
  for (const { partition, to } of transfers) {
    assert(partition > 2);
    assertEquals(index.nodeOf(partition, to), nodeId(2));
  }
});

Deno.test("planLeaders() places leaders in their preferred zone if it has a voter", async () => {
  const seed = testSeed();
  const property = fc.property(
    fc.integer({ min: 3, max: 9 }),
    fc.integer({ min: 1, max: 30 }),
    fc.array(fc.integer({ min: 1, max: 30 }), { maxLength: 20 }),
    (nodes, partitions, wished) => {
      const plain = createCluster(nodes, partitions, 3);
      const members = plain.members.map((member, i) => ({
        ...member,
        zone: i % 3 === 0 ? "a" : "b",
      }));
      let map: ClusterMap = { ...plain, members };
      for (const partition of wished) {
        if (partition > partitions) continue;
        map = mustApply(map, { kind: "preferZone", partition, zone: "a" });
      }
      const after = applyTransfers(map, firstReplicas(map));
      const zoneOf = (id: string) => map.members.find((member) => member.nodeId === id)!.zone;
      for (const entry of map.partitions.slice(1)) {
        if (entry.preferredZone === undefined) continue;
        const possible = entry.replicas.some((ref) => zoneOf(ref.nodeId) === "a");
        assertEquals(zoneOf(after.get(entry.partition)!) === "a" || !possible, true);
      }
      assertEquals(planLeaders(map, after, ALL_HEALTHY), []);
    },
  );
  await fc.assert(property, { seed, numRuns: 200 });
});

Deno.test("gathering gives each replica set one leader, in its preferred zone if it has one", () => {
  for (const memberCount of [3, 4, 6]) {
    let map = createCluster(memberCount, 12, 3, (n) => genesisMember(n, { zone: "abc"[n % 3] }));
    map = mustApply(map, { kind: "setLeaderPlacement", placement: "gathered" });
    map = mustApply(map, { kind: "preferZone", partition: 5, zone: "b" });
    const leaders = applyTransfers(map, firstReplicas(map));
    const index = new MapIndex(map);
    for (const [partition, leader] of leaders) {
      assertEquals(leader, leaders.get(index.replicaSets[partition]));
    }
    assertEquals(index.member(leaders.get(5)).zone, "b");
    assertEquals(planLeaders(map, leaders, ALL_HEALTHY), []);
    const slow = new Set([leaders.get(1)]);
    const after = applyTransfers(map, leaders, { ...ALL_HEALTHY, slow });
    assert(!after.values().some((leader) => slow.has(leader)));
  }
});

/** Returns gathered leaders on three nodes, and a status with the round trips 0-1, 0-2 and 1-2. */
function createRegions(partitions, [ms01, ms02, ms12], weights = [1, 1, 1]) {
  const created = createCluster(3, partitions, 3, (n) => (
    genesisMember(n, { zone: `z${n - 1}` }, weights[n - 1])
  ));
  const map = mustApply(created, { kind: "setLeaderPlacement", placement: "gathered" });
  const ids = [1, 2, 3].map(nodeId);
  const roundTripsMs = new Map([
    [ids[0], { [ids[1]]: ms01, [ids[2]]: ms02 }],
    [ids[1], { [ids[2]]: ms12 }],
  ]);
  /** Returns the indexes of the leading nodes after a pass. The next pass must not change them. */
  const place = (leader, more = {}, changed = map) => {
    const status = { ...ALL_HEALTHY, roundTripsMs, ...more };
    const before = new Map(
      map.partitions.slice(1).map(({ partition }) => [partition, ids[leader]]),
    );
    const after = applyTransfers(changed, before, status);
    assertEquals(planLeaders(changed, after, status), []);
    return [...new Set(after.values())].map((id) => ids.indexOf(id));
  };
  return { map, ids, place };
}

for (const partitions of [1, 8]) {
  Deno.test(`the leaders of ${partitions} partitions leave a node that is far from a majority`, () => {
    const { ids, map, place } = createRegions(partitions, [70, 80, 12]);
    assertEquals([0, 1, 2].map((leader) => place(leader)), [[1], [1], [2]]);
    assertEquals(place(0, { backedOff: new Set([ids[1]]) }), [2]);
    assertEquals(place(0, { backedOff: new Set(ids) }), [0]);
    assertEquals(place(1, { slow: new Set([ids[1]]) }), [2]);
    assertEquals(place(1, { slow: new Set(ids.slice(1)), backedOff: new Set(ids) }), [0]);
    const preferring = mustApply(map, { kind: "preferZone", partition: 1, zone: "z0" });
    assertEquals(place(1, {}, preferring), [0]);
  });

  Deno.test(`the leaders of ${partitions} partitions stay among near or unknown distances`, () => {
    for (const roundTripsMs of [[9, 9, 0], [70, 80, 60], [70, 80, undefined]]) {
      const { place } = createRegions(partitions, roundTripsMs);
      assertEquals([0, 1, 2].map((leader) => place(leader)), [[0], [1], [2]]);
    }
  });

  Deno.test(`the leaders of ${partitions} partitions go to the nearest of the heaviest nodes`, () => {
    const { ids, place } = createRegions(partitions, [70, 80, 12], [10, 1, 10]);
    assertEquals([0, 1, 2].map((leader) => place(leader)), [[2], [2], [2]]);
    assertEquals(place(1, { backedOff: new Set([ids[2]]) }), [0]);
    assertEquals(place(1, { backedOff: new Set(ids) }), [1]);
  });
}

Deno.test("gathered leaders come to rest, whatever the weights and the distances", async () => {
  const sizes = fc.integer({ min: 3, max: 7 });
  const numbers = fc.array(fc.nat(200), { minLength: 7, maxLength: 7 });
  await fc.assert(
    fc.property(sizes, fc.integer({ min: 1, max: 16 }), numbers, (size, partitions, places) => {
      const created = createCluster(size, partitions, 3, (n) => (
        genesisMember(n, {}, 1 + places[n - 1] % 3)
      ));
      const map = mustApply(created, { kind: "setLeaderPlacement", placement: "gathered" });
      const listTrips = (i) =>
        map.members.map(({ nodeId }, j) => [nodeId, Math.abs(places[i] - places[j])]);
      const roundTripsMs = new Map(
        map.members.map(({ nodeId }, i) => [nodeId, Object.fromEntries(listTrips(i))]),
      );
      const status = { ...ALL_HEALTHY, roundTripsMs };
      let leaders = firstReplicas(map);
      for (let pass = 0; pass < 5; pass++) leaders = applyTransfers(map, leaders, status);
      assertEquals(planLeaders(map, leaders, status), []);
    }),
    { seed: testSeed(), numRuns: scale(20, 200) },
  );
});
