// Tests that cross-partition transactions are atomic and release their locks, even when the
// coordinator crashes.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

/** Returns `count` keys, each in a different partition. */
function spreadKeys(cluster: IdleCluster, count: number): string[] {
  const { api } = cluster.nodes[0];
  const keys = new Map<number, string>();
  for (let i = 0; keys.size < count; i++) {
    const partition = api.partitionOf(`k${i}`);
    if (!keys.has(partition)) keys.set(partition, `k${i}`);
  }
  return [...keys.values()];
}

function leaderOf(cluster: IdleCluster, key: string): SimNode {
  return cluster.findLeader(cluster.partitionOf(key))!;
}

/** Yields the transaction state of every running data replica. */
function* keptBy(cluster: IdleCluster) {
  for (const { process } of cluster.nodes) {
    for (const hosted of process?.running?.node.hosting.all() ?? []) {
      if (hosted.kind === "data") yield hosted.data.store.transactions;
    }
  }
}

function lockedCount(cluster: IdleCluster): number {
  return keptBy(cluster).reduce((sum, { locks }) => sum + locks.size, 0);
}

async function valuesOf(cluster: IdleCluster, node: SimNode, keys: string[]): Promise<string[]> {
  const values: string[] = [];
  for (const key of keys) {
    const response = await cluster.fetch(node, `/key/${key}?raw`);
    values.push(response.status === 200 ? await response.text() : String(response.status));
  }
  return values;
}

const puts = (keys: string[], value: string) => ({
  then: keys.map((key) => ({ op: "put", key, value })),
});

Deno.test("a cross-partition transaction commits through any node and leaves no state behind", async () => {
  await withIdleCluster({ nodes: 3, partitions: 6 }, async (cluster) => {
    const keys = spreadKeys(cluster, 4);
    for (const [i, node] of cluster.nodes.entries()) {
      const { status, json } = await cluster.post(node, "/txn", puts(keys, `v${i}`));
      assertEquals([status, json.succeeded, json.results.length], [200, true, 4]);
      assertEquals(await valuesOf(cluster, cluster.nodes[0], keys), keys.map(() => `v${i}`));
    }
    const failed = await cluster.post(cluster.nodes[1], "/txn", {
      if: [{ key: keys[2], value: "v0" }],
      ...puts(keys, "never"),
      else: [{ op: "get", key: keys[3] }],
    });
    assertEquals([failed.json.succeeded, failed.json.results[0].record.value], [false, "v2"]);
    await cluster.until(
      "all transaction state is released",
      5000,
      () => keptBy(cluster).every((one) => one.locks.size + one.committedCount === 0),
    );
  });
});

Deno.test("conflicting cross-partition transactions are serialized and most of them commit", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const keys = spreadKeys(cluster, 3);
    const statuses: number[] = [];
    for (let i = 0; i < 30; i++) {
      const node = cluster.nodes[i % 3];
      const then = keys.map((key) => ({ op: "increment", key }));
      node.process!.incarnation.run(async () => {
        const init = {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ then: i % 2 === 0 ? then : then.toReversed() }),
        };
        const response = await node.process!.handler!(
          new Request(`http://${node.config.http}/txn`, init),
        );
        statuses.push(response.status);
      });
    }
    await cluster.until("all transactions have returned", 5000, () => statuses.length === 30);
    const done = statuses.filter((status) => status === 200).length;
    assertEquals(await valuesOf(cluster, cluster.nodes[0], keys), keys.map(() => String(done)));
    assert(done > 20, `${statuses}`);
  });
});

Deno.test("participants resolve a transaction within two seconds of a coordinator crash at any step", async () => {
  await withIdleCluster({ nodes: 4, partitions: 8 }, async (cluster) => {
    const [coordinator, other] = cluster.nodes;
    const candidates = spreadKeys(cluster, 8);
    const seen = new Set<string>();
    for (let killAfterMs = 1; killAfterMs <= 10; killAfterMs += 1.5) {
      const keys = candidates.filter((key) => leaderOf(cluster, key) !== coordinator).slice(0, 3);
      await cluster.post(other, "/txn", puts(keys, "old"));
      const process = coordinator.process!;
      process.incarnation.run(() => {
        const body = JSON.stringify(puts(keys, "new"));
        const headers = { "content-type": "application/json" };
        void process.handler!(new Request("http://n0:80/txn", { method: "POST", headers, body }));
      });
      await cluster.run(killAfterMs);
      coordinator.crash();
      // Let messages in flight arrive before the two-second limit starts.
      await cluster.run(20);
      await cluster.until("no key is locked", 2000, () => lockedCount(cluster) === 0);
      const values = await valuesOf(cluster, other, keys);
      assertEquals(new Set(values).size, 1, `killed after ${killAfterMs} ms: ${values}`);
      seen.add(values[0]);
      coordinator.start();
      await cluster.settle();
    }
    assertEquals([...seen].sort(), ["new", "old"]);
  });
});
