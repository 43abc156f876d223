// Tests snapshot catch-up when writes fill the log window faster than a snapshot can be written and
// sent. The leader must retain the log after the snapshot, or the follower would need new snapshots
// indefinitely.

import { assert } from "@std/assert";
import { type IdleCluster, withIdleCluster } from "./idle_cluster.ts";
import type { SimNode } from "./sim_node.ts";
import type { RunningReplica } from "./cluster_state.ts";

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
    const { incarnation, handler } = node.life!;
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
    const leader = cluster.nodes.find((node) => dataReplica(cluster, node)?.replica.isLeader)!;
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
