// Waits for the leader that a system reports. The faults aimed at elections share these parts.

import { sleep } from "../base/sleep.ts";
import type { ActiveFault, LinkEffect, NemesisContext, System, SystemNode } from "../types.ts";

/** One-way delay. A round trip must stay below the shortest common election timeout, 150 ms. */
export const ELECTION_DELAY: LinkEffect = { kind: "slow", delayMs: 45, jitterMs: 5 };
/** Wait for a winner, unless the system has been slower before. */
const ELECTION_TIMEOUT_MS = 5000;
const POLL_MS = 10;

/** The result of a fault that has found no leader to aim at. */
export const NO_LEADER: ActiveFault = {
  targets: [],
  detail: "no node reports itself as the leader (see --leader)",
  verify: () => ({ bit: false, detail: "" }),
  heal() {},
};

/** Returns the longest wait for an election or a start. */
export function findPatienceMs({ electionMs }: NemesisContext): number {
  return Math.max(ELECTION_TIMEOUT_MS, electionMs?.() ?? 0);
}

export interface Winner {
  readonly node: SystemNode;
  readonly term: number;
}

/** Returns the first of `nodes` that reports itself as the leader in `termMin` or later. */
export async function awaitWinner(
  system: System,
  nodes: readonly SystemNode[],
  termMin: number,
  stopped: () => boolean,
  expectedMs = 0,
): Promise<Winner | undefined> {
  const endMs = performance.now() + Math.max(ELECTION_TIMEOUT_MS, expectedMs);
  let winner: Winner | undefined;
  await Promise.race(nodes.map(async (node) => {
    while (winner === undefined && !stopped() && performance.now() < endMs) {
      const [status] = await system.status(node) ?? [];
      if (status?.leader === node.name && status.term >= termMin) {
        winner ??= { node, term: status.term };
      } else await sleep(POLL_MS);
    }
  }));
  return winner;
}

/** Returns the current leader and its term, waiting for an election if there is none. */
export async function awaitLeader(
  system: System,
  stopped: () => boolean,
): Promise<Winner | undefined> {
  const leader = await system.leader();
  return await awaitWinner(system, leader === undefined ? system.nodes : [leader], 0, stopped);
}
