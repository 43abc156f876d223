// Entry point of the linearizability checker.
//
// 1. Split the history into independent partitions (P-compositionality).
// 2. Try the fast paths on each partition, smallest first, and then a short slice of search.
// 3. Run the remaining searches round-robin, in growing slices, until they finish or a limit is
//    reached.
// 4. Return a linearization for each legal partition, or a counterexample.
//
// The checker is synchronous and reads the time only through `CheckOptions.clock`.

import { HistoryError, isKnown, type Operation, type PartitionKey } from "./history/types.ts";
import { validateOperations } from "./history/operations.ts";
import {
  type AnyModel,
  type AnyNondeterministicModel,
  deterministic,
  preprocessHistory,
} from "./models/model.ts";
import { PagePool } from "./search/configurations.ts";
import { findIndependent } from "./search/independence.ts";
import { encodeHistory } from "./search/encoded_history.ts";
import { Search } from "./search/search.ts";
import { findWitness, tryRecordOrder } from "./search/candidate_order.ts";
import { checkQueue } from "./search/queue.ts";
import { checkSet } from "./search/set.ts";
import { findStaleRead } from "./search/unwritten_reads.ts";
import { checkZones, type Reduced } from "./search/zones.ts";
import { explain } from "./verdict/explain.ts";
import type {
  Counterexample,
  Method,
  PartitionVerdict,
  Verdict,
  VerdictKind,
} from "./verdict/types.ts";

export interface Progress {
  readonly partitionsDone: number;
  readonly partitionCount: number;
  readonly steps: number;
}

export interface CheckOptions {
  /** Time limit, after which the verdict is `unknown`. Default: no limit. */
  readonly timeoutMs?: number;
  /** Limit on the estimated total memory of all searches. Default: 1 GiB. */
  readonly memoryBytes?: number;
  /** Deterministic limit on the total number of transitions tried. Default: no limit. */
  readonly stepsMax?: number;
  /** Clock in milliseconds since any origin. Default: `performance.now`. */
  readonly clock?: () => number;
  /** Fast paths to disable, for tests and benchmarks. */
  readonly without?: readonly ("zones" | "witness" | "independence")[];
  /**
   * Effort spent on minimizing the counterexample. `bounded` (the default) spends at most four
   * times the steps of the search, or 20 million steps if that is more. `full` continues until
   * nothing more can be removed. `none` returns the sub-history on which the search failed.
   */
  readonly minimize?: "none" | "bounded" | "full";
  /**
   * Whether to build a counterexample for an illegal history, which takes extra time. Default:
   * true.
   */
  readonly counterexample?: boolean;
  /** Whether to check the remaining partitions after one is found illegal. Default: false. */
  readonly exhaustive?: boolean;
  /**
   * Whether a history with nothing to check is linearizable. Default: false, so an empty history
   * throws, and one without results is `unknown`.
   */
  readonly allowEmpty?: boolean;
  /**
   * If true, partitions that the first slice of search does not decide are reported as `unknown`.
   */
  readonly easyOnly?: boolean;
  /** Callback that periodically receives the progress of the check. */
  readonly onProgress?: (progress: Progress) => void;
}

/**
 * O(n log n) checks for specific data types. Each applies only if the written values are distinct.
 */
const FAST_CHECKS = { zones: checkZones, queue: checkQueue, set: checkSet };

const MEMORY_BYTES_DEFAULT = 1024 ** 3;
const STEPS_FIRST_SLICE = 20_000;
/** Step budget shared by all aspects of one partition. */
const STEPS_ASPECTS = 5_000_000;
const STEPS_SLICE_MAX = 1_000_000;
/** Number of steps between progress reports and limit checks. */
const STEPS_CLOCK = 50_000;
const MINIMIZE_STEPS_MIN = 20_000_000;
const MINIMIZE_STEPS_FACTOR = 4;

