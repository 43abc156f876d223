// Fences the requests of an edge proxy to one cluster. A change of DNS or of a load balancer can lead
// the proxy's next connection to another cluster, while its older connections still work.

import { problem } from "./problem.ts";

/** In a request, the ID of the only cluster that may serve it. In a rejection, the node's own. */
export const CLUSTER_HEADER = "pontoon-cluster";

/** Returns a rejection if a request is meant for another cluster. */
export function rejectOtherCluster(
  { headers }: Request,
  service: { readonly clusterId: string },
): Response | undefined {
  // `has` caches the headers for the handler (see `RequestHeaders`).
  if (!headers.has(CLUSTER_HEADER) || headers.get(CLUSTER_HEADER) === service.clusterId) {
    return undefined;
  }
  return problem("misdirected", "This node is not in the cluster that Pontoon-Cluster names", {
    headers: { [CLUSTER_HEADER]: service.clusterId || "unknown" },
  });
}
