// Exponential backoff for a node that keeps becoming unfit to lead (invariant:
// placement-is-damped). Gathered leaders move to a heavier or more central node. If that node
// keeps failing, each of its failures would interrupt every partition.

import type { NodeId } from "../../../base/ids.ts";
import type { ClusterStatus, Member } from "../../../partition/mod.ts";

/** Unit of the wait. A node waits for 0, 1, 3, 7 and more units after its successive failures. */
const BACKOFF_UNIT_MS = 60_000;
/** The longest wait, after which a node's failures are forgotten. */
const BACKOFF_MS_MAX = 30 * 60_000;

interface Failures {
  readonly count: number;
  /** Time since which the node has been fit again, or Infinity while it is unfit. */
  readonly fitSinceMs: number;
}

export class LeadershipBackoff {
  readonly #failures = new Map<NodeId, Failures>();

  /** Records the members' present health, and returns those that must wait. */
  update(members: readonly Member[], status: ClusterStatus, nowMs: number): Set<NodeId> {
    const { down, recovering, full, slow, linkCosts } = status;
    for (const [nodeId, { fitSinceMs }] of this.#failures) {
      const isMember = members.some((member) => member.nodeId === nodeId);
      if (!isMember || nowMs - fitSinceMs >= BACKOFF_MS_MAX) this.#failures.delete(nodeId);
    }
    const waiting = new Set<NodeId>();
    for (const { nodeId } of members) {
      const isUnfit = [down, recovering, full, slow, linkCosts].some((nodes) => nodes.has(nodeId));
      const earlier = this.#failures.get(nodeId);
      if (earlier === undefined && !isUnfit) continue;
      const isNewFailure = isUnfit && earlier?.fitSinceMs !== Infinity;
      const count = (earlier?.count ?? 0) + Number(isNewFailure);
      const fitSinceMs = isUnfit ? Infinity : Math.min(earlier!.fitSinceMs, nowMs);
      this.#failures.set(nodeId, { count, fitSinceMs });
      if (nowMs < fitSinceMs + BACKOFF_UNIT_MS * (2 ** (count - 1) - 1)) waiting.add(nodeId);
    }
    return waiting;
  }
}
