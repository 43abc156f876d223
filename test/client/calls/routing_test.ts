// Checks the routing table: which maps it adopts, and what it keeps of the previous map.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { NodePool } from "../../../src/client/calls/node_pool.ts";
import { Routing, UNKNOWN_PARTITION } from "../../../src/client/calls/routing.ts";
import { clusterMap, routed } from "../stubs.ts";

const names = (nodes) => nodes.map(({ url }) => new URL(url).host).join();
const members = (...hosts) => hosts.map((name) => ({ nodeId: name, name, url: `http://${name}` }));

Deno.test("a routing table reports the epoch of the newest map", () => {
  const routing = new Routing(new NodePool(["a"]));
  const state = () => [routing.hasMap, routing.epoch];
  assertEquals(routing.adopt(clusterMap({ members: [] })), false);
  assertEquals(routing.adopt(clusterMap({ routing: [] })), false);
  assertEquals(state(), [false, -1]);
  assertEquals(routing.partitionOf("k"), UNKNOWN_PARTITION);
  assert(routing.adopt(clusterMap({ epoch: 0 })));
  assertEquals(state(), [true, 0]);
  assert(routing.adopt(clusterMap({ epoch: 5 })));
  for (const epoch of [4, 5]) assertEquals(routing.adopt(clusterMap({ epoch })), false);
  assertEquals(state(), [true, 5]);
  assertEquals([routing.partitionOf("k"), routing.partitions], [1, [1]]);
  assertThrows(() => routing.adopt(clusterMap({ clusterId: "two", epoch: 9 })), TypeError, "two");
});

Deno.test("a map without a leader keeps the known leader, and an old map only fills a gap", () => {
  const { pool, routing } = routed();
  const leaderless = [{ ...clusterMap().routing[0], leader: undefined, replicas: ["b", "lost"] }];
  routing.setLeader(1, pool.at("http://c"));
  routing.adopt(clusterMap({ epoch: 2, routing: leaderless }));
  routing.adopt(clusterMap());
  assertEquals([routing.leaderOf(1)?.url, names(routing.replicasOf(1))], ["http://c", "b"]);
  routing.setLeader(1, undefined);
  routing.adopt(clusterMap());
  assertEquals(routing.leaderOf(1)?.url, "http://a");
  routing.setLeader(9, pool.at("http://c"));
  assertEquals([routing.leaderOf(9), routing.replicasOf(9)], [undefined, []]);
});

Deno.test("a map of the same epoch moves a leader only if it names a new one", () => {
  const { pool, routing } = routed();
  const adopt = (leader, rest = {}) => {
    routing.adopt(clusterMap({ routing: [{ ...clusterMap().routing[0], leader }], ...rest }));
    return new URL(routing.leaderOf(1).url).host;
  };
  routing.setLeader(1, pool.at("http://c"));
  assertEquals([adopt("a"), adopt("b", { cutOff: true }), adopt("b")], ["c", "c", "b"]);
});

Deno.test("a read replica is listed as a member, but is no candidate for other calls", () => {
  const map = clusterMap();
  const { pool, routing } = routed({
    ...map,
    members: [...map.members, { nodeId: "r", name: "r", http: "r", role: "read-replica" }],
    routing: [{ ...map.routing[0], readers: ["r", "lost"] }],
  });
  assertEquals(routing.members, members("a", "b", "c", "r"));
  assertEquals([names(pool.candidates(0)), names(pool.listUnmeasuredReaders(0))], ["a,b,c", "r"]);
});

Deno.test("a dead member without replicas is no candidate for any call", () => {
  const map = clusterMap();
  const dead = (name, replicas) => ({ nodeId: name, name, http: name, dead: true, replicas });
  const { pool } = routed({ ...map, members: [...map.members, dead("x", 0), dead("y", 1)] });
  assertEquals(names(pool.candidates(0)), "a,b,c,y");
});

Deno.test("slot ranges are half-open, and a newer map replaces all partitions", () => {
  const { routing } = routed();
  // Redis hashes "a" to slot 15495.
  for (const [end, partition] of [[15495, 3], [15496, 2]]) {
    const routes = [
      { partition: 2, slots: [[0, 9], [9, end]], replicas: ["b"], leader: "b" },
      { partition: 3, slots: [[end, 16384]], replicas: ["c"], leader: "lost" },
    ];
    routing.adopt(clusterMap({ epoch: end, routing: routes }));
    assertEquals([routing.partitionOf("a"), routing.partitions], [partition, [2, 3]]);
  }
  const leaders = [1, 2, 3].map((partition) => routing.leaderOf(partition)?.url);
  assertEquals(leaders, [undefined, "http://b", undefined]);
});
