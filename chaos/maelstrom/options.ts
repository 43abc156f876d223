// Run options that apply only to Maelstrom systems. They correspond to Maelstrom's own flags.

import type { ConsistencyModel } from "../../checker/mod.ts";
import type { LatencyShape } from "./network.ts";
import type { Topology } from "./topology.ts";

export interface MaelstromOptions {
  /** Number of the first node: 0 with Maelstrom's `--node-count`, otherwise 1. */
  readonly firstNode: number;
  readonly latencyMs: number;
  readonly latencyShape: LatencyShape;
  /** Topology that the broadcast workload sends to the nodes. */
  readonly topology: Topology;
  /** Fraction of requests that must succeed. Undefined disables the check. */
  readonly availability?: number;
  readonly consistency: readonly ConsistencyModel[];
  /** Maximum number of micro-operations in a transaction. */
  readonly txnLengthMax: number;
  /** Number of writes after which a key is replaced by a fresh key. */
  readonly keyWritesMax: number;
  /** Mean interval between faults. Default: each nemesis's own pace. */
  readonly faultIntervalMs?: number;
  /** If true, the nodes' stderr is also copied to the runner's stderr. */
  readonly showsLogs?: boolean;
}

export const DEFAULTS: MaelstromOptions = {
  firstNode: 1,
  latencyMs: 0,
  latencyShape: "constant",
  topology: "grid",
  consistency: ["strict-serializable"],
  txnLengthMax: 4,
  keyWritesMax: 16,
};
