// A new leader gives each lease back the time since its partition's last entry (invariant:
// steady-time). This check bounds that time at every moment, so that it need not wait for a leader
// to fail at the worst one.

import { replicasOf } from "../world/cluster_state.ts";
import { type GroundTruth, isHealthy } from "./ground_truth.ts";

/** The documented time by which a change of leader may extend a lease. */
export const LEASE_EXTENSION_MS_MAX = 5000;
/** Allowance for a leader whose clock drifts or slews, and for the commit. */
const SLACK_MS = 2000;

export class LeaseCheck {
  readonly #truth: GroundTruth;
  readonly #measureAffectedMs: (partition: number) => number;
  /** The state of each partition with a lease, and the time since which it has not changed. */
  #idle = new Map<number, { state: string; sinceMs: number }>();

  /** @param measureAffectedMs returns the total time for which faults have affected a partition */
  constructor(truth: GroundTruth, measureAffectedMs: (partition: number) => number) {
    this.#truth = truth;
    this.#measureAffectedMs = measureAffectedMs;
  }

  /** Samples the leaders, and describes a lease that a change of leader would extend too far. */
  find(): string | undefined {
    const { cluster: { nodes }, nowMs } = this.#truth;
    const earlier = this.#idle;
    this.#idle = new Map();
    for (const hosted of replicasOf(nodes.filter(isHealthy))) {
      const { partition, replica } = hosted;
      if (hosted.kind !== "data" || !replica.isLeader || !hosted.machine.store.hasLeases) continue;
      if (!this.#truth.hasMajority(partition, (node) => isHealthy(node) && !node.isLowOnSpace)) {
        continue;
      }
      const state = `${replica.term} ${replica.appliedIndex} ${this.#measureAffectedMs(partition)}`;
      const last = earlier.get(partition);
      const sinceMs = last?.state === state ? last.sinceMs : nowMs;
      this.#idle.set(partition, { state, sinceMs });
      if (nowMs - sinceMs <= LEASE_EXTENSION_MS_MAX + SLACK_MS) continue;
      return `a new leader of partition ${partition} would extend its leases by ` +
        `${Math.round(nowMs - sinceMs)} ms`;
    }
    return undefined;
  }
}
