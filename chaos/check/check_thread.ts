// Client for the checker's worker thread, which keeps the runner responsive during a check.

import type { Operation, Verdict } from "../../checker/mod.ts";
import type { WorkloadVariant } from "../workloads/mod.ts";
import type { RecordedRun, WorkloadSettings } from "../workloads/types.ts";

export interface HistoryToCheck {
  readonly operations: readonly Operation[];
  /**
   * If true, ordering the operations by applied index must give a valid linearization (invariant:
   * applied-index-order).
   */
  readonly promisesApplied: boolean;
  /** Checker timeout. Default: 30 s. */
  readonly timeoutMs?: number;
}

/** The checker's verdict, or the reason why there is none. */
export interface Finding {
  readonly verdict?: Verdict;
  readonly problem?: string;
}

/** The partial history of a run in progress, for online checking. */
export interface PartialCheck {
  readonly evidence: RecordedRun;
  /** The run's own settings, on which the workload's checks depend. */
  readonly settings: Omit<WorkloadSettings, "nodes" | "random" | "now" | "interrupted">;
  readonly variant?: WorkloadVariant;
}

export type CheckRequest =
  & { readonly workload: string }
  & ({ readonly history: HistoryToCheck } | { readonly partial: PartialCheck });

/** A `Finding` for a `history` request, or the two flags for a `partial` request. */
export type CheckResponse = Finding & { readonly isViolated?: boolean; readonly isNamed?: boolean };

export class CheckThread {
  readonly #worker = new Worker(new URL("./check_worker.ts", import.meta.url), { type: "module" });

  /** Sends a request to the worker. At most one request may be in flight. */
  ask(request: CheckRequest): Promise<CheckResponse> {
    return new Promise((resolve) => {
      this.#worker.onmessage = ({ data }) => resolve(data);
      this.#worker.onerror = (event) => {
        event.preventDefault();
        resolve({ problem: `the checker's worker failed: ${event.message}` });
      };
      this.#worker.postMessage(request);
    });
  }

  /** Terminates the worker. The promise of a request in flight never settles. */
  close(): void {
    this.#worker.terminate();
  }
}
