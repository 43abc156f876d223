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
  /** Checker timeout. Default: 30 s, and more for a long history. */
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

/** A worker starts at the first request. That is slow, so a run's checks share one thread. */
export class CheckThread {
  #worker: Worker | undefined;
  #isBusy = false;

  /** Sends a request to the worker. At most one request may be in flight. */
  ask(request: CheckRequest): Promise<CheckResponse> {
    const script = new URL("./check_worker.ts", import.meta.url);
    const worker = this.#worker ??= new Worker(script, { type: "module" });
    this.#isBusy = true;
    return new Promise((resolve) => {
      worker.onmessage = ({ data }) => {
        this.#isBusy = false;
        resolve(data);
      };
      worker.onerror = (event) => {
        event.preventDefault();
        this.close();
        resolve({ problem: `the checker's worker failed: ${event.message}` });
      };
      worker.postMessage(request);
    });
  }

  /** Abandons the request in flight, if there is one, so that another can follow. */
  cancel(): void {
    if (this.#isBusy) this.close();
  }

  /** Terminates the worker. The promise of a request in flight never settles. */
  close(): void {
    this.#worker?.terminate();
    this.#worker = undefined;
    this.#isBusy = false;
  }
}
