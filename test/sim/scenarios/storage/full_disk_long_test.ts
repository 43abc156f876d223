// Tests leader placement when disks are full. A node without free space must not lead while another
// node has space, and leadership must not bounce between nodes.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { SpaceLedger } from "../../../../src/wal/space_ledger.ts";
import { RedisUser } from "../../drivers/redis_user.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";

const MiB = 1024 * 1024;
/** Less free space than a node needs to accept writes. */
const SHORT_BYTES = 200 * MiB;
/** Long enough for several rounds of leadership transfer and leader balancing. */
const LONG_MS = 60_000;

function elections({ nodes }: IdleCluster): number {
  return nodes.reduce((sum, { process }) => sum + process!.running!.node.meters.electionsWon, 0);
}

/** Asserts that no election takes place for `LONG_MS`. */
async function assertCalm(cluster: IdleCluster, when: string): Promise<void> {
  const before = elections(cluster);
  await cluster.scheduler.runFor(LONG_MS);
  assertEquals(elections(cluster) - before, 0, `elections while ${when}`);
}

function leads(cluster: IdleCluster, expected: Record<string, number>): Promise<void> {
  return cluster.until(
    `leaders are ${JSON.stringify(expected)}`,
    30_000,
    () => JSON.stringify(cluster.leaderCounts()) === JSON.stringify(expected),
  );
}

/** Requests 30 keys through the nodes in turn and returns the distinct statuses. */
async function statuses(cluster: IdleCluster, method: "PUT" | "GET"): Promise<number[]> {
  const found = new Set<number>();
  for (let i = 0; i < 30; i++) {
    const init = method === "PUT" ? { method, body: "v" } : { method };
    found.add((await cluster.fetch(cluster.nodes[i % 3], `/key/k${i}`, init)).status);
  }
  return [...found].sort();
}

Deno.test("leadership moves from nodes with full disks to nodes with free space", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6, gathersLeaders: false }, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    await leads(cluster, { n0: 2, n1: 2, n2: 2 });
    assertEquals(await statuses(cluster, "PUT"), [201]);

    n1.limitSpace(SHORT_BYTES);
    await leads(cluster, { n0: 3, n1: 0, n2: 3 });
    await assertCalm(cluster, "one disk is full");
    assertEquals(await statuses(cluster, "PUT"), [200]);

    n2.limitSpace(SHORT_BYTES);
    await leads(cluster, { n0: 6, n1: 0, n2: 0 });
    await assertCalm(cluster, "two disks are full");
    assertEquals(await statuses(cluster, "PUT"), [200]);

    n0.limitSpace(SHORT_BYTES);
    await cluster.until(
      "n0 rejects writes",
      10_000,
      () => n0.api.stats().diskLow,
    );
    await assertCalm(cluster, "all disks are full");
    assertEquals(await statuses(cluster, "PUT"), [503]);
    assertEquals(await statuses(cluster, "GET"), [200]);

    for (const node of cluster.nodes) node.freeSpace();
    await leads(cluster, { n0: 2, n1: 2, n2: 2 });
    assertEquals(await statuses(cluster, "PUT"), [200]);
    assert(cluster.failures.length === 0);
  });
});

Deno.test("deletes that free nothing do not take the last disk space from the log", async () => {
  const events: unknown[] = [];
  const onLog = (_node, _message, { event }) => void events.push(event);
  await withIdleCluster({ nodes: 1, partitions: 1, onLog }, async (cluster) => {
    const [node] = cluster.nodes;
    const remove = async (key: string) => {
      const response = await cluster.fetch(node, `/key/${key}`, { method: "DELETE" });
      return response.status === 503 ? (await response.json()).code : response.status;
    };
    node.limitSpace(100 * 1024 * 1024);
    await cluster.run(1100);
    assertEquals(await remove("absent"), 404);

    node.limitSpace(64 * 1024);
    await cluster.run(1100);
    const outcomes = new Set();
    for (let i = 0; i < 600; i++) outcomes.add(await remove("k".repeat(1000)));
    assertEquals(events.includes("disk.full"), false);
    assertEquals([...outcomes], ["disk-full"]);

    node.limitSpace(100 * 1024 * 1024);
    await cluster.run(1100);
    assertEquals(await remove("absent"), 404);
  });
});

Deno.test("a full disk accepts writes again after its keys are deleted", async () => {
  await withIdleCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    const send = async (method, path, body?) =>
      (await cluster.fetch(node, path, { method, body })).status;
    for (let i = 0; i < 48; i++) await send("PUT", `/key/data/${i}`, new Uint8Array(MiB));
    await cluster.run(2000);
    // The disk is filled, and then has nearly the space back that ends the rejections.
    for (const freeBytes of [SHORT_BYTES, 260 * MiB]) {
      node.limitSpace(freeBytes);
      await cluster.run(1100);
    }
    assertEquals(await send("PUT", "/key/probe", "v"), 503);
    assertEquals(await send("DELETE", "/keys?prefix=data/"), 200);
    await cluster.run(5000);
    assertEquals(await send("PUT", "/key/probe", "v"), 201);
  });
});

Deno.test("the WAL's segments do not accumulate over many restarts", async () => {
  await withIdleCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    await cluster.fetch(node, "/key/a", { method: "PUT", body: "v" });
    for (let start = 0; start < 40; start++) {
      node.crash();
      node.start();
      await cluster.run(100);
    }
    await cluster.run(5000);
    assert(node.disk.list("wal").length < 12, node.disk.list("wal").join());
    assertEquals((await cluster.fetch(node, "/key/a")).status, 200);
  });
});

Deno.test("FLUSHALL works while another program has taken every free byte", async () => {
  await withIdleCluster({ nodes: 3, partitions: 2, redis: true }, async (cluster) => {
    const redis = await RedisUser.connect(cluster, cluster.nodes[0]);
    await redis.pipeline(Array.from({ length: 20 }, (_, i) => ["SET", `k${i}`, "v"]));
    for (const node of cluster.nodes) node.limitSpace(0);
    await cluster.run(4000);
    assertMatch(await redis.call("DEL", "k0"), /disk is full/);
    assertEquals(await redis.call("FLUSHALL"), "OK");
    assertEquals(await redis.call("DBSIZE"), 0);
  });
});

Deno.test("a write that is held for space in a quiesced group times out, or goes on", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const { holdsEntries } = SpaceLedger.prototype;
    const leader = cluster.findLeader(1);
    const isAsleep = () => cluster.replicas([leader]).every(({ replica }) => replica.asleep);
    try {
      for (const [heldMs, status] of [[Infinity, 503], [500, 201]]) {
        await cluster.until("the groups quiesce", LONG_MS, isAsleep);
        const untilMs = cluster.scheduler.nowMs + heldMs;
        SpaceLedger.prototype.holdsEntries = () => cluster.scheduler.nowMs < untilMs;
        const response = await cluster.fetch(leader, "/key/held", { method: "PUT", body: "v" });
        assertEquals(response.status, status);
      }
    } finally {
      SpaceLedger.prototype.holdsEntries = holdsEntries;
    }
  });
});
