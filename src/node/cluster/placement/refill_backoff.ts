// Exponential backoff for a node that fills up again after balancing has returned replicas to it.
// The planner's margins rely on the reported sizes. Those miss some causes, such as a tiered node's
// large collections, or another program that fills the disk every night.

import type { NodeId } from "../../../base/ids.ts";

/** Time for which a node is avoided after its first relapse. */
const BACKOFF_MS_MIN = 10 * 60_000;
const DOUBLINGS_MAX = 7;
/** Time without a relief after which a node's past is forgotten. It exceeds the longest backoff. */
const FORGET_AFTER_MS = 48 * 3_600_000;

interface Relieved {
  relievedMs: number;
  /** Whether the node has received an optional replica since then. */
  isRefilled: boolean;
  relapseCount: number;
  /** Time until which the node is avoided. */
  untilMs: number;
}

export class RefillBackoff {
  readonly #nodes = new Map<NodeId, Relieved>();

  /** Records that a move takes a replica from the node for lack of room. */
  noteRelief(nodeId: NodeId, nowMs: number): void {
    const node = this.#nodes.get(nodeId) ??
      { relievedMs: nowMs, isRefilled: false, relapseCount: 0, untilMs: -Infinity };
    if (node.isRefilled) {
      node.untilMs = nowMs + BACKOFF_MS_MIN * 2 ** Math.min(DOUBLINGS_MAX, node.relapseCount++);
    }
    this.#nodes.set(nodeId, { ...node, relievedMs: nowMs, isRefilled: false });
  }

  /** Records that an optional move gives the node a replica. */
  noteRefill(nodeId: NodeId): void {
    const node = this.#nodes.get(nodeId);
    if (node !== undefined) node.isRefilled = true;
  }

  /** Returns the nodes that should receive a replica only if no other node can. */
  listAvoided(nowMs: number): NodeId[] {
    for (const [nodeId, { relievedMs }] of this.#nodes) {
      if (nowMs - relievedMs > FORGET_AFTER_MS) this.#nodes.delete(nodeId);
    }
    return [...this.#nodes].filter(([, { untilMs }]) => nowMs < untilMs).map(([nodeId]) => nodeId);
  }
}
