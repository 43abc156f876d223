// The requests from the runner to a workload module's host, and their responses. Each is one line of
// JSON.

import type { HistoryEntry, WorkloadVerdict } from "../../../checker/workload.ts";
import type { Op } from "../../workload_module.ts";
import type { Performed } from "./perform.ts";

/** Starts a line of stdout that is a response. The other lines are the module's own output. */
export const RESPONSE_MARK = "\u001e";

export interface WorkloadDescription {
  readonly kinds: readonly string[];
  readonly reads: readonly string[];
}

type History = readonly HistoryEntry<Op>[];

/** The requests, which are named after the parts of the module that they run. */
export interface HostApi {
  import(argument: { keys: number; seed: number }): Promise<WorkloadDescription>;
  setup(argument: null): Promise<Op[]>;
  /** Draws an operation, if possible a read or a write as `isRead` says. */
  generate(argument: { isRead?: boolean | undefined }): Promise<Op>;
  perform(
    argument: { input: Op; name: string; address: string; hasClient: boolean },
  ): Promise<Performed>;
  finalReads(argument: { history: History }): Promise<Op[]>;
  finalWrites(argument: { history: History }): Promise<Op[]>;
  check(
    argument: { history: History; isComplete: boolean; timeoutMs: number },
  ): Promise<WorkloadVerdict>;
}

/** A response without an ID reports an error outside any request. */
export interface HostResponse {
  readonly id?: number;
  readonly result?: unknown;
  readonly error?: string;
}
