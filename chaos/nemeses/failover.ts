// Observes a failover from the clients' side: after a fault has cut off a node, some other node
// acknowledges a write. Until then, a fault on the leader tests nothing but timeouts.

import { sleepUnlessAborted } from "../base/sleep.ts";
import type { RecordedCall } from "../workloads/types.ts";

export interface Failover {
  /** Whether another node acknowledged a write. */
  readonly isObserved: boolean;
  /** Whether writes stopped for a while, which suggests that the node was the leader. */
  readonly hasStalled: boolean;
  /** Time until that write was acknowledged. */
  readonly tookMs?: number;
}

/** Default wait for a failover. MongoDB needs 10 to 12 s to elect, with its usual timeouts. */
export const FAILOVER_TIMEOUT_MS = 20_000;
/** Shortest interruption of writes that counts as a stall. */
const STALL_MS = 400;
/** Time for which the fault stays after a failover, so that the old leader's data becomes stale. */
const OVERLAP_MS = 600;

/** Returns whether a call is a write that took effect. */
export function isAcknowledgedWrite({ kind, input, outcome, isRead }: RecordedCall): boolean {
  if (outcome?.type !== "ok") return false;
  if (isRead !== undefined) return !isRead;
  const { f = "" } = input as { readonly f?: string };
  const { status = 200 } = (outcome.output ?? {}) as { readonly status?: number };
  return status < 300 && !kind.startsWith("read") &&
    !["get", "read", "contains", "scan", "look"].includes(f);
}

export interface FailoverWatch {
  /** The growing history, with times on the clock `now`. */
  readonly calls: readonly RecordedCall[];
  readonly now: () => number;
  readonly stopped: () => boolean;
  /** Returns true while the system itself reports `node` as the leader of a partition. */
  readonly stillLeads: () => boolean;
  /** Returns true once the system reports another node as the leader. */
  readonly hasSuccessor?: () => boolean;
}

/**
 * Waits until a node other than `node` acknowledges a write that started after `sinceMs`, and a
 * little longer. A successor that has been elected by `timeoutMs` gets that time again, because it may
 * have to catch up. Returns undefined if the run ends first.
 */
export async function awaitFailover(
  node: string,
  sinceMs: number,
  timeoutMs: number,
  { calls, now, stopped, stillLeads, hasSuccessor }: FailoverWatch,
): Promise<Failover | undefined> {
  const firstAckMs = () => {
    let firstMs = Infinity;
    for (let i = calls.length - 1; i >= 0 && calls[i]!.atMs >= sinceMs; i--) {
      const call = calls[i]!;
      if (call.node !== node && isAcknowledgedWrite(call)) {
        firstMs = Math.min(firstMs, call.doneMs!);
      }
    }
    return firstMs;
  };
  const isObserved = () => firstAckMs() < Infinity && !stillLeads();
  await sleepUnlessAborted(sinceMs + timeoutMs - now(), () => stopped() || isObserved());
  if (hasSuccessor?.()) await sleepUnlessAborted(timeoutMs, () => stopped() || isObserved());
  if (!isObserved()) return stopped() ? undefined : { isObserved: false, hasStalled: true };
  await sleepUnlessAborted(OVERLAP_MS, stopped);
  const tookMs = firstAckMs() - sinceMs;
  return { isObserved: true, hasStalled: tookMs >= STALL_MS, tookMs };
}
