// The history of a user's workload, and the verdict on it.

import type { Operation } from "../history/types.ts";
import type { VerdictKind } from "../verdict/types.ts";

/** A call that has outlived its operation. */
export interface OpenCall {
  /** The mistake, if it is one, as in "perform returned while GET /a was in flight". */
  readonly message: string;
  /** True if the operation had an output before it had any response. */
  readonly isGuess?: boolean;
  /** True if calls ran out of order, which can also falsify operations that have no open call. */
  readonly isUnordered?: boolean;
}

/** One operation of a workload's history. Only an `ok` operation has `return` and `output`. */
export interface HistoryEntry<Input = unknown, Output = unknown> extends Operation<Input, Output> {
  /** The outcome, as in Jepsen. `ok`: it took effect. `fail`: it did not. `info`: unknown. */
  readonly type: "ok" | "fail" | "info";
  /** The same as `input.f`, where Jepsen has it. */
  readonly f?: string;
  /** True for a final read. */
  readonly isFinal: boolean;
  /** A call that the workload did not wait for, which puts `output` and `return` in doubt. */
  readonly openCall?: OpenCall;
}

/** A counterexample whose operations are named by the positions of their calls. */
export interface CounterexampleCalls {
  readonly calls: readonly number[];
  /** The call that cannot be linearized. */
  readonly blocked: number;
}

export interface WorkloadVerdict {
  readonly violations: readonly { anomaly?: string; message: string; calls: number[] }[];
  /** The property that the history has, if there is no violation. */
  readonly holds: string;
  /** Why the history proves nothing, if that is so. */
  readonly undecided?: string | undefined;
  /** For a workload with a model, the checker's own verdict and its HTML page. */
  readonly modelVerdict?: VerdictKind | undefined;
  readonly page?: string | undefined;
  readonly counterexample?: CounterexampleCalls | undefined;
}
