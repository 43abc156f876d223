// Measures how long a partition takes to load from a snapshot and to replicate to a new node,
// depending on its contents.

import { randomBytes } from "node:crypto";
import { Redis } from "ioredis";
import { clusterView, isReady, TestCluster, type TestNode } from "../../support/cluster.ts";
import { until } from "../../support/wait.ts";

/** A low snapshot threshold, so that almost nothing remains in the log. */
const SNAPSHOT_LOG_BYTES = 1024 ** 2;
/** Padding that fills the log. It is random so that it does not compress. */
const PADDING = randomBytes(SNAPSHOT_LOG_BYTES / 2);
const TIMEOUT_MS = 60_000;

async function partitionAt({ http }: TestNode) {
  const view = await clusterView(http);
  return view?.partitions.find(({ partition }) => partition === 1);
}

/**
 * Overwrites a padding key until the node takes a new snapshot, and returns the snapshot's size.
 */
async function snapshot(node: TestNode, redis: Redis): Promise<number> {
  const before = (await partitionAt(node))?.snapshotBytes;
  return await until("a new snapshot exists", TIMEOUT_MS, async () => {
    await redis.set("padding", PADDING);
    const after = (await partitionAt(node))?.snapshotBytes;
    return after !== before ? after : undefined;
  });
}

async function timed(what: string, isDone: () => Promise<boolean>): Promise<number> {
  const startedMs = performance.now();
  await until(what, TIMEOUT_MS, isDone);
  return performance.now() - startedMs;
}

async function measureTransfer(fill: (redis: Redis) => Promise<void>) {
  await using cluster = TestCluster.start({
    nodes: 1,
    redis: true,
    flags: ["--snapshot-log-bytes", String(SNAPSHOT_LOG_BYTES)],
  });
  await cluster.ready();
  const [node] = cluster.nodes;
  const redis = new Redis(node.redis.plain);
  await fill(redis);
  const megabytes = await snapshot(node, redis) / 1e6;
  redis.disconnect();
  await cluster.kill(node);
  cluster.spawn(node);
  const startMs = await timed("the node is ready", () => isReady(node.http));
  const other = cluster.join("n2", node);
  const moveMs = await timed("the new node has caught up", async () => {
    const [from, to] = [await partitionAt(node), await partitionAt(other)];
    return from !== undefined && to !== undefined && to.appliedIndex >= from.commitIndex;
  });
  return { megabytes, startMs, moveMs };
}

/** Returns one row per fill function. The first serves as the baseline for the per-MB columns. */
export async function measureSnapshotTransfer(
  fills: Readonly<Record<string, (redis: Redis) => Promise<void>>>,
): Promise<Record<string, unknown>[]> {
  const rows: Record<string, unknown>[] = [];
  let bare: { readonly startMs: number; readonly moveMs: number } | undefined;
  for (const [name, fill] of Object.entries(fills)) {
    const { megabytes, startMs, moveMs } = await measureTransfer(fill);
    bare ??= { startMs, moveMs };
    rows.push({
      "a partition of": name,
      "snapshot MB": megabytes.toFixed(1),
      "start ms": Math.round(startMs),
      "move ms": Math.round(moveMs),
      "start ms a MB": ((startMs - bare.startMs) / megabytes).toFixed(1),
      "move ms a MB": ((moveMs - bare.moveMs) / megabytes).toFixed(1),
    });
  }
  return rows;
}
