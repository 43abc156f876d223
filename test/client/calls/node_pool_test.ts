// Checks how the SDK chooses nodes: addresses, health, proxies and read replicas.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { baseUrl, NodePool, PooledNode } from "../../../src/client/calls/node_pool.ts";
import { FakeRuntime } from "../fake_runtime.ts";
import { routed } from "../stubs.ts";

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

Deno.test("of equally good nodes, the first is chosen", () => {
  using _ = new FakeRuntime();
  const { pool } = routed();
  const [a, b, c] = nodesAt(pool, "a", "b", "c");
  assertEquals(names([pool.nearest([b, c], 0, NONE)]), "b");
  for (const node of [a, b, c]) node.failed(0);
  assertEquals(names([pool.nearest([b, c], 0, NONE)]), "a");
});

Deno.test("one in 64 exploring reads goes to a random replica", () => {
  using runtime = new FakeRuntime();
  const { pool } = routed();
  const [a, b, c] = nodesAt(pool, "a", "b", "c");
  [a.latencyMs, b.latencyMs, c.latencyMs] = [3, 1, 2];
  for (const [draws, expected] of [[[1 / 64, 0.9], "b"], [[0.015, 0.9], "c"], [[0, 0], "a"]]) {
    runtime.replace(Math, "random", () => draws.shift());
    assertEquals(names([pool.nearest([], 0, NONE, true)]), expected);
  }
});

Deno.test("a read replica wins a tie with a member, and ignores members that are unusable", () => {
  const pool = new NodePool(["a"]);
  const [a, near, far] = nodesAt(pool, "a", "near", "far");
  pool.setMembers(members("a"), "one", [far, near]);
  for (const reader of [near, far]) pool.noteCluster(reader, "one");
  [a.latencyMs, near.latencyMs, far.latencyMs] = [5, 5, 9];
  assert(pool.findNearReader(0, NONE) === near);
  assert(pool.findNearReader(0, new Set([near])) === undefined);
  assert(pool.findNearReader(0, new Set([near, a])) === far);
  a.failed(0);
  assert(pool.findNearReader(0, new Set([near])) === far);
});

Deno.test("a node that is up is preferred to a proxy's unverified members, even if it was tried", () => {
  const pool = new NodePool(["proxy"]);
  const [proxy, a] = nodesAt(pool, "proxy", "a");
  pool.setMembers(members("a"), "one");
  pool.noteCluster(proxy, "one");
  assert(pool.nearest([a], 0, new Set([proxy])) === proxy);
  // A seed that now reports another cluster is no longer a route to this one.
  pool.noteCluster(proxy, "other");
  assertEquals([names(pool.unproven()), pool.isUsable(a, 0)], ["", true]);
});

Deno.test("seeds are used only until there are members, and equal seeds are one node", () => {
  const pool = new NodePool(["seed", "http://seed/"]);
  assertEquals(names(pool.candidates(0)), "seed");
  pool.setMembers(members("a"), "one");
  assertEquals([names(pool.candidates(0)), names([pool.nearest([], 0, NONE)])], ["a,seed", "a"]);
});
