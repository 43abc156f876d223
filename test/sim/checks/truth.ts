// Truth: the tolerance that a node reports is never above the real one. A voter counts while it runs
// and stores the entries that it lacks.

import type { SimNode } from "../world/sim_node.ts";
import { type GroundTruth, measureMargin, STUCK_MS, type Voter } from "./ground_truth.ts";
import type { Prober } from "./prober.ts";

/** Age of the reports that a node may use. */
const REPORT_AGE_MS_MAX = 3000;
/** Time in which a leader sends entries again to a follower that has paused. */
const FIRST_ENTRY_MS = 500;

export class TruthCheck {
  readonly #truth: GroundTruth;
  readonly #prober: Prober;
  /** Last time that the cluster really tolerated each number of failures. */
  readonly #toleratedMs: number[] = [];

  constructor(truth: GroundTruth, prober: Prober) {
    this.#truth = truth;
    this.#prober = prober;
  }

  #counts = ({ replica }: Voter): boolean =>
    replica !== undefined && this.#truth.measureStuckMs(replica) < STUCK_MS;

  sample(): void {
    const truth = this.#truth;
    const margins = truth.groups.map((id) => measureMargin(truth.listVoterSets(id), this.#counts));
    // Before the first configurations are known, the margin is infinite.
    const tolerated = Math.min(truth.cluster.nodes.length, ...margins);
    for (let count = 0; count <= tolerated; count++) this.#toleratedMs[count] = truth.nowMs;
  }

  /** Asks `node` for the cluster's tolerance, and describes a claim that is too high. */
  async findOverstatement(node: SimNode): Promise<string | undefined> {
    const truth = this.#truth;
    const fromMs = truth.nowMs - REPORT_AGE_MS_MAX;
    const status = await this.#prober.getJson(node, "/cluster/status");
    // A voter may have returned since the last sample.
    this.sample();
    const told: number = status?.tolerates?.node.failures ?? -1;
    if (told < 0 || this.#toleratedMs[told] >= fromMs) return undefined;
    // A voter that has just resumed looks stuck until its first entry arrives.
    const { scheduler } = truth.cluster.network;
    await new Promise<void>((resolve) => scheduler.schedule(FIRST_ENTRY_MS, resolve));
    this.sample();
    if (this.#toleratedMs[told] >= fromMs) return undefined;
    const weakest = truth.groups.find((id) =>
      measureMargin(truth.listVoterSets(id), this.#counts) < told
    );
    return `${node.name} reports that ${told} nodes may fail, but not for ${
      this.#describe(weakest)
    }`;
  }

  /** Describes a group that would lose its majority with `node`, if that claims to be stoppable. */
  async findUnsafeStop(node: SimNode): Promise<string | undefined> {
    const truth = this.#truth;
    const findDependent = () =>
      truth.groups.find((partition) => {
        const sets = truth.listVoterSets(partition);
        return measureMargin(sets, this.#counts) >= 0 &&
          measureMargin(sets, (voter) => voter.node !== node && this.#counts(voter)) < 0;
      });
    const before = findDependent();
    if (before === undefined) return undefined;
    const verdict = await this.#prober.getJson(node, "/health/stoppable");
    if (verdict?.stoppable !== true || findDependent() !== before) return undefined;
    return `${node.name} reports that it is safe to stop, but not for ${this.#describe(before)}`;
  }

  #describe(partition: number | undefined): string {
    if (partition === undefined) return "the groups at the time of the request";
    const stuck = this.#truth.listVoterSets(partition).flat()
      .filter((voter) => voter.replica && !this.#counts(voter)).map(({ node }) => node.name);
    return this.#truth.describe(partition) + (stuck.length > 0 ? `, where ${stuck} is stuck` : "");
  }
}
