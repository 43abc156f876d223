// Tests followers that fall behind the leader's log window under steady writes. They must catch up
// from the WAL on disk, and need at most one snapshot however long its transfer takes.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { RunningReplica } from "../../world/cluster_state.ts";

const KEYS = 8;
const WRITE_INTERVAL_MS = 5;
const VALUE = "v".repeat(200);
/** Log window size, enough for about ten writes. */
const LOG_WINDOW_BYTES = 4 * 1024;
/**
 * Sync latency. A snapshot needs several syncs, so the window moves on long before it is installed.
 */
const SYNC_MS = 60;

function dataReplica(cluster: IdleCluster, node: SimNode): RunningReplica | undefined {
  return cluster.replicas([node]).find(({ kind }) => kind === "data");
}

/** Sends open-loop puts to `node` at a fixed rate until `isOver` returns true. */
function write(cluster: IdleCluster, node: SimNode, isOver: () => boolean): void {
  let count = 0;
  const next = () => {
    if (isOver()) return;
    const { incarnation, handler } = node.process!;
    incarnation.run(() => {
      handler!(
        new Request(`http://localhost/key/k${count++ % KEYS}`, { method: "PUT", body: VALUE }),
      );
    });
    cluster.scheduler.schedule(WRITE_INTERVAL_MS, next);
  };
  next();
}

Deno.test("a lagging replica catches up even when writes outpace snapshot transfers", async () => {
  const options = { nodes: 3, partitions: 1, logWindowBytes: LOG_WINDOW_BYTES };
  await withIdleCluster(options, async (cluster) => {
    const leader = cluster.findLeader(1)!;
    const behind = cluster.nodes.find((node) => node !== leader)!;
    let isOver = false;
    write(cluster, leader, () => isOver);
    behind.powerCut(false);
    await cluster.run(500);
    for (const node of cluster.nodes) node.slowSyncs(SYNC_MS, 60_000);
    behind.start();
    const applied = (node: SimNode) => dataReplica(cluster, node)?.replica.appliedIndex ?? 0;
    await cluster.until("the replica has restarted", 2000, () => applied(behind) > 0);
    const goal = applied(leader);
    await cluster.until("the replica has caught up", 5000, () => applied(behind) >= goal);
    // The replica must then keep up with the leader.
    const held = dataReplica(cluster, behind)!.replica;
    await cluster.until(
      "the replica is close behind the leader",
      2000,
      () => applied(leader) - held.appliedIndex < 40,
    );
    isOver = true;
    assert(cluster.failures.length === 0);
  });
});

/** Runs `body` on a partition of 1.5 MB with steady writes. `sent` lists the data snapshots sent. */
function withLoadedCluster(
  body: (cluster: IdleCluster, sent: string[]) => Promise<void>,
): Promise<void> {
  const sent: string[] = [];
  const onLog = (node: string, _message: string, fields: Record<string, unknown>) => {
    if (fields.event === "snapshot.sent" && fields.partition === 1) sent.push(node);
  };
  const options = { nodes: 3, partitions: 1, logWindowBytes: LOG_WINDOW_BYTES, onLog };
  return withIdleCluster(options, async (cluster) => {
    const random = new SeededRandom(1);
    for (let i = 0; i < 30; i++) {
      const init = { method: "PUT", body: random.bytes(50_000) };
      await cluster.fetch(cluster.nodes[0], `/key/large${i}`, init);
    }
    await cluster.settle();
    sent.length = 0;
    let isOver = false;
    const next = (count: number) => {
      if (isOver) return;
      const process = cluster.findLeader(1)?.process;
      const init = { method: "PUT", body: random.bytes(5000) };
      process?.incarnation.run(() => {
        process.handler!(new Request(`http://localhost/key/k${count % KEYS}`, init));
      });
      cluster.scheduler.schedule(20, () => next(count + 1));
    };
    next(0);
    await body(cluster, sent);
    isOver = true;
    await cluster.settle();
    const hashes = cluster.nodes.flatMap((node) =>
      dataReplica(cluster, node)?.replica.machine.stateHash() ?? []
    );
    assertEquals(hashes, [hashes[0], hashes[0], hashes[0]]);
  });
}

function waitForCatchUp(cluster: IdleCluster, node: SimNode): Promise<void> {
  const applied = (node: SimNode) => dataReplica(cluster, node)?.replica.appliedIndex ?? 0;
  return cluster.until(
    `${node.name} has caught up`,
    15_000,
    () => applied(node) > Math.max(...cluster.nodes.map(applied)) - 3,
  );
}

/** Lets all running replicas take a snapshot, which releases the older segments. */
async function releaseSegments(cluster: IdleCluster): Promise<void> {
  for (const { replica } of cluster.replicas()) replica.wantSnapshot();
  await cluster.run(300);
}

const stop = (cluster: IdleCluster, node: SimNode) =>
  cluster.scheduler.settle(new Promise<void>((resolve) => node.stop(resolve)));

Deno.test("a rolling restart under steady writes needs no snapshot", async () => {
  await withLoadedCluster(async (cluster, sent) => {
    for (const node of cluster.nodes) {
      await stop(cluster, node);
      await cluster.run(2000);
      await releaseSegments(cluster);
      node.start();
      await waitForCatchUp(cluster, node);
    }
    assertEquals(sent, []);
  });
});

Deno.test("a leader that has just restarted serves entries from before its snapshot", async () => {
  await withLoadedCluster(async (cluster, sent) => {
    const behind = cluster.nodes.find((node) => node !== cluster.findLeader(1))!;
    const others = cluster.nodes.filter((node) => node !== behind);
    behind.crash();
    await cluster.run(2500);
    await releaseSegments(cluster);
    for (const node of others) node.powerCut(false);
    for (const node of others) node.start();
    await cluster.until("a leader is elected", 5000, () => cluster.findLeader(1) !== undefined);
    behind.start();
    await waitForCatchUp(cluster, behind);
    assertEquals(sent, []);
  });
});

Deno.test("a follower gets one snapshot if the entries that it needs are damaged", async () => {
  await withLoadedCluster(async (cluster, sent) => {
    const leader = cluster.findLeader(1)!;
    const behind = cluster.nodes.find((node) => node !== leader)!;
    behind.crash();
    await cluster.run(2500);
    await releaseSegments(cluster);
    const [path, content] = [...leader.files()].filter(([path]) => path.endsWith(".retained"))
      .sort(([a], [b]) => a < b ? -1 : 1).at(-1)!;
    leader.replaceFile(path, content.with(20_000, content[20_000] ^ 1));
    behind.start();
    await waitForCatchUp(cluster, behind);
    assertEquals(sent, [leader.name]);
  });
});

Deno.test("a follower gets one snapshot if it is smaller than the missing entries", async () => {
  await withLoadedCluster(async (cluster, sent) => {
    const behind = cluster.nodes.find((node) => node !== cluster.findLeader(1))!;
    behind.crash();
    await cluster.run(12_000);
    // Later snapshots release the entries after the transferred one while it is being installed.
    behind.slowSyncs(300, 4000);
    behind.start();
    for (let i = 0; i < 12; i++) await releaseSegments(cluster);
    await waitForCatchUp(cluster, behind);
    assertEquals(sent.length, 1);
  });
});
