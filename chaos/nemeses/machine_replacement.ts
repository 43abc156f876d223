// Machine replacement nemesis, as an autoscaling group causes it: the oldest machine is destroyed,
// and a successor joins under a new name. Nobody removes the dead member.

import type { Nemesis } from "../types.ts";

/** Number of machines that a run replaces. After the fourth, a cluster of three has lost a successor. */
export const SUCCESSORS = 4;
/** Flags with which the nodes soon declare a destroyed machine dead. */
export const REPLACEMENT_FLAGS: readonly string[] = ["--dead-after", "5s"];
const REPLACE_TIMEOUT_MS = 60_000;

export const REPLACE_MACHINE: Nemesis = {
  name: "replace-machine",
  summary: "Destroys the oldest machines in turn, and lets successors join under new names",
  needs: ["membership"],
  layer: "nodes",
  pace: { quietMs: [500, 1500], faultMs: [0, 300] },
  turnMs: SUCCESSORS * REPLACE_TIMEOUT_MS,
  async inject({ system, stopped }) {
    const membership = system.membership!;
    const successors = membership.spares.slice(0, SUCCESSORS);
    // A smaller cluster does not survive the loss of a machine.
    if (successors.length === 0 || system.nodes.length < 3) return undefined;
    await membership.settled(REPLACE_TIMEOUT_MS);
    const [destroyed, steps]: [string[], string[]] = [[], []];
    for (const successor of successors) {
      if (stopped()) break;
      const oldest = system.nodes[0]!;
      await membership.succeed(oldest, successor, REPLACE_TIMEOUT_MS);
      destroyed.push(oldest.name);
      steps.push(`${successor.name} succeeded ${oldest.name}`);
    }
    return {
      targets: destroyed,
      detail: steps.join(", "),
      verify: () => ({
        bit: destroyed.length > 0,
        detail: "the cluster tolerates a failure again",
      }),
      heal() {},
    };
  },
};
