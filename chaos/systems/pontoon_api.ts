// Minimal client for Pontoon's cluster administration API.

const ASK_TIMEOUT_MS = 2000;
const CHANGE_TIMEOUT_MS = 10_000;

/** The fields of `GET /cluster` that the chaos runner uses. */
export interface ClusterView {
  readonly epoch: number;
  readonly version: string;
  readonly members: readonly {
    readonly nodeId: string;
    readonly name: string;
    readonly peer: string;
    /** `active`, `draining`, `drained` or `leaving`. */
    readonly state: string;
  }[];
  readonly partitions: readonly {
    readonly partition: number;
    readonly term: number;
    readonly leaderNodeId?: string;
    readonly health: string;
    readonly replicas: readonly { readonly nodeId: string; readonly role: string }[];
  }[];
  readonly moves?: readonly unknown[];
  readonly leaderPlacement?: { readonly placement: string };
}

/** Fetches `GET /cluster`. Rejects if the node does not respond. */
export async function clusterView(http: string): Promise<ClusterView> {
  const response = await fetch(`http://${http}/cluster`, {
    signal: AbortSignal.timeout(ASK_TIMEOUT_MS),
  });
  return await response.json();
}

/**
 * Posts an admin request and returns whether it was accepted. Rejects if the node does not respond.
 */
export async function postAdminRequest(
  http: string,
  path: string,
  body: unknown,
): Promise<boolean> {
  const response = await fetch(`http://${http}${path}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(CHANGE_TIMEOUT_MS),
  });
  await response.body?.cancel();
  return response.ok;
}
