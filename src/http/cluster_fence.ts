// The headers with which an edge proxy forwards a request (`docs/internals/private-api.md`).
//
// - The request is fenced to one cluster. A change of DNS or of a load balancer can lead the
//   proxy's next connection to another cluster, while its older connections still work.
// - The response echoes that header, which tells it from that of a portal or a gateway.
// - A PUT or a DELETE travels as a POST, which nginx never resends.

import type { RequestEnvironment, RequestHandler } from "./access/mod.ts";
import { problem } from "./problem.ts";

/** In a request, the ID of the only cluster that may serve it. In a rejection, the node's own. */
export const CLUSTER_HEADER = "pontoon-cluster";
/** The method that a POST stands for. A browser lets no page set a header that starts with Sec-. */
const METHOD_HEADER = "sec-pontoon-method";
/** Suffix of the cluster ID in such a POST. A node of 0.10.0 rejects it, and so runs no POST. */
const AS_POST = ";post";
/** The parameter of `Accept` with which `GET /cluster` says whether all members know the above. */
export const ASKS_FOR_PROXIES = ";proxy=true";

export const MISDIRECTED_STATUS = 421;

export function mayTravelAsPost(method: string | null): boolean {
  return method === "PUT" || method === "DELETE";
}

/** Adds the headers for one cluster, and with `asPost` those of a POST that stands for `method`. */
export function addFence(headers: Headers, clusterId: string, method: string, asPost: boolean) {
  headers.set(CLUSTER_HEADER, asPost ? clusterId + AS_POST : clusterId);
  if (asPost) headers.set(METHOD_HEADER, method);
}

/** Returns a rejection if a request is meant for another cluster. */
export function rejectOtherCluster(
  { headers, method }: Request,
  { clusterId }: { readonly clusterId: string },
): Response | undefined {
  // `has` caches the headers for the handler (see `RequestHeaders`).
  if (!headers.has(CLUSTER_HEADER)) return undefined;
  const named = headers.get(CLUSTER_HEADER);
  // If a gateway has removed the method's header, the request is still a POST, and must not run.
  if (named === clusterId || named === clusterId + AS_POST && method !== "POST") return undefined;
  return problem("misdirected", "This node is not in the cluster that Pontoon-Cluster names", {
    headers: { [CLUSTER_HEADER]: clusterId || "unknown" },
  });
}

/** Wraps the entry of a node's API. It restores a forwarded method, and marks the response. */
export function acceptForwarded(next: RequestHandler): RequestHandler {
  const serve = async (request: Request, environment: RequestEnvironment | undefined) => {
    const named = request.headers.get(CLUSTER_HEADER)!;
    const method = request.headers.get(METHOD_HEADER);
    // A new `Request` would lose the server's own handling of the body and of disconnects.
    if (request.method === "POST" && mayTravelAsPost(method)) {
      Object.defineProperty(request, "method", { value: method });
    }
    const response = await next(request, environment);
    // With this status, the header means that the node is in another cluster.
    if (response.status !== MISDIRECTED_STATUS) response.headers.set(CLUSTER_HEADER, named);
    return response;
  };
  return (request, environment) =>
    (request.headers.has(CLUSTER_HEADER) ? serve : next)(request, environment);
}
