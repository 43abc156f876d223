// Tests linearizable reads that a follower serves from its own replica (invariant: follower-reads),
// and reads of keys whose deadline passed without an entry (invariant: reads-await-expiry).

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const ONE_WAY_MS = 30;
const LARGE = new Uint8Array(20_000).map((_, i) => (i * i * 2654435761) % 251 + i % 5);

const nodeOf = (host) => host.process?.running?.node;
const replicaOf = (host) => nodeOf(host)?.hosting.data(1)?.replica;

function findRoles(cluster: IdleCluster) {
  const [follower, other] = cluster.nodes.filter((host) => replicaOf(host)?.isLeader === false);
  return { leader: cluster.findLeader(1)!, follower, other };
}

async function put(cluster: IdleCluster, host, path: string, body: BodyInit) {
  assert((await cluster.fetch(host, `/key/${path}`, { method: "PUT", body })).ok);
}

/** Reads a key at a node. Returns the response, its duration and the bytes from the leader. */
async function read(cluster: IdleCluster, host, key: string, timeoutMs = 4000) {
  const { leader = host } = findRoles(cluster);
  const countBytes = () =>
    cluster.network.link(leader.name, host.name).forwardBytes +
    cluster.network.link(host.name, leader.name).backwardBytes;
  const [startedMs, before] = [cluster.scheduler.nowMs, countBytes()];
  let result;
  host.process.incarnation.run(async () => {
    const response = await nodeOf(host).api.read(key, { forward: "forward", timeoutMs });
    result = { ...response, ms: cluster.scheduler.nowMs - startedMs, bytes: countBytes() - before };
  });
  await cluster.until("a response", timeoutMs + 1000, () => result !== undefined);
  return result;
}

function spreadOut({ nodes, network }: IdleCluster) {
  for (const a of nodes) for (const b of nodes) network.slow(a.name, b.name, ONE_WAY_MS);
}

Deno.test("a follower serves a value in one round trip, without receiving it again", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower } = findRoles(cluster);
    await put(cluster, leader, "k", LARGE);
    spreadOut(cluster);
    await cluster.run(2000);
    const { record, ms, bytes } = await read(cluster, follower, "k");
    assertEquals(record.revision, (await read(cluster, leader, "k")).record.revision);
    assert(ms < 3 * ONE_WAY_MS && bytes < 1000, `${ms} ms, ${bytes} bytes`);
  }));

Deno.test("a follower of five voters serves a read after its leader's round", () =>
  withIdleCluster({ nodes: 5, partitions: 1 }, async (cluster) => {
    await cluster.post(cluster.nodes[0], "/cluster/replicas", { copies: 5 });
    const hasFiveVoters = (host) => replicaOf(host)?.configuration.confState.voters.length === 5;
    await cluster.until("five voters", 30_000, () => cluster.nodes.every(hasFiveVoters));
    await cluster.settle();
    const { leader, follower } = findRoles(cluster);
    await put(cluster, leader, "k", LARGE);
    await cluster.run(100);
    const { record, bytes } = await read(cluster, follower, "k");
    assert(record !== undefined && bytes < 1000, `${bytes} bytes`);

    const names = cluster.nodes.map(({ name }) => name);
    const minority = [leader.name, follower.name];
    cluster.network.partition(minority, names.filter((name) => !minority.includes(name)));
    assertEquals((await read(cluster, follower, "k", 400)).ok, false);
  }));

Deno.test("a follower's read sees a write that was acknowledged before the follower had it", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower } = findRoles(cluster);
    await put(cluster, leader, "k", "old");
    await cluster.run(100);
    cluster.network.slow(leader.name, follower.name, ONE_WAY_MS);
    await put(cluster, leader, "k", "new");
    assertEquals((await read(cluster, follower, "k")).record.value, "new");
  }));

