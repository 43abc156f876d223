// Makes each node lead in turn at the end of a run. A follower's copy may have diverged, which no
// client sees while the leader serves every read. Each leader is paused until another node has won.

import { awaitLeader, awaitWinner } from "../nemeses/reported_leader.ts";
import type { Fault, System } from "../types.ts";

/** Number of elections per node, after which a node that has never won is given up. */
const ELECTIONS_PER_NODE = 2;

export interface Rotation {
  readonly stopped: () => boolean;
  /** Reads everything, starting at the node with this index. */
  read(first: number): Promise<void>;
  onPause(fault: Fault): void;
}

/** Calls `read` once under each further leader. Returns the number of nodes that never led. */
export async function leadInTurn(
  system: System,
  { stopped, read, onPause }: Rotation,
): Promise<number> {
  const { nodes } = system;
  let leader = nodes.length < 3 ? undefined : await awaitLeader(system, stopped);
  const waiting = new Set(nodes.filter((node) => node !== leader?.node));
  for (let i = 0; leader && waiting.size > 0 && i < ELECTIONS_PER_NODE * nodes.length; i++) {
    const [{ node, term }, atMs] = [leader, performance.now()];
    await system.pause(node);
    leader = await awaitWinner(system, nodes.filter((other) => other !== node), term + 1, stopped);
    system.resume(node);
    const detail = "so that another node leads the final reads";
    onPause({
      kind: "pause-leader",
      targets: [node.name],
      atMs,
      untilMs: performance.now(),
      bit: true,
      detail,
    });
    if (leader !== undefined && waiting.delete(leader.node)) await read(nodes.indexOf(leader.node));
  }
  return waiting.size;
}
