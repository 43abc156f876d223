// Message types and tuning constants for SWIM gossip.
//
// Sources: Das, Gupta and Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group
// Membership Protocol" (2002); Dadgar, Phillips and Currey, "Lifeguard" (2017).

import type { LogIndex, NodeId } from "../base/ids.ts";

/** Member statuses by precedence. At equal incarnation, a later status overrides an earlier one. */
export const STATUSES = ["alive", "suspect", "dead"] as const;
export type Status = typeof STATUSES[number];

/** Self-reported load of a node. It is advisory, for operators and leader placement. */
export interface LoadStats {
  /** Client requests per second, averaged over the last few seconds. */
  readonly requestsPerSecond: number;
  /** Number of groups that the node leads. */
  readonly leaderCount: number;
  readonly replicaCount: number;
  /** Size of the write-ahead log. */
  readonly logBytes: number;
  readonly diskFreeBytes: number;
}

export const NO_LOAD: LoadStats = {
  requestsPerSecond: 0,
  leaderCount: 0,
  replicaCount: 0,
  logBytes: 0,
  diskFreeBytes: 0,
};

/** A gossip update about one node. */
export interface Update {
  readonly nodeId: NodeId;
  readonly status: Status;
  /** For a suspect, the member whose probe failed. For a live node, the node itself. */
  readonly by: NodeId;
  /**
   * SWIM incarnation number. Only the node itself raises it, on restart or to refute a suspicion.
   */
  readonly incarnation: number;
  /**
   * Version of `epoch` and `load` within an incarnation, or 0 if the node has not published them
   * since its start. Only the node itself raises it.
   */
  readonly version: number;
  /** Epoch of the newest map that the node knows. */
  readonly epoch: LogIndex;
  readonly load: LoadStats;
}

/** This node's view of a member. */
export interface MemberUpdate extends Update {
  /** Monotonic time of the last transition between alive and unresponsive (suspect or dead). */
  readonly sinceMs: number;
}

export type GossipMessage =
  | { readonly kind: "ping"; readonly sequence: number }
  | { readonly kind: "ack"; readonly sequence: number }
  /** Request to ping `target` and relay its ack with this `sequence`. */
  | { readonly kind: "pingReq"; readonly sequence: number; readonly target: NodeId }
  /** Reply that the indirect ping failed. It proves that the relaying member is reachable. */
  | { readonly kind: "nack"; readonly sequence: number };

/** A message and its piggybacked updates. */
export interface Envelope {
  readonly message: GossipMessage;
  readonly news: readonly Update[];
}

/** Protocol period. One member is probed per period. */
export const PROBE_INTERVAL_MS = 500;
/**
 * Time to wait for an ack before probing indirectly. Allows several round trips on a slow network.
 */
export const PROBE_TIMEOUT_MS = 150;
/** Number of members used for an indirect probe (k in SWIM). */
export const INDIRECT_PROBES = 3;
/** Minimum suspicion timeout in protocol periods, scaled by max(1, log10(member count)). */
export const SUSPICION_ROUNDS_MIN = 4;
/** Ratio of the timeout of an unconfirmed suspicion to the minimum timeout. */
export const SUSPICION_SPREAD = 4;
/** Number of times that an update is sent, scaled by ceil(log2(member count + 1)). */
export const RETRANSMIT_MULTIPLIER = 3;
/** Minimum interval between load updates. */
export const LOAD_UPDATE_INTERVAL_MS = 2000;
