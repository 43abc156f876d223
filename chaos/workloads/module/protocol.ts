// The requests from the runner to a workload module's host, and their responses. Each is one line of
// JSON.

import type { HistoryEntry, WorkloadVerdict } from "../../../checker/workload.ts";
import type { Routes } from "../../links/reroute.ts";
import type { Fault } from "../../types.ts";
import type { Op } from "../../workload_module.ts";
import type { EdgeUse } from "../types.ts";
import type { NodesByAddress } from "./direct_calls.ts";
import type { Target } from "./node.ts";
import type { Performed } from "./perform.ts";

/** Starts a line of stdout that is a response. The other lines are the module's own output. */
export const RESPONSE_MARK = "\u001e";

export interface WorkloadDescription {
  readonly kinds: readonly string[];
  readonly reads: readonly string[];
  readonly opensClients: boolean;
  readonly isPerClient: boolean;
  readonly edgePrefixes: readonly string[];
}

export interface PerformRequest extends Target {
  readonly input: Op;
  /** The number of the client. The runner's own calls have no owner. */
  readonly owner?: number | undefined;
  readonly hasClient: boolean;
  /** The cluster's nodes, if the target is an edge proxy. */
  readonly avoided?: NodesByAddress;
}

type History = readonly HistoryEntry<Op>[];

/** The requests, which are named after the parts of the module that they run. */
export interface HostApi {
  import(
    argument: { keys: number; seed: number; routes?: Routes | undefined; hasEdges?: boolean },
  ): Promise<WorkloadDescription>;
  /** Imports a module that only has to check a history. */
  importChecks(argument: null): Promise<void>;
  setup(argument: null): Promise<Op[]>;
  /** Generates an operation for the client `owner`. If possible, `isRead` selects read or write. */
  generate(argument: { isRead?: boolean | undefined; owner?: number | undefined }): Promise<Op>;
  /** The response also tells whether any operation so far has dialled a node that it had to avoid. */
  perform(argument: PerformRequest): Promise<Performed & Pick<EdgeUse, "directCall">>;
  closeClient(argument: null): Promise<void>;
  finalReads(argument: { history: History }): Promise<Op[]>;
  finalWrites(argument: { history: History }): Promise<Op[]>;
  check(
    argument: {
      history: readonly HistoryEntry[];
      isComplete: boolean;
      timeoutMs: number;
      faults?: readonly Fault[];
    },
  ): Promise<WorkloadVerdict>;
}

/** A response without an ID reports an error outside any request. */
export interface HostResponse {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: string;
}
