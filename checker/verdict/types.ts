// Result types of the linearizability checker. Operations are identified by their index in the
// history.

import type { PartitionKey } from "../history/types.ts";

export type VerdictKind = "linearizable" | "illegal" | "unknown";

/** Algorithm that decided a partition. */
export type Method =
  /** Gibbons and Korach's zone check for registers (`search/zones.ts`). */
  | "zones"
  /** Fast path for queues with distinct values (`search/queue.ts`). */
  | "queue"
  /** Fast path for grow-only sets (`search/set.ts`). */
  | "set"
  /** Detection of a stale read or a read of an unwritten value (`search/unwritten_reads.ts`). */
  | "sources"
  /** Verification of call order or applied order (`search/candidate_order.ts`). */
  | "witness"
  /** The Wing-Gong-Lowe search (`search/search.ts`). */
  | "search"
  /** The partition was not checked. */
  | "none";

export interface PartitionVerdict {
  readonly key: PartitionKey;
  readonly verdict: VerdictKind;
  readonly method: Method;
  readonly operationCount: number;
  /**
   * The linearization if the verdict is `linearizable`, otherwise the longest prefix of one that
   * was found. It includes operations of unknown outcome only if they take effect in it.
   */
  readonly order: Int32Array;
  /** Number of transitions that the search tried. */
  readonly steps: number;
  readonly configurationCount: number;
  /** Reason for an `unknown` verdict. */
  readonly reason?: string;
}

/** A sub-history that is not linearizable, with an explanation. */
export interface Counterexample {
  readonly partition: PartitionKey;
  /**
   * Operations of the sub-history in call order. The omitted operations cannot make it legal,
   * because only removals that preserve linearizability were made (see `verdict/minimize.ts`).
   */
  readonly operations: readonly number[];
  /** Members of `operations` whose outcome is treated as unknown within the sub-history. */
  readonly open: readonly number[];
  /** The operation that cannot be linearized. */
  readonly blocked: number;
  /** Whether nothing more can be removed. False if minimization was skipped or reached a limit. */
  readonly minimal: boolean;
  /**
   * Whether a search without the model's optimization hints confirmed that the sub-history is
   * illegal.
   */
  readonly verified: boolean;
  /** Longest partial linearization of the sub-history. */
  readonly prefix: readonly number[];
  /** Descriptions of the states in which the blocked operation could have taken effect. */
  readonly states: readonly string[];
  /** Human-readable explanation in one paragraph. */
  readonly explanation: string;
}

export interface Verdict {
  readonly verdict: VerdictKind;
  readonly model: string;
  readonly operationCount: number;
  readonly unknownOutcomeCount: number;
  readonly partitions: readonly PartitionVerdict[];
  /** Counterexample for an `illegal` verdict, unless `CheckOptions.counterexample` is false. */
  readonly counterexample?: Counterexample;
  /** Reason for an `unknown` verdict. */
  readonly reason?: string;
  readonly steps: number;
  readonly elapsedMs: number;
}
