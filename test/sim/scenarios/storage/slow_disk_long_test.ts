// Tests leader placement with slow disks. Leadership moves to nodes with faster disks, and returns
// only after the slow disk has been fast for a while. Watches avoid a slow disk too.

import { assert, assertEquals } from "@std/assert";
import { APPEND_INFLIGHT_MAX } from "../../../../src/base/limits.ts";
import { testSeed } from "../../../support/seed.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster, withSdkCluster } from "../checked_cluster.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";

const SLOW_MS = 20_000;

function leads(cluster: IdleCluster, expected: Record<string, number>): Promise<void> {
  return cluster.until(
    `leaders are ${JSON.stringify(expected)}`,
    30_000,
    () => JSON.stringify(cluster.leaderCounts()) === JSON.stringify(expected),
  );
}

/** Writes continuously so that every disk syncs. Returns the number of writes that timed out. */
async function writeFor(cluster: IdleCluster, durationMs: number): Promise<number> {
  let late = 0;
  const endMs = cluster.scheduler.nowMs + durationMs;
  for (let i = 0; cluster.scheduler.nowMs < endMs; i++) {
    const node = cluster.nodes[i % 3];
    const response = await cluster.fetch(node, `/key/k${i % 40}`, { method: "PUT", body: "v" });
    assert(response.ok || response.status === 504, `${response.status}`);
    if (!response.ok) late++;
    await cluster.run(100);
  }
  return late;
}

async function troubles(cluster: IdleCluster, index: number): Promise<string[]> {
  const response = await cluster.fetch(cluster.nodes[index], "/health/ready");
  const { troubles = [] } = JSON.parse(await response.text());
  return troubles.map(({ code }: { code: string }) => code);
}

Deno.test("a node with a slow disk reports it and leads nothing until it has been fast for a minute", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6, gathersLeaders: false }, async (cluster) => {
    await leads(cluster, { n0: 2, n1: 2, n2: 2 });
    cluster.nodes[1].slowSyncs(1000, SLOW_MS);
    await writeFor(cluster, SLOW_MS / 2);
    await leads(cluster, { n0: 3, n1: 0, n2: 3 });
    assertEquals([await troubles(cluster, 0), await troubles(cluster, 1)], [[], ["disk-slow"]]);
    assertEquals(await writeFor(cluster, SLOW_MS), 0, "no write may wait for the slow disk");
    // The disk is fast again, but has not been for long enough.
    await writeFor(cluster, 30_000);
    assertEquals(cluster.leaderCounts(), { n0: 3, n1: 0, n2: 3 });
    assertEquals(await troubles(cluster, 1), ["disk-slow"]);
    await cluster.run(40_000);
    await leads(cluster, { n0: 2, n1: 2, n2: 2 });
    assertEquals(await troubles(cluster, 1), []);
  });
});

Deno.test("a write is acknowledged once a majority has synced it, even if the leader's sync is late", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const leader = cluster.findLeader(1)!;
    leader.slowSyncs(3000, 3000);
    const startedMs = cluster.scheduler.nowMs;
    const response = await cluster.fetch(leader, "/key/k", {
      method: "PUT",
      body: "v",
    });
    assertEquals(response.status, 201);
    assert(cluster.scheduler.nowMs - startedMs < 100);
  });
});

Deno.test("leadership does not move when all disks are slow", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6, gathersLeaders: false }, async (cluster) => {
    await leads(cluster, { n0: 2, n1: 2, n2: 2 });
    for (const node of cluster.nodes) node.slowSyncs(700, 40_000);
    await writeFor(cluster, 15_000);
    const elections = () =>
      cluster.nodes.reduce(
        (sum, { process }) => sum + process!.running!.node.meters.electionsWon,
        0,
      );
    const before = elections();
    await writeFor(cluster, 20_000);
    assertEquals(elections(), before);
  });
});

Deno.test("watches receive changes while a follower's disk is stalled", async () => {
  await withSdkCluster({ nodes: 4, partitions: 1 }, async ({ cluster, fetch }) => {
    const voters = cluster.nodes.filter((node) => cluster.replicaCounts(node)[node.name] === 1);
    const leader = cluster.findLeader(1)!;
    const slow = voters.find((node) => node !== leader)!;
    const put = (key: string) =>
      fetch(`http://${leader.name}:80/key/${key}`, { method: "PUT", body: "v" });
    // The node without a replica spreads its watches over the three that have one.
    const nodes = [...cluster.nodes, ...cluster.nodes, ...cluster.nodes];
    const texts = nodes.map(() => "");
    for (const [i, { name }] of nodes.entries()) {
      const { body } = await fetch(`http://${name}:80/watch?prefix=watched`);
      void (async () => {
        for await (const bytes of body!) texts[i] += new TextDecoder().decode(bytes);
      })();
    }
    slow.slowSyncs(SLOW_MS, SLOW_MS);
    // These writes fill the window of entries that the follower has not acknowledged.
    for (let i = 0; i <= APPEND_INFLIGHT_MAX; i++) await put("other");
    await put("watched");
    await sleep(3000);
    assertEquals(nodes.filter((_, i) => !texts[i].includes("watched")).map(({ name }) => name), []);
  });
});

Deno.test("a follower whose disk cannot keep up fails no write, and does not count until it has caught up", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1, logWindowBytes: 4096 }, async (cluster) => {
    const leader = cluster.findLeader(1)!;
    const slow = cluster.nodes.findLast((node) => node !== leader)!;
    const readStatus = async () => {
      const status = await (await cluster.fetch(leader, "/cluster/status")).json();
      return [status.tolerates.node.failures, status.slowFollowers];
    };
    slow.disk.bytesPerSecond = 100_000;
    for (let i = 0; i < 150; i++) {
      const init = { method: "PUT", body: new Uint8Array(32 * 1024) };
      assert((await cluster.fetch(leader, `/key/k${i}`, init)).ok);
      await cluster.run(200);
    }
    assertEquals(await readStatus(), [0, [slow.name]]);
    slow.disk.bytesPerSecond = Infinity;
    await cluster.run(10_000);
    assertEquals(await readStatus(), [1, undefined]);
  });
});

Deno.test("a new replica catches up on a disk that its catch-up saturates, and no write fails", async () => {
  const volume = { bytesPerSecond: 2e6 };
  await withIdleCluster(
    { nodes: 2, partitions: 1, volume, logWindowBytes: 4096, seed: testSeed() },
    async (cluster) => {
      let count = 0;
      const write = async () => {
        const init = { method: "PUT", body: new Uint8Array(64 * 1024) };
        assert((await cluster.fetch(cluster.nodes[0], `/key/k${count++ % 64}`, init)).ok);
      };
      while (count < 64) await write();
      const joined = cluster.join("n2");
      // The replica gains only because it writes no snapshots, unlike the voters. On an equally
      // fast disk, it could also catch up by chance.
      joined.disk.bytesPerSecond = 0.7 * volume.bytesPerSecond;
      const isVoter = () =>
        cluster.replicas([joined]).some(({ kind, replica }) =>
          kind === "data" && replica.configuration.confState.voters.includes(replica.id)
        );
      // One writer without pauses takes as much of the disks as their latency allows.
      while (!isVoter()) {
        assert(count < 1000, "the replica must catch up");
        await write();
      }
    },
  );
});