Deno.test("a follower that lacks the entries up to its read index forwards the read", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower } = findRoles(cluster);
    await put(cluster, leader, "k", "old");
    await cluster.run(100);
    spreadOut(cluster);
    // From now on, the follower loses every Raft message.
    replicaOf(follower).step = () => {};
    await put(cluster, leader, "k", "new");
    assertEquals((await read(cluster, follower, "k")).record.value, "new");
    const { record, ms } = await read(cluster, follower, "k");
    assert(record.value === "new" && ms < 3 * ONE_WAY_MS, `the next read took ${ms} ms`);
  }));

Deno.test("reads at a follower whose disk hangs take one round trip", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower } = findRoles(cluster);
    spreadOut(cluster);
    follower.slowSyncs(3000, 60_000);
    for (let i = 0; i < 10; i++) {
      await put(cluster, leader, "k", `${i}`);
      const { record, ms } = await read(cluster, follower, "k");
      assert(record.value === `${i}` && ms < 3 * ONE_WAY_MS, `read ${i} took ${ms} ms`);
    }
  }));

Deno.test("a follower's read keeps its timeout when the leader is silent", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower, other } = findRoles(cluster);
    await put(cluster, leader, "k", "v");
    await cluster.run(100);
    cluster.network.partition([follower.name], [leader.name, other.name]);
    const { ok, outcome, ms } = await read(cluster, follower, "k", 400);
    assertEquals([ok, outcome], [false, "none"]);
    assertAlmostEquals(ms, 400, 100);
  }));

Deno.test("a restarted follower reports the time of its leader, not of its last entry", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower } = findRoles(cluster);
    await put(cluster, leader, "k?ttl=600", LARGE);
    await cluster.run(5000);
    follower.crash();
    follower.start();
    await cluster.run(2000);
    const own = await read(cluster, follower, "k");
    assert(own.bytes < 1000, "the follower did not serve the read");
    assertAlmostEquals(own.timeMs, (await read(cluster, leader, "k")).timeMs, 50);
  }));

Deno.test("reads that wait for a new leader miss a key that expired during the election", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader, follower, other } = findRoles(cluster);
    await put(cluster, leader, "k?ttl=0.2", "v");
    cluster.network.partition([leader.name], [follower.name, other.name]);
    for (const host of [follower, other]) host.slowSyncs(100, 10_000);
    await cluster.run(300);
    const seen: string[] = [];
    for (const host of [follower, other]) {
      for (const path of ["/key/k", "/keys?prefix=k"]) {
        host.process!.incarnation.run(async () => {
          const response = await host.process!.handler!(
            new Request(`http://${host.config.http}${path}`),
          );
          const isListed = (await response.text()).includes('"key":"k"') && response.ok;
          seen.push(`${path} ${response.status} ${isListed}`);
        });
      }
    }
    await cluster.until("the responses", 10_000, () => seen.length === 4);
    assertEquals(new Set(seen), new Set(["/key/k 404 false", "/keys?prefix=k 200 false"]));
  }));

Deno.test("a read whose time is shorter than a commit fails rather than return an overdue key", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader } = findRoles(cluster);
    // An earlier stall must not count.
    await put(cluster, leader, "earlier?ttl=0.2", "v");
    for (const host of cluster.nodes) host.slowSyncs(6000, 1000);
    await cluster.run(300);
    await read(cluster, leader, "earlier", 500);
    await cluster.run(20_000);
    await put(cluster, leader, "k?ttl=0.2", "v");
    for (const host of cluster.nodes) host.slowSyncs(100, 5000);
    await cluster.run(210);
    const { ok, outcome } = await read(cluster, leader, "k", 20);
    assertEquals({ ok, outcome }, { ok: false, outcome: "none" });
  }));

Deno.test("a leader that cannot commit never returns an overdue key", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { leader } = findRoles(cluster);
    await put(cluster, leader, "k?ttl=0.2", "v");
    for (const host of cluster.nodes) host.slowSyncs(5000, 5000);
    await cluster.run(300);
    for (const timeoutMs of [500, 20]) {
      const { ok, outcome } = await read(cluster, leader, "k", timeoutMs);
      assertEquals({ ok, outcome }, { ok: false, outcome: "none" });
      await cluster.run(300);
    }
  }));
