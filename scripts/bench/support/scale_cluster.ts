// Starts three-node clusters with balanced leaders for `bench scale`.

import type { ClusterView } from "../../../src/node/service.ts";
import { clusterView, TestCluster, type TestNode } from "../../support/cluster.ts";
import { until } from "../../support/wait.ts";
import { fixLeaders } from "../runner/systems.ts";

/** Starts three nodes and waits until leadership is balanced. */
export async function startEven(partitions: number): Promise<TestCluster> {
  // The growth benchmark reads info-level messages from the logs.
  const cluster = TestCluster.start({ nodes: 3, partitions, flags: ["--log-level", "info"] });
  await cluster.ready(60_000);
  await fixLeaders(`http://${cluster.nodes[0].http}/cluster`, "spread");
  await until("leaders are balanced", 60_000, async () => {
    const counts = await leaderCounts(cluster.nodes[0]);
    return Math.max(...counts) - Math.min(...counts) <= (partitions < 3 ? 1 : 2);
  });
  return cluster;
}

export function viewOf(node: TestNode): Promise<ClusterView> {
  return until(`${node.name} responds`, 10_000, () => clusterView(node.http));
}

async function leaderCounts(node: TestNode): Promise<number[]> {
  const view = await viewOf(node);
  return view.members.map(({ nodeId }) =>
    view.routing.filter(({ leader }) => leader === nodeId).length
  );
}
