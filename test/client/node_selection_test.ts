// Checks how the SDK chooses nodes: addresses, health, proxies, read replicas and the routing table.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { baseUrl, NodePool, PooledNode } from "../../src/client/calls/node_pool.ts";
import { Routing, UNKNOWN_PARTITION } from "../../src/client/calls/routing.ts";
import { clusterMap, routed } from "./stubs.ts";

const NONE = new Set<PooledNode>();
const names = (nodes: readonly PooledNode[]) => nodes.map(({ url }) => new URL(url).host).join();
const members = (...hosts: string[]) =>
  hosts.map((name) => ({ nodeId: name, name, url: `http://${name}` }));
const nodesAt = (pool: NodePool, ...hosts: string[]) =>
  hosts.map((host) => pool.at(`http://${host}`));

Deno.test("an address may have a path prefix, but no user, query or fragment", () => {
  assertEquals(baseUrl("a:1"), "http://a:1");
  assertEquals(baseUrl("https://a/kv//"), "https://a/kv");
  for (const address of ["http://me@a", "http://a?x=1", "http://a#x"]) {
    assertThrows(() => baseUrl(address), TypeError, "and nothing else");
  }
  assertThrows(() => baseUrl("a b:c"), TypeError, "neither a URL nor HOST:PORT");
  assertThrows(() => new NodePool([]), TypeError, "no address");
  assertThrows(() => new NodePool(["a", "https://b"]), TypeError, "mix http and https");
  assertEquals(new NodePool(["https://a"]).resolveUrl("http://b:1/"), "https://b:1");
});

Deno.test("a node's backoff doubles up to two seconds, and a response resets it", () => {
  const node = new PooledNode("http://a");
  const failWithin = (ceilingMs: number) => {
    node.failed(0);
    assert(node.downUntilMs >= ceilingMs / 2 && node.downUntilMs <= ceilingMs, `${ceilingMs}`);
  };
  for (const ceilingMs of [100, 200, 400, 800, 1600, 2000, 2000]) failWithin(ceilingMs);
  node.onResponse(1, 7);
  assert(node.isUp(0));
  assertEquals([node.hasRespondedSince(6), node.hasRespondedSince(7)], [true, false]);
  failWithin(100);
  node.failed(10, 5000);
  assertEquals([node.isUp(5009), node.isUp(5010)], [false, true]);
});

Deno.test("latency falls quickly, rises slowly and ignores long polls", () => {
  const node = new PooledNode("http://a");
  for (const [sampleMs, averageMs] of [[100, 100], [200, 110], [10, 60]]) {
    node.onResponse(sampleMs, 0);
    assertEquals(node.latencyMs, averageMs);
  }
  node.onResponse(9000, 0, true);
  assertEquals(node.latencyMs, 60);
});

Deno.test("a server error other than 504 does not make a node healthy", () => {
  const healing = [200, 499, 500, 503, 504, 505].filter((status) => {
    const node = new PooledNode("http://a");
    node.failed(0);
    node.recordResponse(status, 0, false);
    return node.isUp(0);
  });
  assertEquals(healing, [200, 499, 504]);
});

Deno.test("a pool forgets a former member, but keeps its seeds and read replicas", () => {
  const pool = new NodePool(["seed"]);
  const before = nodesAt(pool, "seed", "a", "gone", "r");
  pool.setMembers(members("a"), "one", [before[3]]);
  assertEquals(names(before.filter((node) => pool.at(node.url) === node)), "seed,a,r");
  assertEquals(names(before.filter(({ url }) => pool.isMember(url))), "a,r");
});

Deno.test("behind a proxy, a member is used only after it has reported the same cluster", () => {
  const pool = new NodePool(["proxy"]);
  const [proxy, a, b] = nodesAt(pool, "proxy", "a", "b");
  pool.noteCluster(proxy, "one");
  pool.setMembers(members("a", "b"), "one");
  assertEquals(names(pool.unproven()), "a,b");
  assertEquals(pool.nearest([a], 0, NONE).url, proxy.url);
  pool.noteCluster(proxy, undefined);
  pool.noteCluster(a, "other");
  pool.noteCluster(b, "one");
  assertEquals(names(pool.unproven()), "a");
  assertEquals([pool.isUsable(a, 0), pool.isUsable(b, 0)], [false, true]);
  assertEquals(pool.nearest([a], 0, NONE).url, b.url);
  assertEquals(pool.nearest([a], 0, new Set([b])).url, proxy.url);
  b.failed(0, 9000);
  proxy.failed(0, 8000);
  assertEquals(pool.nearest([a], 0, NONE).url, proxy.url);
  pool.noteCluster(b, undefined);
  assertEquals(names(pool.unproven()), "a,b");
});

