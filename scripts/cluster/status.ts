// Derives cluster readiness and the one-line status summary from the nodes' states.

import type { ClusterView } from "../../src/node/service.ts";
import type { PartitionStatus } from "./poll_status.ts";

export type NodeState = "starting" | "ready" | "not ready" | "unresponsive" | "paused" | "ended";

export interface NodeStatus {
  readonly name: string;
  /** Process ID, or undefined if the process failed to start. */
  readonly pid: number | undefined;
  readonly state: NodeState;
  /** The node's view of its partitions. Empty if it did not respond. */
  readonly partitions: readonly PartitionStatus[];
  readonly view?: ClusterView;
}

function partitionIds(nodes: readonly NodeStatus[]): number[] {
  return [...new Set(nodes.flatMap((node) => node.partitions.map(({ partition }) => partition)))];
}

/**
 * Returns the highest-term view of the partition that has a leader, or undefined if there is none.
 */
function newestView(nodes: readonly NodeStatus[], partition: number): PartitionStatus | undefined {
  let newest: PartitionStatus | undefined;
  for (const node of nodes) {
    const view = node.partitions.find((one) => one.partition === partition);
    if (view?.leader !== undefined && view.term > (newest?.term ?? -1)) newest = view;
  }
  return newest;
}

/**
 * Returns whether all nodes are ready, a data partition exists, and every partition has a leader.
 * If the nodes require tokens, the launcher may be unable to see any partition.
 */
export function isReady(nodes: readonly NodeStatus[], requiresTokens = false): boolean {
  const ids = partitionIds(nodes);
  return nodes.every((node) => node.state === "ready") &&
    (ids.length > 1 || requiresTokens && ids.length === 0) &&
    ids.every((id) => newestView(nodes, id) !== undefined);
}

/** Formats each node's state and the number of data partitions that it leads. */
export function statusLine(nodes: readonly NodeStatus[]): string {
  const states = nodes.map(({ name, state }) => `${name} ${state}`).join(", ");
  const leaders = partitionIds(nodes).filter((id) => id !== 0).map((id) =>
    newestView(nodes, id)?.leader
  );
  if (leaders.length === 0) return `status: ${states}`;
  const counts = [...nodes.map(({ name }) => name), undefined].map((name) => ({
    name: name ?? "none",
    count: leaders.filter((leader) => leader === name).length,
  })).filter(({ name, count }) => name !== "none" || count > 0);
  const words = counts.map(({ name, count }) => `${name} ${count}`).join(", ");
  const noun = leaders.length === 1 ? "partition" : "partitions";
  return `status: ${states} | leaders of ${leaders.length} ${noun}: ${words}`;
}
