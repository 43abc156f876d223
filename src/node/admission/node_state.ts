// The state of each voter's CPU, and the effects of each state. Every part of a node that behaves
// differently under load takes its rule from `EFFECTS` (docs/internals/admission.md).

import type { NodeId } from "../../base/ids.ts";

/** Pressure from which a node lacks CPU time. */
export const BUSY_PRESSURE = 0.04;
/** Pressure that shows overload without any other sign. A CPU quota alone stays below it. */
const OVERLOADED_PRESSURE = 0.4;

/** A voter's description of itself. */
export interface Report {
  /** The share of time by which its tick is late, from 0 to 1. */
  readonly pressure: number;
  /** Whether requests wait at its gate. */
  readonly isQueueing: boolean;
  /** Whether one of its replicas has committed entries that wait for the CPU. */
  readonly isBehind: boolean;
  /** The verdict of its `SlowCpuDetector`. */
  readonly isSlow: boolean;
}

export type NodeState = "ok" | "busy" | "overloaded" | "slow";

/** Returns the state of each node that has a report. */
export function classifyNodes(reports: ReadonlyMap<NodeId, Report>): Map<NodeId, NodeState> {
  // Requests wait at the node that received them, whichever node lacks the CPU time.
  const isAnyQueueing = reports.values().some(({ isQueueing }) => isQueueing);
  const classify = ({ pressure, isBehind, isSlow }: Report): NodeState => {
    if (isSlow) return "slow";
    if (isBehind || pressure >= OVERLOADED_PRESSURE) return "overloaded";
    if (pressure < BUSY_PRESSURE) return "ok";
    return isAnyQueueing ? "overloaded" : "busy";
  };
  return new Map(reports.entries().map(([nodeId, report]) => [nodeId, classify(report)]));
}

export interface Effects {
  /** Whether its pressure narrows its peers' windows even if no quorum needs it. */
  readonly narrowsWindows: boolean;
  /** Time for which all transactions are pooled afterwards. Alone, they cost several times more. */
  readonly poolingMs: number;
  /**
   * Time for which it gets patience afterwards: longer timeouts, and no further leaderships. Under
   * a small quota, one garbage collection can pause a node for a second.
   */
  readonly patienceMs: number;
  /** Factor for its links' timeouts. Pings wait for seconds behind the entries that it must read. */
  readonly linkFactor: number;
}

/** Factor for the timeouts that concern a node which gets patience. */
export const PATIENCE_FACTOR = 3;

export const EFFECTS: Readonly<Record<NodeState, Effects>> = {
  ok: { narrowsWindows: false, poolingMs: 0, patienceMs: 0, linkFactor: 1 },
  busy: { narrowsWindows: true, poolingMs: 2000, patienceMs: 0, linkFactor: 1 },
  overloaded: { narrowsWindows: true, poolingMs: 2000, patienceMs: 5000, linkFactor: 3 },
  slow: { narrowsWindows: false, poolingMs: 2000, patienceMs: 5000, linkFactor: 10 },
};
