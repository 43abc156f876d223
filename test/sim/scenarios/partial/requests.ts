// Requests with which the tests of partial failures check that a node serves its partitions.

import type { IdleCluster } from "../../idle_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

export const nodeOf = (node: SimNode) => node.process!.running!.node;

/** Returns one key of each data partition, by partition. */
export function keysOf(cluster: IdleCluster): Map<number, string> {
  const { api, topology } = nodeOf(cluster.nodes.find(({ process }) => process?.running)!);
  const keys = new Map<number, string>();
  for (let i = 0; keys.size < topology.map.partitions.length - 1; i++) {
    if (!keys.has(api.partitionOf(`k${i}`))) keys.set(api.partitionOf(`k${i}`), `k${i}`);
  }
  return keys;
}

/** Changes the cluster map through `node`, and returns the status. */
export async function changeMap(cluster: IdleCluster, node: SimNode): Promise<number> {
  const headers = { "content-type": "application/json", "pontoon-timeout-ms": "2000" };
  const init = { method: "POST", headers, body: `{"preferredZone":null}` };
  return (await cluster.fetch(node, "/cluster/partitions/1/zone", init)).status;
}

/** Writes to every group through every node, so that all disks sync, and ignores the responses. */
export async function writeFor(cluster: IdleCluster, durationMs: number): Promise<void> {
  const keys = [...keysOf(cluster).values()];
  for (let i = 0; i < durationMs / 500; i++) {
    for (const [n, { process, config }] of cluster.nodes.entries()) {
      const url = `http://${config.http}/key/${keys[(i + n) % keys.length]}`;
      process?.incarnation.run(() => {
        process.handler!(new Request(url, { method: "PUT", body: "load" }));
      });
    }
    await cluster.run(500);
  }
}

/**
 * Writes and reads the given partitions through `node`. Partition 0 stands for an admin request. If
 * all data partitions are given, it also scans them and runs a transaction across them. Returns the
 * failures.
 */
export async function findUnserved(
  cluster: IdleCluster,
  node: SimNode,
  partitions: readonly number[],
): Promise<string[]> {
  const failures: string[] = [];
  const expect = (what: string, status: number) => {
    if (status >= 300) failures.push(`${node.name}: ${what} returned ${status}`);
  };
  const keys = keysOf(cluster);
  for (const partition of partitions) {
    if (partition === 0) {
      expect("a change of the map", await changeMap(cluster, node));
      continue;
    }
    const path = `/key/${keys.get(partition)}`;
    const put = await cluster.fetch(node, path, { method: "PUT", body: node.name });
    expect(`a write to partition ${partition}`, put.status);
    expect(`a read of partition ${partition}`, (await cluster.fetch(node, path)).status);
  }
  if (keys.keys().every((partition) => partitions.includes(partition))) {
    const then = [...keys.values()].map((key) => ({ op: "put", key, value: "v" }));
    expect("a transaction", (await cluster.post(node, "/txn", { then })).status);
    expect("a scan", (await cluster.fetch(node, "/keys?prefix=k")).status);
  }
  return failures;
}
