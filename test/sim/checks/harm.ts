// No harm: a group has a majority if a majority of the voters that it had when it was last whole
// have never failed since. Doing nothing would have kept that majority, so a move must keep it too.
//
// The check does not wait for the second failure. While a group keeps a voter whose machine has been
// off since then, it assumes the worst: that every voter which the group has gained fails now.

import type { PartitionId } from "../../../src/base/ids.ts";
import { FAILOVER_MS, findCore } from "../faults/outages.ts";
import type { SimNode, SimProcess } from "../world/sim_node.ts";
import { type GroundTruth, isResponsive, measureMargin, type Voter } from "./ground_truth.ts";
import { countWaiver } from "./tally.ts";

/** A voter of a group that was whole. */
interface Original {
  readonly node: SimNode;
  /** The process that has run without a fault since then, or undefined after a fault. */
  process: SimProcess | undefined;
}

interface Baseline {
  /** Last time that all voters worked. */
  readonly wholeMs: number;
  readonly sets: readonly (readonly Original[])[];
}

export class HarmCheck {
  readonly #truth: GroundTruth;
  readonly #baselines = new Map<PartitionId, Baseline>();

  /** Last time that each machine had a process. */
  readonly #ranMs = new Map<SimNode, number>();

  constructor(truth: GroundTruth) {
    this.#truth = truth;
  }

  /** Samples the groups, and describes one whose majority a move has cost, unless it is `operated`. */
  find(operated: ReadonlySet<PartitionId>): string | undefined {
    const truth = this.#truth;
    const { network, nodes } = truth.cluster;
    // A node can free enough of a disk that a fault has shrunk, and is then as good as any other.
    const hasRoom = (node: SimNode) =>
      node.hasDiskFault ? !node.isLowOnSpace : !node.isShortOfSpace;
    const running = nodes.filter((node) => isResponsive(node) && hasRoom(node));
    const working = findCore(running, network.listFaultyLinks(Infinity));
    const works = ({ node, replica }: Voter) => replica !== undefined && working.includes(node);
    for (const node of nodes) if (node.process !== undefined) this.#ranMs.set(node, truth.nowMs);
    for (const partition of truth.groups) {
      const sets = truth.listVoterSets(partition);
      const last = this.#baselines.get(partition);
      const wholeMs = sets.flat().every(works) ? truth.nowMs : last?.wholeMs ?? -Infinity;
      // A change that takes effect before anybody can know of the failure is not harm.
      if (truth.nowMs - wholeMs <= FAILOVER_MS) {
        // A voter that has restarted since the group was whole has failed, even if it works again.
        const hasFailed = ({ node }: Voter) =>
          wholeMs < truth.nowMs &&
          last?.sets.flat().some((one) => one.node === node && one.process !== node.process);
        const toOriginal = (voter: Voter): Original => ({
          node: voter.node,
          process: works(voter) && !hasFailed(voter) ? voter.node.process : undefined,
        });
        this.#baselines.set(partition, { wholeMs, sets: sets.map((set) => set.map(toOriginal)) });
        continue;
      }
      if (last === undefined) continue;
      for (const original of last.sets.flat()) {
        const { node, process } = original;
        if (node.process !== process || !working.includes(node)) original.process = undefined;
      }
      const isSpared = ({ process }: Original) => process !== undefined;
      if (measureMargin(last.sets, isSpared) < 0) continue;
      const spared = new Set(last.sets.flat().filter(isSpared).map(({ node }) => node));
      const isOff = ({ node }: Voter) => this.#ranMs.get(node)! <= last.wholeMs;
      const survives = (voter: Voter) => works(voter) && spared.has(voter.node);
      const hasMajority = measureMargin(sets, works) >= 0;
      if (hasMajority && (!sets[0].some(isOff) || measureMargin(sets, survives) >= 0)) continue;
      if (operated.has(partition)) {
        countWaiver("harm by a move that an operator has ordered");
        continue;
      }
      return `${truth.describe(partition)} has no majority${
        hasMajority ? " without its new voters" : ""
      }, although ${[...spared].map(({ name }) => name)} have not failed ` +
        `since it was whole at ${Math.round(last.wholeMs)} ms`;
    }
    return undefined;
  }
}