/**
 * Checks whether a history is linearizable with respect to a model.
 *
 * @param history Operations in any order. The verdict refers to them by their index in this array.
 * @returns `linearizable` with an order, `illegal` with a counterexample, or `unknown` with a
 * reason.
 * @throws HistoryError if the history is empty, is malformed, or has an operation that the model
 * does not support.
 */
export function check(
  history: readonly Operation[],
  model: AnyModel | AnyNondeterministicModel,
  options: CheckOptions = {},
): Verdict {
  return new Checker(history, deterministic(model), options).run();
}

interface Part {
  readonly key: PartitionKey;
  readonly ids: Int32Array;
  search: Search | undefined;
  steps: number;
  verdict: VerdictKind | undefined;
  method: Method;
  order: Int32Array;
  reason?: string;
  /** Indexes, within the partition, of an illegal sub-history found without the main search. */
  conflict?: ArrayLike<number>;
  /** Rewritten versions of the operations in `conflict`, if they differ from the recorded ones. */
  reduced?: Reduced | undefined;
}

/** The `reason` of a partition that was left undecided because of `easyOnly`. */
export const EASY_ONLY_REASON = "deferred: the first slice of search did not decide this partition";

const NO_ORDER = new Int32Array(0);

class Checker {
  readonly #history: readonly Operation[];
  readonly #model: AnyModel;
  readonly #options: CheckOptions;
  readonly #clock: () => number;
  readonly #startedAt: number;
  readonly #pool = new PagePool();
  #steps = 0;
  #done = 0;
  #partCount = 0;

  constructor(history: readonly Operation[], model: AnyModel, options: CheckOptions) {
    if (history.length === 0 && options.allowEmpty !== true) {
      throw new HistoryError("the history is empty: it contains no operations");
    }
    this.#history = prepareHistory(history, model);
    this.#model = model;
    this.#options = options;
    this.#clock = options.clock ?? (() => performance.now());
    this.#startedAt = this.#clock();
  }

