// Polls a node's readiness and partition status over HTTP. The poll has a timeout and never throws:
// an unreachable node is reported as `silent`.

import type { ClusterView } from "../../src/node/service.ts";
import { authorize, requestLocal } from "./local_http.ts";

/** One node's view of a partition. */
export interface PartitionStatus {
  readonly partition: number;
  readonly term: number;
  /** Name of the leader, or undefined if the node knows of none. */
  readonly leader: string | undefined;
}

/** Result of polling a node. */
export interface Observation {
  readonly health: "ready" | "not ready" | "silent";
  readonly partitions: readonly PartitionStatus[];
  readonly view?: ClusterView;
}

const SILENT: Observation = { health: "silent", partitions: [] };

function listPartitions({ members, partitions }: ClusterView): PartitionStatus[] {
  const names = new Map(members.map((member) => [member.nodeId, member.name]));
  return partitions.map(({ partition, term, leaderNodeId }) => ({
    partition,
    term,
    leader: leaderNodeId ? names.get(leaderNodeId) ?? leaderNodeId.slice(0, 8) : undefined,
  }));
}

/** Returns whether the node at `address` reports that it is ready. */
export function reportsReady(address: string): Promise<boolean> {
  return requestLocal(address, "/health/ready").then(({ status }) => status === 200, () => false);
}

/** Polls the node at `address` (host:port). */
export async function observe(address: string): Promise<Observation> {
  try {
    const [ready, cluster] = await Promise.all([
      requestLocal(address, "/health/ready"),
      requestLocal(address, "/cluster", { headers: authorize() }),
    ]);
    const view: ClusterView | undefined = cluster.status === 200
      ? JSON.parse(cluster.body)
      : undefined;
    return {
      health: ready.status === 200 ? "ready" : "not ready",
      partitions: view === undefined ? [] : listPartitions(view),
      view,
    };
  } catch {
    return SILENT;
  }
}
