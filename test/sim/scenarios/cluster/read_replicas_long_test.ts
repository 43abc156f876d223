// Tests three voters with two read replicas that are 150 ms away. The read replicas serve stale
// reads by themselves, and nothing that happens to them reaches the clients of the voters.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type IdleCluster, type IdleOptions, ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster, withSdkCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const ONE_WAY_MS = 75;
/** Duration below which a request cannot have waited for a distant node. */
const LOCAL_MS = ONE_WAY_MS;
const MiB = 1024 * 1024;
const OPTIONS = { nodes: 3, partitions: 2 };

const isReady = (node: SimNode) => node.process?.running?.node.api.ready().ready ?? false;

/** Restores all links, with the read replicas far from every other node. */
function connectSites({ network, nodes }: IdleCluster): void {
  network.healAll();
  for (const edge of nodes.slice(3)) {
    for (const other of nodes.filter((node) => node !== edge)) {
      network.slow(edge.name, other.name, ONE_WAY_MS);
      network.slow(other.name, edge.name, ONE_WAY_MS);
    }
  }
}

function cutOff({ network, nodes }: IdleCluster, edge: SimNode): void {
  network.partition([edge.name], nodes.filter((node) => node !== edge).map(({ name }) => name));
}

function withEdges(
  options: Partial<IdleOptions>,
  body: (cluster: IdleCluster, edges: SimNode[]) => Promise<void>,
): Promise<void> {
  return withIdleCluster({ ...OPTIONS, ...options }, async (cluster) => {
    const edges = ["e0", "e1"].map((name) => cluster.join(name, "read-replica"));
    connectSites(cluster);
    await cluster.settle();
    await body(cluster, edges);
  });
}

async function send(cluster: IdleCluster, node: SimNode, path: string, init?: RequestInit) {
  const startedMs = cluster.scheduler.nowMs;
  const response = await cluster.fetch(node, path, init);
  const durationMs = cluster.scheduler.nowMs - startedMs;
  let text: string | undefined;
  response.text().then((body) => text = body);
  await cluster.until("the body", 1000, () => text !== undefined);
  return { status: response.status, text: text!, durationMs };
}

/** Writes at the voters, each of which must succeed without waiting for the edge. */
async function writeInCore(cluster: IdleCluster, count: number, body = "v", pauseMs = 50) {
  for (let i = 0; i < count; i++) {
    const put = await send(cluster, cluster.nodes[i % 3], `/key/k${i}`, { method: "PUT", body });
    assert(put.status < 300 && put.durationMs < LOCAL_MS, `put ${i}: ${JSON.stringify(put)}`);
    await cluster.run(pauseMs);
  }
}

async function assertLocalRead(cluster: IdleCluster, edge: SimNode, key: string, value: string) {
  const { status, text, durationMs } = await send(cluster, edge, `/key/${key}?consistency=stale`);
  assertEquals([status, JSON.parse(text).value], [200, value]);
  assert(durationMs < LOCAL_MS, `the read took ${durationMs} ms`);
}

async function assertConverges(cluster: IdleCluster): Promise<void> {
  await cluster.settle();
  const states = cluster.nodes.map((node) =>
    cluster.replicas([node]).toSorted((a, b) => a.partition - b.partition)
      .map(({ replica }) => `${replica.appliedIndex}/${replica.machine.stateHash()}`)
  );
  for (const state of states) assertEquals(state, states[0]);
}

Deno.test("read replicas have every partition, and count toward nothing", async () => {
  const events: unknown[] = [];
  const onLog = (_node: string, _message: string, fields: Record<string, unknown>) => {
    events.push(fields.event);
  };
  await withEdges({ onLog, zones: ["core", "core", "core", "a", "b"] }, async (cluster, edges) => {
    const [core] = cluster.nodes;
    await cluster.run(11_000);
    assert(!events.includes("member.high_latency") && !events.includes("move.started"));
    const { members, routing } = cluster.view(core);
    const readers = members.filter(({ role }) => role === "read-replica");
    assertEquals(readers.map(({ name, replicas }) => `${name} ${replicas}`).sort(), [
      "e0 2",
      "e1 2",
    ]);
    for (const route of routing) {
      assertEquals([route.replicas.length, route.readers?.length], [3, 2]);
    }
    for (const { replica } of cluster.replicas()) {
      assertEquals(replica.configuration.confState.voters.length, 3);
    }
    const move = await cluster.post(core, "/cluster/partitions/1/move", { from: "n0", to: "e0" });
    assertEquals([move.status, move.json.detail], [409, "e0 is a read replica, which never votes"]);

    // Two wrong clocks at the edge and one in the core would be a majority of five.
    for (const node of [...edges, cluster.nodes[1]]) node.jumpWall(3_600_000);
    await cluster.run(3000);
    const { earliestMs } = core.process!.running!.node.transport.clusterClock.read();
    assert(Math.abs(earliestMs - core.process!.clock.wallMs()) < 100);

    for (const edge of edges) cutOff(cluster, edge);
    await cluster.run(5000);
    for (const node of [core, edges[0]]) {
      assertEquals((await send(cluster, node, "/health/stoppable")).status, 200);
    }
    const status = JSON.parse((await send(cluster, core, "/cluster/status")).text);
    assertEquals([status.tolerates.node.failures, status.silent, status.brokenLinks], [1, [], []]);
  });
});

