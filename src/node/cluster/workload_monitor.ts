// Hysteresis that decides whether cross-partition transactions dominate the cluster's workload. It
// runs on the meta group's leader, and the decision is recorded in the cluster map.
//
// Transactions are fastest if one node leads all their partitions, and other requests if every node
// leads its share. So leaders gather after 10 s of transactions and spread after 30 s without them,
// but never within a minute of the last change (invariant: placement-is-damped).

import type { NodeId } from "../../base/ids.ts";
import type { Traffic } from "../routing/leader_discovery.ts";

/** Length of a sample, which is also the interval at which the members are polled. */
const SAMPLE_MS = 2000;
/**
 * Share of the requests from which transactions dominate. With spread leaders, a transaction costs
 * about as much as four other requests. Gathered leaders stay down to half of this share.
 */
const DOMINANT_SHARE = 0.2;
/** Number of requests up to which a sample counts as idle. */
const IDLE_REQUESTS_MAX = 20;
const GATHER_AFTER_MS = 10_000;
const SPREAD_AFTER_MS = 30_000;
const CHANGE_INTERVAL_MS_MIN = 60_000;

export class WorkloadMonitor {
  /** The decision in the map, and the time at which this node first saw it. */
  #recorded: { value: boolean | undefined; sinceMs: number } = {
    value: undefined,
    sinceMs: -Infinity,
  };
  /** The counts at the last sample. Undefined unless this node leads the meta group. */
  #counts: ReadonlyMap<NodeId, Traffic> | undefined;
  #nextSampleMs = 0;
  /** Total length of the dominated samples since the last sample of other requests. */
  #dominatedMs = 0;
  #lastDominatedMs = 0;

  /** Notes the map's decision. Every node calls this, so that a new meta leader knows its age. */
  follow(recorded: boolean | undefined, isLeading: boolean, nowMs: number): void {
    if (recorded !== this.#recorded.value) this.#recorded = { value: recorded, sinceMs: nowMs };
    if (isLeading) return;
    this.#counts = undefined;
    this.#dominatedMs = 0;
  }

  /** Takes a sample if one is due. Returns a decision if it differs from the map's. */
  sample(counts: ReadonlyMap<NodeId, Traffic>, nowMs: number): boolean | undefined {
    if (nowMs < this.#nextSampleMs) return undefined;
    this.#nextSampleMs = nowMs + SAMPLE_MS;
    if (this.#counts === undefined) this.#lastDominatedMs = nowMs;
    const { requests, transactions } = sumGrowth(this.#counts ?? counts, counts);
    this.#counts = new Map(counts);
    const { value: isGathered = false, sinceMs } = this.#recorded;
    const share = isGathered ? DOMINANT_SHARE / 2 : DOMINANT_SHARE;
    if (transactions > IDLE_REQUESTS_MAX && transactions >= share * requests) {
      this.#dominatedMs += SAMPLE_MS;
      this.#lastDominatedMs = nowMs;
    } else if (transactions < share * requests && requests > IDLE_REQUESTS_MAX) {
      this.#dominatedMs = 0;
    }
    const hasEnded = nowMs - this.#lastDominatedMs >= SPREAD_AFTER_MS;
    if (hasEnded) this.#dominatedMs = 0;
    const isDue = isGathered ? hasEnded : this.#dominatedMs >= GATHER_AFTER_MS;
    return isDue && nowMs - sinceMs >= CHANGE_INTERVAL_MS_MIN ? !isGathered : undefined;
  }
}

/** Sums the growth of the nodes' counts, except for the nodes that are new or have restarted. */
function sumGrowth(
  before: ReadonlyMap<NodeId, Traffic>,
  after: ReadonlyMap<NodeId, Traffic>,
): Traffic {
  const sum = { requests: 0, transactions: 0 };
  for (const [nodeId, { requests, transactions }] of after) {
    const last = before.get(nodeId);
    if (last === undefined || requests < last.requests || transactions < last.transactions) {
      continue;
    }
    sum.requests += requests - last.requests;
    sum.transactions += transactions - last.transactions;
  }
  return sum;
}
