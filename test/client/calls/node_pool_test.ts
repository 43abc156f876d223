// Checks how the SDK chooses nodes: addresses, health, proxies and read replicas.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { baseUrl } from "../../../src/client/calls/addresses.ts";
import { NodePool } from "../../../src/client/calls/node_pool.ts";
import { PooledNode } from "../../../src/client/calls/pooled_node.ts";
import { chooseReplica } from "../../../src/client/calls/node_rules.ts";
import { Routing } from "../../../src/client/calls/routing.ts";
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
  for (const url of ["redis://cache:6379", "rediss://:secret@cache/0", "VALKEY://cache"]) {
    const { message } = assertThrows(() => baseUrl(url), TypeError, "a node's HTTP address");
    assertEquals(message.includes("secret"), false);
  }
  assertThrows(() => baseUrl("a b:c"), TypeError, "neither a URL nor HOST:PORT");
  assertThrows(() => new NodePool([]), TypeError, "no address");
  assertThrows(() => new NodePool(["a", "https://b"]), TypeError, "mix http and https");
  assertEquals(new NodePool(["https://a"]).resolveUrl("http://b:1/"), "https://b:1");
});

Deno.test("a server error other than 504 does not make a node healthy", () => {
  const healing = [200, 499, 500, 503, 504, 505].filter((status) => {
    const node = new PooledNode("http://a");
    node.health.noteFailure(0);
    node.recordResponse(status, 0, { kind: "read" });
    return node.health.isUp(0);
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
  b.health.noteFailure(0, 9000);
  proxy.health.noteFailure(0, 8000);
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
  [3, 1, 2].forEach((durationMs, i) => [a, b, c][i].latency.record(durationMs));
  assertEquals(names(pool.candidates(0)), "b,c,a");
  const choose = (...tried: PooledNode[]) => names([pool.nearest([a], 0, new Set(tried))]);
  assertEquals([choose(), choose(a), choose(a, b), choose(a, b, c)], ["a", "b", "c", "b"]);
  b.health.noteFailure(0, 9000);
  assertEquals([choose(a, c), names(pool.candidates(0))], ["c", "c,a,b"]);
  c.health.noteFailure(0, 7000);
  a.health.noteFailure(0, 8000);
  assertEquals(choose(), "c");
  assertEquals(new NodePool(["seed"]).nearest([], 0, NONE).url, "http://seed");
});

Deno.test("a request that cannot be retried prefers a node that has responded", () => {
  const { pool } = routed();
  const [a, b] = nodesAt(pool, "a", "b");
  b.latency.record(5);
  assertEquals(pool.mostReliable(0, NONE).url, b.url);
  assertEquals(pool.mostReliable(0, new Set([b])).url, a.url);
  b.health.noteFailure(0);
  assertEquals(pool.mostReliable(0, NONE).url, a.url);
});

Deno.test("a read replica is chosen only if it is verified, measured, up and nearest", () => {
  const pool = new NodePool(["a"]);
  const [a, reader] = nodesAt(pool, "a", "r");
  pool.setMembers(members("a"), "one", [reader]);
  const deps = { pool, routing: new Routing(pool), mapRefresher: { remeasure() {} } };
  const isChosen = (tried = NONE) => chooseReplica(deps, undefined, 0, tried) === reader;
  pool.noteCluster(reader, "one");
  assertEquals(isChosen(), false);
  pool.noteCluster(reader, undefined);
  reader.onResponse(5, 10);
  assertEquals([isChosen(), names(pool.listUnmeasuredReaders(0))], [false, "r"]);
  pool.noteCluster(reader, "one");
  assertEquals([isChosen(), names(pool.listUnmeasuredReaders(0))], [true, ""]);
  assertEquals(names(pool.listUnmeasuredReaders(10)), "r");
  assertEquals(isChosen(new Set([reader])), false);
  a.onResponse(6, 10);
  assert(isChosen());
  a.latency.record(2);
  assertEquals(isChosen(), false);
  reader.latency.record(1);
  assert(isChosen());
  reader.health.noteFailure(0);
  assertEquals(isChosen(), false);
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