Deno.test("cut-off read replicas serve stale reads, also after a restart, and catch up", async () => {
  const sent: unknown[] = [];
  const onLog = (_node: string, _message: string, fields: Record<string, unknown>) => {
    if (fields.event === "snapshot.sent") sent.push(fields.partition);
  };
  await withEdges({ onLog, logWindowBytes: 4096 }, async (cluster, edges) => {
    await writeInCore(cluster, 8, "old");
    const forwarded = await send(cluster, edges[0], "/key/last", { method: "PUT", body: "edge" });
    assertEquals(forwarded.status, 201);
    await cluster.run(500);
    const bounded = "/key/last?consistency=stale&maxStaleness=1000";
    assertEquals((await send(cluster, edges[1], bounded)).status, 200);

    for (const edge of edges) cutOff(cluster, edge);
    for (let i = 0; i < 6; i++) await writeInCore(cluster, 8, `${i}`.repeat(100_000), 100);
    const core = cluster.nodes.slice(0, 3);
    const isAsleep = () => cluster.replicas(core).every(({ replica }) => replica.asleep);
    await cluster.until("the core has quiesced without the edge", 10_000, isAsleep);
    edges[1].powerCut(false);
    edges[1].start();
    await cluster.run(3000);
    for (const edge of edges) {
      await assertLocalRead(cluster, edge, "k0", "old");
      await assertLocalRead(cluster, edge, "last", "edge");
      const scan = await send(cluster, edge, "/keys?prefix=k&consistency=stale");
      assertEquals(JSON.parse(scan.text).keys.length, 8);
      assertEquals((await send(cluster, edge, bounded)).status, 503);
      assertEquals((await send(cluster, edge, "/key/x", { method: "PUT", body: "v" })).status, 503);
      assertEquals((await send(cluster, edge, "/health/ready")).status, 503);
      assertEquals((await send(cluster, edge, "/health/ready?stale")).status, 200);
    }

    // No write follows, so the leaders must wake by themselves.
    sent.length = 0;
    connectSites(cluster);
    await assertConverges(cluster);
    assert(sent.length > 0, "the log was not truncated");
  });
});

Deno.test("a stalled, slow or full read replica delays no write", async () => {
  await withEdges({ logWindowBytes: 4096 }, async (cluster, [e0, e1]) => {
    const value = "v".repeat(50_000);
    e0.process!.incarnation.pause();
    e1.limitSpace(0);
    await writeInCore(cluster, 40, value);
    assertMatch(e1.api.ready().reason, /disk is full/);
    e0.process!.incarnation.resume();
    e0.slowSyncs(400, 3000);
    e1.freeSpace();
    await writeInCore(cluster, 40, value);
    await assertConverges(cluster);
  });
});

Deno.test("a read replica with a short disk keeps its room, and returns after a deletion", async () => {
  await withEdges({ partitions: 1 }, async (cluster, [edge]) => {
    const value = "v".repeat(MiB - 1024);
    await writeInCore(cluster, 8, value, 200);
    edge.limitSpace(100 * MiB);
    await cluster.run(2000);
    await writeInCore(cluster, 12, value, 200);
    assertMatch(edge.api.ready().reason, /disk is full/);
    assert(edge.disk.freeBytes() > 99 * MiB, `${edge.disk.freeBytes()} bytes are free`);
    await send(cluster, cluster.nodes[0], "/keys?prefix=k", { method: "DELETE" });
    const [{ machine }] = cluster.replicas([edge]).filter(({ kind }) => kind === "data");
    await cluster.until("the deletion has arrived", 30_000, () => machine.store.size === 0);
  });
});

Deno.test("a read replica without memory pauses, forwards reads, and resumes after deletes", async () => {
  const options = { partitions: 1, memoryMaxBytesOf: { e0: 32 * MiB } };
  await withEdges(options, async (cluster, [edge]) => {
    const count = 40;
    await writeInCore(cluster, count, "v".repeat(MiB - 1024), 200);
    assertEquals(edge.api.ready().reason, "replication is paused: the memory is full");
    assert(edge.api.ready(true).ready, "stale reads are still served");
    assert(edge.api.stats().memory.fill < 1.2);
    await send(cluster, edge, "/key/new", { method: "PUT", body: "v" });
    assertEquals((await send(cluster, edge, "/key/new?consistency=stale")).status, 200);
    for (let i = 0; i < count; i++) {
      await send(cluster, cluster.nodes[0], `/key/k${i}`, { method: "DELETE" });
    }
    await assertConverges(cluster);
    await assertLocalRead(cluster, edge, "new", "v");
  });
});

