// Tests of where the leader cache routes a request, and of when it wakes waiting requests.

import { assertEquals } from "@std/assert";
import { LeaderCache } from "../../../src/node/routing/leader_cache.ts";
import { createVirtualTime } from "../job_harness.ts";

/** Creates the cache of node a, which has a replica of partition 1 but not of partition 2. */
function createCache(isSecure = false) {
  const { scheduler, clock } = createVirtualTime();
  const up = new Set(["a", "b", "c"]);
  const replica = { leader: 0, isLeader: false, serving: true };
  const replicas = ["b", "c", "d"].map((nodeId) => ({ nodeId }));
  const topology = {
    epoch: 1,
    map: { partitions: [0, 1, 2].map((partition) => ({ partition, replicas })) },
    nodeOf: (_: number, replicaId: number) => " abcd"[replicaId],
    member: (nodeId: string) => ({ http: `${nodeId}:1` }),
  };
  const cache = new LeaderCache({
    clock,
    isSecure,
    nodeId: "a",
    transport: { isUp: (nodeId: string) => up.has(nodeId) },
    hosting: { following: (partition: number) => partition === 1 ? { replica } : undefined },
    topology,
  } as never);
  const route = (partition: number) => {
    const found = cache.route(partition);
    return found.kind === "remote" ? found.http ?? `via ${found.nodeId}` : found.kind;
  };
  return { cache, scheduler, up, replica, topology, route };
}

Deno.test("a node with a replica routes by that replica's view, and ignores hints", () => {
  const { cache, replica, route } = createCache(true);
  cache.note(1, "c");
  const routes = [0, 1, 2, 4].map((leader) => {
    Object.assign(replica, { leader, isLeader: leader === 1 });
    return route(1);
  });
  assertEquals(routes, ["unknown", "local", "https://b:1", "unknown"]);
  Object.assign(replica, { leader: 1, isLeader: true, serving: false });
  assertEquals(route(1), "unknown");
});

Deno.test("a node without a replica follows a hint, or asks the reachable replicas in turn", () => {
  const { cache, up, route } = createCache();
  assertEquals([route(2), route(2), route(2)], ["via b", "via c", "via b"]);
  cache.note(0, "b");
  cache.note(2, "c");
  assertEquals([route(2), cache.known()], ["c:1", new Map([[2, "c"]])]);
  up.delete("c");
  assertEquals(route(2), "via b");
  cache.note(2, undefined);
  up.clear();
  assertEquals([route(2), cache.known()], ["unknown", new Map()]);
});

Deno.test("a hint lasts until a later map gives its node no replica", () => {
  const { cache, topology, route } = createCache();
  cache.note(2, "c");
  topology.epoch++;
  assertEquals(route(2), "c:1");
  topology.map.partitions[2].replicas = [{ nodeId: "b" }];
  topology.epoch++;
  assertEquals(route(2), "via b");
});
