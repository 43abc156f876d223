// Long poll that waits for a waiter to reach the head of its queue. The node removes the waiter if
// the client disconnects during the poll (invariant: waiter-ends-with-connection).

import type { CallExecutor } from "../calls/call_executor.ts";
import { coordinationPrefix } from "../../base/lock_keys.ts";
import type { Revision } from "../types.ts";

/** Duration of one long poll, which is also how long a node that hangs goes unnoticed. */
const WAIT_MS = 5000;

/**
 * Result of a poll: `front` if the waiter is at the head, `waiting` if it must poll again, and
 * `unable` if the cluster's feature level does not support long polls. After `abandoned`, the
 * entry must not be used: the node that had the poll removes it once it notices the disconnect.
 */
export type WaitResult = "front" | "waiting" | "unable" | "abandoned";

/** Waits for up to `WAIT_MS` until the waiter with this fencing token is at the head. */
export async function waitForTurn(
  caller: CallExecutor,
  kind: string,
  name: string,
  token: Revision,
  signal: AbortSignal,
): Promise<WaitResult> {
  if (!caller.routing.takesCalls) return "unable";
  const route = `/${kind}/wait`;
  const abandoned = new AbortController();
  try {
    const response = await caller.call({
      method: "POST",
      route,
      target: route,
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ name, token, wait: WAIT_MS / 1000, leave: true }),
      partition: caller.routing.partitionOf(coordinationPrefix(kind, name)),
      kind: "read",
      waitMs: WAIT_MS,
      onLostResponse: () => abandoned.abort(),
    }, { signal: AbortSignal.any([signal, abandoned.signal]), timeoutMs: 4 * WAIT_MS });
    return (response.document as { front: boolean }).front ? "front" : "waiting";
  } catch (error) {
    if (abandoned.signal.aborted) return "abandoned";
    throw error;
  }
}
