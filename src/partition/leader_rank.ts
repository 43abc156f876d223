// Decides which nodes are fit to lead. The leader balancer and a leader's own handover both use
// this order, so neither undoes a transfer of the other.

import type { LinkCost } from "./status.ts";

/** What is known about a node that might lead. */
export interface LeaderCondition extends LinkCost {
  /** Whether the node is down, or its disk has stopped. */
  readonly isStopped: boolean;
  readonly isFull: boolean;
  /** Whether the node is slow, is likely to fail again, or is being drained. */
  readonly isUnwanted: boolean;
}

/** Returns a node's impairments as a leader, the most serious first. Lower values are better. */
function rankLeader(condition: LeaderCondition): number[] {
  const { isStopped, isFull, unusable, isUnwanted, relayed } = condition;
  return [isStopped, isFull, unusable, isUnwanted, relayed].map(Number);
}

/** Returns a negative number if `a` is the better leader, and 0 if neither is. */
export function compareLeaders(a: LeaderCondition, b: LeaderCondition): number {
  const other = rankLeader(b);
  return rankLeader(a).map((value, i) => value - other[i]).find((step) => step !== 0) ?? 0;
}

/** Returns whether the node would take writes as a leader. */
export function takesWrites({ isStopped, isFull }: LeaderCondition): boolean {
  return !isStopped && !isFull;
}