Deno.test("a seed counts as a proxy once it reports the cluster, unless it is a member", () => {
  const pool = new NodePool(["a", "proxy"]);
  const [a, proxy] = nodesAt(pool, "a", "proxy");
  pool.setMembers(members("a", "b"), "one");
  pool.noteCluster(a, "one");
  pool.noteCluster(proxy, "other");
  assertEquals(names(pool.unproven()), "");
  pool.noteCluster(proxy, "one");
  assertEquals(names(pool.unproven()), "b");
});

Deno.test("a call prefers replicas, then other members, then nodes that it has tried", () => {
  const { pool } = routed();
  const [a, b, c] = nodesAt(pool, "a", "b", "c");
  [a.latencyMs, b.latencyMs, c.latencyMs] = [3, 1, 2];
  assertEquals(names(pool.candidates(0)), "b,c,a");
  const choose = (...tried: PooledNode[]) => names([pool.nearest([a], 0, new Set(tried))]);
  assertEquals([choose(), choose(a), choose(a, b), choose(a, b, c)], ["a", "b", "c", "b"]);
  b.failed(0, 9000);
  assertEquals([choose(a, c), names(pool.candidates(0))], ["c", "c,a,b"]);
  c.failed(0, 7000);
  a.failed(0, 8000);
  assertEquals(choose(), "c");
  assertEquals(new NodePool(["seed"]).nearest([], 0, NONE).url, "http://seed");
});

Deno.test("only an exploring read ever goes to a replica that is not the nearest", () => {
  const { pool } = routed();
  const [a, b, c] = nodesAt(pool, "a", "b", "c");
  [a.latencyMs, b.latencyMs, c.latencyMs] = [1, 2, 3];
  const countOthers = (explore: boolean) =>
    Array.from({ length: 4000 }, () => pool.nearest([], 0, NONE, explore))
      .filter((node) => node !== a).length;
  assertEquals(countOthers(false), 0);
  // The expected count is 42, and the chance of missing these bounds is below 1e-17.
  const count = countOthers(true);
  assert(count > 0 && count < 400, `${count}`);
});

Deno.test("a request that cannot be retried prefers a node that has responded", () => {
  const { pool } = routed();
  const [a, b] = nodesAt(pool, "a", "b");
  b.latencyMs = 5;
  assertEquals(pool.mostReliable(0, NONE).url, b.url);
  assertEquals(pool.mostReliable(0, new Set([b])).url, a.url);
  b.failed(0);
  assertEquals(pool.mostReliable(0, NONE).url, a.url);
});

Deno.test("a read replica is chosen only if it is verified, measured, up and nearest", () => {
  const pool = new NodePool(["a"]);
  const [a, reader] = nodesAt(pool, "a", "r");
  pool.setMembers(members("a"), "one", [reader]);
  const isChosen = (tried = NONE) => pool.findNearReader(0, tried) === reader;
  reader.onResponse(5, 10);
  assertEquals([isChosen(), names(pool.listUnmeasuredReaders(0))], [false, "r"]);
  pool.noteCluster(reader, "one");
  assertEquals([isChosen(), names(pool.listUnmeasuredReaders(0))], [true, ""]);
  assertEquals(names(pool.listUnmeasuredReaders(10)), "r");
  assertEquals(isChosen(new Set([reader])), false);
  a.latencyMs = 6;
  assert(isChosen());
  a.latencyMs = 4;
  assertEquals(pool.findNearReader(0, NONE), undefined);
  reader.latencyMs = 0;
  assertEquals(isChosen(), false);
  reader.latencyMs = 1;
  reader.failed(0);
  assertEquals(isChosen(), false);
});

Deno.test("a routing table reports the epoch and level of the newest map", () => {
  const routing = new Routing(new NodePool(["a"]));
  const state = () => [routing.hasMap, routing.epoch, routing.level, routing.takesCalls];
  assertEquals(routing.adopt(clusterMap({ members: [] })), false);
  assertEquals(routing.adopt(clusterMap({ routing: [] })), false);
  assertEquals(state(), [false, -1, Level.First, false]);
  assertEquals(routing.partitionOf("k"), UNKNOWN_PARTITION);
  assert(routing.adopt(clusterMap({ epoch: 0 })));
  assertEquals(state(), [true, 0, Level.First, false]);
  assert(routing.adopt(clusterMap({ epoch: 5, featureLevel: { level: Level.Calls } })));
  for (const epoch of [4, 5]) assertEquals(routing.adopt(clusterMap({ epoch })), false);
  assertEquals(state(), [true, 5, Level.Calls, true]);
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