  run(): Verdict {
    const parts = this.#split();
    this.#partCount = parts.length;
    const hard = this.#firstRound(parts);
    if (!this.#options.easyOnly) this.#searchRoundRobin(hard);
    return this.#conclude(parts);
  }

  #split(): Part[] {
    const independent = this.#options.without?.includes("independence") !== true;
    const partition = this.#model.partition ??
      (independent ? findIndependent(this.#model, this.#history) : undefined);
    if (partition === undefined) {
      return this.#history.length === 0 ? [] : [newPart(0, numbered(this.#history.length))];
    }
    const byKey = new Map<PartitionKey, number[]>();
    for (let i = 0; i < this.#history.length; i++) {
      const key = partition.call(this.#model, this.#history[i]!);
      const ids = byKey.get(key);
      if (ids === undefined) byKey.set(key, [i]);
      else ids.push(i);
    }
    return [...byKey].map(([key, ids]) => newPart(key, Int32Array.from(ids)))
      .sort((a, b) => a.ids.length - b.ids.length);
  }

  /**
   * Runs the fast paths and one slice of search on each partition. Returns the undecided
   * partitions.
   */
  #firstRound(parts: readonly Part[]): Part[] {
    const hard: Part[] = [];
    let clockAt = 0;
    for (const part of parts) {
      const operations = this.#operationsOf(part);
      if (
        this.#tryFastCheck(part, operations) || this.#trySources(part, operations) ||
        this.#tryWitness(part, operations)
      ) {
        this.#markDone(part);
        this.#tryAspects(part, operations);
      } else if (this.#timeIsUp()) {
        return [];
      } else {
        part.method = "search";
        part.search = new Search(encodeHistory(this.#model, operations, part.ids), this.#pool);
        this.#slice(part, STEPS_FIRST_SLICE, this.#memoryLeft(hard));
        this.#tryAspects(part, operations);
        if (part.verdict === undefined) {
          if (this.#timeIsUp()) return [];
          hard.push(part);
        }
      }
      if (part.verdict === "illegal" && !this.#options.exhaustive) return [];
      clockAt += operations.length;
      if (clockAt >= STEPS_CLOCK) {
        clockAt = 0;
        this.#report();
        if (this.#limitReached()) return [];
      }
    }
    return hard;
  }

  #searchRoundRobin(hard: Part[]): void {
    let left = hard;
    for (let slice = STEPS_FIRST_SLICE; left.length > 0;) {
      slice = Math.min(slice * 4, STEPS_SLICE_MAX);
      for (const part of left) {
        for (let spent = 0; spent < slice && part.verdict === undefined; spent += STEPS_CLOCK) {
          if (this.#limitReached()) return;
          this.#slice(part, STEPS_CLOCK, this.#memoryLeft(left.filter((other) => other !== part)));
          this.#report();
        }
        if (part.verdict === "illegal" && !this.#options.exhaustive) return;
      }
      left = left.filter((part) => part.verdict === undefined);
    }
  }

  #slice(part: Part, steps: number, memoryBytes: number): void {
    const search = part.search!;
    const before = search.steps;
    const outcome = search.run(
      Math.min(steps, this.#stepsLeft()),
      memoryBytes,
      () => this.#timeIsUp(),
    );
    this.#steps += search.steps - before;
    part.steps = search.steps;
    if (outcome === "steps-exhausted") return;
    if (outcome === "memory-exhausted") {
      part.verdict = "unknown";
      part.reason =
        `memory: the search stopped at ${megabytes(search.sizeBytes)} MB, with a limit of ` +
        `${megabytes(this.#memoryBytes())} MB`;
    } else part.verdict = outcome;
    part.order = search.order();
    search.release();
    this.#markDone(part);
  }

  #markDone(part: Part): void {
    this.#done++;
    // Only an illegal or undecided partition needs its search later.
    if (part.verdict === "linearizable") part.search = undefined;
  }

  #tryFastCheck(part: Part, operations: readonly Operation[]): boolean {
    if (this.#options.without?.includes("zones")) return false;
    const { queueAccess, setAccess } = this.#model;
    const method = queueAccess !== undefined ? "queue" : setAccess !== undefined ? "set" : "zones";
    const result = FAST_CHECKS[method](this.#model, operations);
    if (result.kind === "inapplicable") return false;
    part.method = method;
    part.verdict = result.kind;
    if (result.kind === "linearizable") part.order = toIds(part, result.order);
    else {
      part.conflict = result.conflict;
      part.reduced = result.reduced;
    }
    return true;
  }

  #trySources(part: Part, operations: readonly Operation[]): boolean {
    const unsourced = findStaleRead(this.#model, operations);
    if (unsourced === undefined) return false;
    part.method = "sources";
    part.verdict = "illegal";
    part.conflict = unsourced.conflict;
    part.reduced = unsourced.reduced;
    return true;
  }

  /**
   * Searches for an illegal aspect (see `Model.aspects`). An illegal aspect can decide a partition
   * that is too hard for the search, and it gives a shorter counterexample.
   */
  #tryAspects(part: Part, operations: readonly Operation[]): void {
    if (part.verdict === "linearizable" || part.reduced !== undefined) return;
    let stepsLeft = STEPS_ASPECTS;
    for (const { about, positions, operations: own } of this.#model.aspects?.(operations) ?? []) {
      const search = new Search(
        encodeHistory(this.#model, own, Int32Array.from(positions)),
        this.#pool,
      );
      const outcome = search.run(STEPS_FIRST_SLICE, this.#memoryBytes(), () => this.#timeIsUp());
      search.release();
      if (outcome === "illegal") {
        if (part.verdict === undefined) {
          part.search?.release();
          this.#done++;
        }
        part.verdict = "illegal";
        part.search = undefined;
        part.conflict = positions;
        part.reduced = { about, operations: own };
        return;
      }
      stepsLeft -= search.steps + own.length;
      if (stepsLeft <= 0 || this.#timeIsUp()) return;
    }
  }

  #tryWitness(part: Part, operations: readonly Operation[]): boolean {
    if (this.#options.without?.includes("witness")) return false;
    const isOver = () => this.#timeIsUp();
    const recorded = tryRecordOrder(this.#model, operations, isOver);
    if (recorded !== undefined && "blocked" in recorded) {
      part.method = "witness";
      part.verdict = "illegal";
      part.conflict = numbered(recorded.blocked + 1);
      return true;
    }
    const order = recorded?.order ?? findWitness(this.#model, operations, isOver);
    if (order === undefined) return false;
    part.method = "witness";
    part.verdict = "linearizable";
    part.order = toIds(part, order);
    return true;
  }

  #conclude(parts: readonly Part[]): Verdict {
    const illegal = parts.find((part) => part.verdict === "illegal");
    const undecided = parts.filter((part) =>
      part.verdict === undefined || part.verdict === "unknown"
    );
    const unobserved = illegal === undefined && undecided.length === 0
      ? this.#unobserved()
      : undefined;
    const verdict = illegal !== undefined
      ? "illegal"
      : undecided.length > 0 || unobserved !== undefined
      ? "unknown"
      : "linearizable";
    const stopped = illegal !== undefined ? "another partition is illegal" : this.#limitReason();
    for (const part of undecided) {
      part.reason ??= stopped;
      if (part.search !== undefined && part.verdict === undefined) {
        part.order = part.search.order();
        part.search.release();
      }
    }
    const counterexample = illegal === undefined || this.#options.counterexample === false
      ? undefined
      : this.#explain(illegal);
    const reason = illegal === undefined && undecided.length > 0
      ? `${undecided.length} of ${parts.length} partition${
        parts.length === 1 ? "" : "s"
      } undecided: ` +
        undecided[0]!.reason
      : unobserved;
    return {
      verdict,
      model: this.#model.name,
      operationCount: this.#history.length,
      unknownOutcomeCount: this.#unknownOutcomeCount(),
      partitions: parts.map(summary),
      ...(counterexample === undefined ? {} : { counterexample }),
      ...(reason === undefined ? {} : { reason }),
      steps: this.#steps,
      elapsedMs: this.#clock() - this.#startedAt,
    };
  }

  /** Returns why the history could not have shown a violation, if that is so. */
  #unobserved(): string | undefined {
    if (this.#options.allowEmpty === true) return undefined;
    return this.#history.some(isKnown)
      ? this.#model.unobserved?.(this.#history)
      : "no operation completed, so there is nothing to check";
  }

  #unknownOutcomeCount(): number {
    let count = 0;
    for (const operation of this.#history) if (!isKnown(operation)) count++;
    return count;
  }

  #explain(part: Part): Counterexample {
    const idsOf = (positions: ArrayLike<number>) =>
      Array.from(positions, (position) => part.ids[position]!);
    const { reduced, conflict } = part;
    const isProof = reduced !== undefined && reduced.about === undefined;
    const ids = conflict === undefined || isProof ? [...part.ids] : idsOf(conflict);
    const operations = (isProof ? undefined : reduced?.operations) ??
      ids.map((id) => this.#history[id]!);
    const blocked = part.search === undefined
      ? undefined
      : part.search.problem.operations[part.search.blocked];
    const full = this.#options.minimize === "full";
    const counterexample = explain(
      this.#model,
      { operations, ids },
      {
        partition: part.key,
        guess: blocked?.return ?? NaN,
        minimize: this.#options.minimize !== "none",
        proof: isProof ? { operations: reduced.operations, ids: idsOf(conflict!) } : undefined,
        search: part.search,
        budget: {
          stepsLeft: full
            ? Infinity
            : Math.max(MINIMIZE_STEPS_MIN, part.steps * MINIMIZE_STEPS_FACTOR),
          sizeBytesMax: this.#memoryBytes(),
          expired: () => this.#timeIsUp(),
        },
      },
    );
    const about = reduced?.about;
    if (about === undefined) return counterexample;
    const { states, explanation } = counterexample;
    return {
      ...counterexample,
      states: states.map((state) => `${state}, considering only ${about}`),
      explanation: `Considering only ${about}: ${explanation}`,
    };
  }

  #operationsOf(part: Part): readonly Operation[] {
    if (part.ids.length === this.#history.length) return this.#history;
    const operations: Operation[] = new Array(part.ids.length);
    for (let i = 0; i < part.ids.length; i++) operations[i] = this.#history[part.ids[i]!]!;
    return operations;
  }

  #memoryBytes(): number {
    return this.#options.memoryBytes ?? MEMORY_BYTES_DEFAULT;
  }

  #memoryLeft(paused: readonly Part[]): number {
    let left = this.#memoryBytes();
    for (const part of paused) if (part.verdict === undefined) left -= part.search?.sizeBytes ?? 0;
    return Math.max(left, 0);
  }

  #stepsLeft(): number {
    return (this.#options.stepsMax ?? Infinity) - this.#steps;
  }

  #timeIsUp(): boolean {
    const { timeoutMs } = this.#options;
    return timeoutMs !== undefined && this.#clock() - this.#startedAt >= timeoutMs;
  }

  #limitReached(): boolean {
    return this.#stepsLeft() <= 0 || this.#timeIsUp();
  }

  #limitReason(): string {
    if (this.#options.easyOnly && !this.#limitReached()) return EASY_ONLY_REASON;
    return this.#stepsLeft() <= 0
      ? `steps: no verdict within the limit of ${this.#options.stepsMax} steps`
      : `time: no verdict within the limit of ${this.#options.timeoutMs} ms`;
  }

  #report(): void {
    this.#options.onProgress?.({
      partitionsDone: this.#done,
      partitionCount: this.#partCount,
      steps: this.#steps,
    });
  }
}

function numbered(count: number): Int32Array {
  const numbers = new Int32Array(count);
  for (let i = 0; i < count; i++) numbers[i] = i;
  return numbers;
}

function newPart(key: PartitionKey, ids: Int32Array): Part {
  return {
    key,
    ids,
    search: undefined,
    steps: 0,
    verdict: undefined,
    method: "none",
    order: NO_ORDER,
  };
}

function toIds(part: Part, order: Int32Array): Int32Array {
  return order.map((position) => part.ids[position]!);
}

function summary(part: Part): PartitionVerdict {
  return {
    key: part.key,
    verdict: part.verdict ?? "unknown",
    method: part.method,
    operationCount: part.ids.length,
    order: part.order,
    steps: part.steps,
    configurationCount: part.search?.configurationCount ?? 0,
    ...(part.reason === undefined ? {} : { reason: part.reason }),
  };
}

function megabytes(sizeBytes: number): number {
  return Math.round(sizeBytes / 1e6);
}

/**
 * Validates the history and applies the model's `place` preprocessing.
 *
 * @throws HistoryError if the history is malformed or has an operation that the model does not
 * support.
 */
export function prepareHistory(
  history: readonly Operation[],
  model: AnyModel,
): readonly Operation[] {
  validateOperations(history);
  validate(history, model);
  const own = preprocessHistory(history, model);
  if (own !== history) validate(own, model);
  return own;
}

function validate(history: readonly Operation[], model: AnyModel): void {
  if (model.validate === undefined) return;
  for (let i = 0; i < history.length; i++) {
    const wrong = model.validate(history[i]!);
    if (wrong === undefined) continue;
    const { line } = history[i]!;
    throw new HistoryError(line === undefined ? `operation ${i}: ${wrong}` : wrong, line);
  }
}
