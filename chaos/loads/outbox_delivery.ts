// Waits, after the last heal, until an edge proxy has delivered its outbox.
//
// Time alone proves no fault, because a backlog may be long, a line narrow, and the machine busy. The
// wait therefore starts again with each delivered entry. Only a proxy that keeps forwarding writes
// to the cluster, and delivers nothing meanwhile, has failed to recover.

import { sleep } from "../base/sleep.ts";

const PAUSE_MS = 250;
/** Multiple of the patience after which the wait ends without a verdict. */
const GIVE_UP_FACTOR = 3;

/** The members of a proxy's report on its outbox that the runner reads. */
export interface OutboxStatus {
  readonly pending: number;
  readonly problem?: string;
}

export interface DeliveryProbes {
  /** Returns undefined if the proxy does not respond. */
  readOutbox(): Promise<OutboxStatus | undefined>;
  /** Sends a write through the proxy. Returns whether the cluster has acknowledged it. */
  forwardWrite(): Promise<boolean>;
  stopped(): boolean;
}

/**
 * Returns a description of the stall if the delivery has stalled for `patienceMs`.
 *
 * @throws Error if nothing is delivered, and the proxy may not be at fault
 */
export async function awaitDelivery(
  { readOutbox, forwardWrite, stopped }: DeliveryProbes,
  patienceMs: number,
): Promise<string | undefined> {
  let [leastPending, progressAtMs, forwardedCount] = [Infinity, performance.now(), 0];
  for (; !stopped(); await sleep(PAUSE_MS)) {
    const outbox = await readOutbox();
    if (outbox?.pending === 0) break;
    if (outbox !== undefined && outbox.pending < leastPending) {
      [leastPending, progressAtMs, forwardedCount] = [outbox.pending, performance.now(), 0];
      continue;
    }
    forwardedCount = outbox !== undefined && await forwardWrite() ? forwardedCount + 1 : 0;
    const stalledMs = performance.now() - progressAtMs;
    const stall = `the outbox delivered nothing for ${Math.round(stalledMs / 1000)} s after the ` +
      `last heal${outbox?.problem ? ` (${outbox.problem})` : ""}`;
    if (forwardedCount * PAUSE_MS >= patienceMs) {
      return `${stall}, although ${
        outbox!.pending
      } of its entries waited and writes were forwarded`;
    }
    if (stalledMs > GIVE_UP_FACTOR * patienceMs) throw new Error(stall);
  }
  return undefined;
}
