// Suspicion timeouts (SWIM §4.2). As in Lifeguard §IV-B, a timeout starts long and shrinks
// logarithmically with each independent confirmation.

import type { NodeId } from "../base/ids.ts";
import { GOSSIP_CONFIRMATIONS_MAX } from "../base/limits.ts";
import { PROBE_INTERVAL_MS, SUSPICION_ROUNDS_MIN, SUSPICION_SPREAD } from "./types.ts";

interface Suspicion {
  readonly incarnation: number;
  startMs: number;
  readonly minMs: number;
  readonly confirmedBy: Set<NodeId>;
}

export class Suspicions {
  readonly #suspicions = new Map<NodeId, Suspicion>();

  /**
   * Records that member `by` suspects the node at this incarnation. Returns true if this is a new
   * confirmation of an existing suspicion, which should be disseminated.
   */
  raise(
    nodeId: NodeId,
    incarnation: number,
    by: NodeId,
    memberCount: number,
    nowMs: number,
  ): boolean {
    let suspicion = this.#suspicions.get(nodeId);
    if (suspicion?.incarnation !== incarnation) {
      const rounds = SUSPICION_ROUNDS_MIN * Math.max(1, Math.log10(memberCount));
      suspicion = {
        incarnation,
        startMs: nowMs,
        minMs: rounds * PROBE_INTERVAL_MS,
        confirmedBy: new Set(),
      };
      suspicion.confirmedBy.add(by);
      this.#suspicions.set(nodeId, suspicion);
      return false;
    }
    const { confirmedBy } = suspicion;
    if (confirmedBy.has(by) || confirmedBy.size > GOSSIP_CONFIRMATIONS_MAX) return false;
    confirmedBy.add(by);
    return true;
  }

  clear(nodeId: NodeId): void {
    this.#suspicions.delete(nodeId);
  }

  keep(isMember: (nodeId: NodeId) => boolean): void {
    for (const nodeId of this.#suspicions.keys()) {
      if (!isMember(nodeId)) this.#suspicions.delete(nodeId);
    }
  }

  /** Extends all timeouts by `byMs`, to compensate for a pause of this process. */
  postpone(byMs: number): void {
    for (const suspicion of this.#suspicions.values()) suspicion.startMs += byMs;
  }

  /** Removes and returns the suspects whose timeout has expired. */
  due(nowMs: number): NodeId[] {
    const due: NodeId[] = [];
    for (const [nodeId, { startMs, minMs, confirmedBy }] of this.#suspicions) {
      const maxMs = minMs * SUSPICION_SPREAD;
      // The member that raised the suspicion does not count as a confirmation.
      const confirmations = Math.min(GOSSIP_CONFIRMATIONS_MAX, confirmedBy.size - 1);
      const share = Math.log(confirmations + 1) / Math.log(GOSSIP_CONFIRMATIONS_MAX + 1);
      // Reach: GOSSIP_CONFIRMATIONS_MAX
      if (nowMs >= startMs + Math.max(minMs, maxMs - (maxMs - minMs) * share)) due.push(nodeId);
    }
    for (const nodeId of due) this.#suspicions.delete(nodeId);
    return due;
  }
}
