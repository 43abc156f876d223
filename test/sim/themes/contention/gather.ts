// Gathers the leaders of a simulated cluster before its workload starts.

import type { Scheduler } from "../../world/clock.ts";
import type { SimNode } from "../../world/sim_node.ts";

const GATHER_MS_MAX = 10_000;
const RETRY_MS = 250;

/** Fixes the placement, and makes `nodes[index]` lead every partition of which it has a voter. */
export async function gatherLeaders(
  scheduler: Scheduler,
  nodes: readonly SimNode[],
  index: number,
): Promise<void> {
  const { process, name } = nodes[index];
  const { api, topology, nodeId } = process!.running!.node;
  let nextMs = 0;
  await scheduler.runUntil("the leaders have gathered", GATHER_MS_MAX, () => {
    const isSet = topology.map.leaderPlacement === "gathered";
    const missing = topology.map.partitions.slice(1).filter(({ partition, replicas }) =>
      replicas.some((ref) => ref.nodeId === nodeId) && !api.leads(partition)
    );
    if (isSet && missing.length === 0) return true;
    if (scheduler.nowMs < nextMs) return false;
    nextMs = scheduler.nowMs + RETRY_MS;
    process!.incarnation.schedule(0, () => {
      if (!isSet) api.administration.placeLeaders("gathered", RETRY_MS);
      for (const { partition } of missing) api.transfers.transfer(partition, name, RETRY_MS);
    });
    return false;
  });
}
