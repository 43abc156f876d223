// Tests recovery around snapshots on simulated clusters without tiering: crashes while a snapshot
// is taken, and replicas that have lost their state but not their log.

import { assert, assertEquals } from "@std/assert";
import { WAL_REPLAY_PIECE_BYTES } from "../../../../src/base/limits.ts";
import { type IdleOptions, ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { hostedOn, PARTITION, pathsOn, TieredPartition } from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

function withPartition(
  options: Partial<IdleOptions>,
  body: (partition: TieredPartition, nodes: SimNode[]) => Promise<void>,
): Promise<void> {
  const all = { nodes: 3, partitions: 1, ...options };
  return ignoringProcessExit(() =>
    withIdleCluster(all, (cluster) => body(new TieredPartition(cluster), cluster.nodes))
  );
}

async function takeSnapshot(partition: TieredPartition, node: SimNode): Promise<void> {
  await partition.on(node, () => hostedOn(node)!.replica.wantSnapshot());
  await partition.cluster.run(300);
}

Deno.test("a sole replica keeps its state if power fails at any disk call of a snapshot", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    for (let call = 1, hasCrashed = true; hasCrashed; call++) {
      await partition.fill(range(0, 10));
      let calls = 0;
      node.onDiskCall = () => void (++calls === call && node.powerCut(false));
      await takeSnapshot(partition, node);
      node.onDiskCall = undefined;
      hasCrashed = calls >= call;
      assert(hasCrashed || call > 5, `a snapshot took only ${calls} disk calls`);
      if (!hasCrashed) node.powerCut(false);
      partition.cluster.scheduler.schedule(0, () => node.start());
      await partition.cluster.until("a start", 5000, () => hostedOn(node) !== undefined);
      assert(!hostedOn(node)!.replica.awaitingSnapshot, `the state was lost at call ${call}`);
      await partition.assertWhole();
    }
  });
});

Deno.test("an idle follower releases its log after a crash left a snapshot unrecorded", async () => {
  await withPartition({}, async (partition, nodes) => {
    await partition.fill(range(0, 10));
    const follower = nodes.find((node) => node !== partition.leader)!;
    follower.onDiskCall = ({ kind, path }) => {
      if (kind === "sync-directory" && path === "snapshots") follower.crash();
    };
    await takeSnapshot(partition, follower);
    follower.onDiskCall = undefined;
    await partition.catchUp(follower);
    const { replica, snapshots } = hostedOn(follower)!;
    assert(replica.logBytes > 0 && snapshots.latest?.point.index === replica.appliedIndex);
    await takeSnapshot(partition, follower);
    assertEquals(replica.logBytes, 0);
  });
});

Deno.test("a follower that lost its state loads a snapshot from far ahead in its log", async () => {
  await withPartition({ logWindowBytes: 4096 }, async (partition, nodes) => {
    await partition.fill(range(0, 10));
    const follower = nodes.find((node) => node !== partition.leader)!;
    for (const node of nodes) node.reconfigure({ snapshotLogBytes: 2 ** 30 });
    follower.crash();
    await partition.catchUp(follower);
    await takeSnapshot(partition, follower);
    // The core hands these entries to the replica in several batches.
    const value = new Uint8Array(2 ** 20);
    for (let i = 0; i < 10; i++) {
      await partition.write([{ kind: "put", key: "big", value, contentType: "a/b" }]);
    }
    await partition.write([{ kind: "delete", key: "big" }]);
    await partition.fill([]);
    await takeSnapshot(partition, partition.leader!);
    follower.crash();
    const [path] = pathsOn(follower, `snapshots/${PARTITION}-`);
    follower.flipBit(path, 1000);
    await partition.assertWhole();
  });
});

Deno.test("a restart applies the log while reading it, and takes no snapshot meanwhile", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    const restart = async (snapshotLogBytes: number) => {
      node.powerCut(false);
      node.reconfigure({ snapshotLogBytes });
      partition.cluster.scheduler.schedule(0, () => node.start());
      await partition.cluster.run(5000);
    };
    await partition.fill(range(0, 10));
    await takeSnapshot(partition, node);
    await restart(2 ** 30);
    const value = new Uint8Array(2 ** 20);
    for (let written = 0; written < 2.5 * WAL_REPLAY_PIECE_BYTES; written += value.length) {
      await partition.write([{ kind: "put", key: "big", value, contentType: "a/b" }]);
    }
    const { appliedIndex } = hostedOn(node)!.replica;
    const indexes = new Set<number>();
    node.onDiskCall = ({ path }) => {
      const index = /snapshots\/1-(\d{16}).*\.tmp$/.exec(path)?.[1];
      if (index !== undefined) indexes.add(Number(index));
    };
    await restart(2 ** 20);
    // The node starts while it applies the last piece.
    const readIndex = appliedIndex - WAL_REPLAY_PIECE_BYTES / value.length;
    assert(indexes.size > 0 && Math.min(...indexes) >= readIndex, [...indexes].join());
  });
});