Deno.test("a damaged read replica is repaired, and a removed one leaves every group", async () => {
  await withEdges({}, async (cluster, [e0, e1]) => {
    await writeInCore(cluster, 8);
    e0.crash();
    e0.rot("log", [0.5]);
    e0.start();
    await assertConverges(cluster);
    e1.crash();
    const removal = await cluster.post(cluster.nodes[0], "/cluster/members", {
      action: "remove",
      node: "e1",
    });
    assertEquals(removal.status, 200);
    await cluster.until(
      "every group has one learner",
      10_000,
      () =>
        cluster.replicas().every(({ replica }) =>
          replica.configuration.confState.learners.length === 1
        ),
    );
  });
});

Deno.test("a read replica cannot change its role", async () => {
  await ignoringProcessExit(() =>
    withIdleCluster(OPTIONS, async (cluster) => {
      const edge = cluster.join("e0", "read-replica");
      await cluster.until("the read replica is ready", 20_000, () => isReady(edge));
      edge.crash();
      edge.reconfigure({ role: undefined });
      edge.start();
      await cluster.until("the node has stopped", 5000, () => cluster.failures.length > 0);
      assertMatch(cluster.failures.pop()!, /start it with --role read-replica/);
    })
  );
});

Deno.test("READONLY makes a read replica serve Redis reads, including the connection's writes", async () => {
  await withEdges({ redis: true }, async (cluster, [edge]) => {
    const core = await RedisUser.connect(cluster, cluster.nodes[0]);
    const user = await RedisUser.connect(cluster, edge);
    const members = Array.from({ length: 3000 }, (_, i) => `member-${i}`);
    await core.pipeline([
      ["MSET", "a", 1, "b", 2, "c", 3],
      ["HSET", "h", "f", "v"],
      ["SADD", "s", ...members],
      ["SET", "brief", 1, "PX", 3000],
    ]);
    await cluster.run(500);
    const writes = [
      ["READONLY"],
      ["GET", "a"],
      ["SET", "a", 4],
      ["GET", "a"],
      ["INCR", "b"],
      ["GET", "b"],
    ];
    assertEquals(await user.pipeline(writes), ["OK", "1", "OK", "4", 3, "3"]);

    cutOff(cluster, edge);
    await cluster.run(5000);
    const publishedMs = cluster.scheduler.nowMs;
    await core.pipeline([["SET", "a", 5], ["PUBLISH", "channel", "message"]]);
    assert(cluster.scheduler.nowMs - publishedMs < LOCAL_MS);
    const startedMs = cluster.scheduler.nowMs;
    assertEquals(
      await user.pipeline([
        ["MGET", "a", "b", "c"],
        ["HGETALL", "h"],
        ["SCARD", "s"],
        ["SINTERCARD", 2, "s", "none"],
        ["KEYS", "h*"],
        ["EVAL_RO", "return {redis.call('GET', 'a'), redis.call('GET', 'b')}", 0],
        ["EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "brief"],
      ]),
      [["4", "3", "3"], ["f", "v"], 3000, 0, ["h"], ["4", "3"], null],
    );
    assert(cluster.scheduler.nowMs - startedMs < 1000);
    assertEquals(await user.call("READWRITE"), "OK");
    assertMatch(String(await user.call("GET", "a")), /^error/);

    cutOff(cluster, cluster.nodes[4]);
    cluster.nodes[1].crash();
    await cluster.run(5000);
    assertMatch(String(await core.call("SENTINEL", "CKQUORUM", "mymaster")), /^OK 2 usable/);
  });
});

Deno.test("the SDK sends stale reads to a near read replica only, and reads its own writes", async () => {
  await withSdkCluster(OPTIONS, async ({ cluster, fetch, connect }) => {
    const edge = cluster.join("e0", "read-replica");
    connectSites(cluster);
    while (!isReady(edge)) await sleep(100);
    for (const isAtEdge of [true, false]) {
      const fetchFromSite: typeof fetch = async (url, init) => {
        if (String(url).includes("//e0") !== isAtEdge) await sleep(2 * ONE_WAY_MS);
        return await fetch(url, init);
      };
      const urls: string[] = [];
      await using kv = await connect({
        fetch: fetchFromSite,
        hooks: { onAttempt: ({ url }) => void urls.push(url) },
      });
      for (let i = 0; i < 4; i++) {
        await kv.set("key", `${isAtEdge} ${i}`);
        assertEquals((await kv.get("key", { consistency: "stale" })).value, `${isAtEdge} ${i}`);
      }
      await sleep(1000);
      urls.length = 0;
      for (let i = 0; i < 200; i++) await kv.get("key", { consistency: "stale" });
      assertEquals(urls.filter((url) => url.includes("//e0")).length, isAtEdge ? 200 : 0);
    }
  });
});
