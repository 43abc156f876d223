// Checks a recorded history with the linearizability checker and with the workload's own checks.
// Independent of the system under test and of the nemeses.

import {
  type AnyModel,
  type AnyNondeterministicModel,
  check,
  checkApplied,
  type Operation,
  type Verdict,
} from "../../checker/mod.ts";
import { CheckThread, type Finding, type HistoryToCheck } from "./check_thread.ts";
import { selectPart } from "../workloads/combined.ts";
import { extendTimeoutMs, toOperations } from "../workloads/operations.ts";
import { sleep, until } from "../../scripts/support/wait.ts";
import type { Conclusion, RecordedRun, Violation, WorkloadRun } from "../workloads/types.ts";

export interface CheckResult {
  readonly verdict: Verdict | undefined;
  readonly violations: readonly Violation[];
  /** Operations that were passed to the checker. */
  readonly operations: readonly Operation[];
  /** Model that the checker used. Absent if the workload has only its own checks. */
  readonly model?: AnyModel | AnyNondeterministicModel;
  readonly conclusion?: Conclusion;
  /** Property that the workload's own checks establish even if the checker times out. */
  readonly holds?: string;
  /** In a run of several workloads, the one that this result is about, and the others' results. */
  readonly workload?: string;
  readonly others?: readonly CheckResult[];
  /** Position at which the final reads start. Undefined if the recorder did not mark them. */
  readonly finalFrom?: number | undefined;
  /** Reason why there is no verdict. */
  readonly problem?: string;
}

/** Returns whether the checker or the workload found a violation. */
export function isViolation({ verdict, violations }: CheckResult): boolean {
  return verdict?.verdict === "illegal" || violations.length > 0;
}

const CHECK_TIMEOUT_MS = 30_000;
/** Checker timeout for the remaining workloads of a run, once one has a violation. */
const AFTER_VIOLATION_TIMEOUT_MS = 1000;
/** Time that the checker may continue after a stop request. */
const GRACE_MS = 700;

function errorMessage(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

/** Runs the checker. An exception is returned as `problem`, never as a verdict. */
export function checkHistory(
  { operations, promisesApplied, timeoutMs }: HistoryToCheck,
  model: AnyModel | AnyNondeterministicModel,
): Finding {
  try {
    const limits = {
      timeoutMs: timeoutMs ?? extendTimeoutMs(CHECK_TIMEOUT_MS, operations.length),
    };
    return {
      verdict: promisesApplied
        ? checkApplied(operations, model, limits)
        : check(operations, model, limits),
    };
  } catch (cause) {
    return { problem: `the checker failed: ${errorMessage(cause)}` };
  }
}

/**
 * Runs the checker in a worker, so that the main thread can still handle signals. Gives up
 * `GRACE_MS` after `stopped` returns true.
 */
async function checkInThread(
  thread: CheckThread,
  history: HistoryToCheck,
  workload: string,
  stopped: () => boolean,
): Promise<Finding> {
  let over = false;
  const cutShort = async (): Promise<Finding> => {
    await until("", Infinity, () => over || stopped());
    const endMs = performance.now() + GRACE_MS;
    while (!over && performance.now() < endMs) await sleep(50);
    return { problem: "the run was interrupted while the checker was running" };
  };
  try {
    return await Promise.race([thread.ask({ workload, history }), cutShort()]);
  } finally {
    over = true;
  }
}

/**
 * Runs the workload's own checks and then, if the workload has a model, the checker.
 *
 * @param checker runs {@linkcode checkHistory}, either directly or in a worker
 */
async function checkRunWith(
  run: WorkloadRun,
  evidence: RecordedRun,
  promisesApplied: boolean,
  checker: (history: HistoryToCheck) => Finding | Promise<Finding>,
): Promise<CheckResult> {
  const { model } = run;
  const operations = (run.operations?.(evidence.calls) ?? toOperations(evidence.calls))
    .sort((a, b) => a.call - b.call);
  let violations: readonly Violation[] = [];
  const none = (problem: string): CheckResult => ({
    verdict: undefined,
    violations,
    operations,
    ...(model === undefined ? {} : { model }),
    problem,
  });
  let conclusion: Conclusion | undefined;
  try {
    conclusion = operations.length > 0 ? await run.conclude?.(evidence) : undefined;
    violations = [...run.violations?.(evidence) ?? [], ...conclusion?.violations ?? []];
  } catch (cause) {
    return none(`the workload's checker failed: ${errorMessage(cause)}`);
  }
  if (operations.length === 0) return none("no operations were recorded");
  if (model === undefined) {
    return { verdict: undefined, violations, operations, ...(conclusion && { conclusion }) };
  }
  const beside = run.decidedBeside;
  const { verdict, problem } = await checker({
    operations,
    promisesApplied,
    ...(beside === undefined ? {} : { timeoutMs: beside.timeoutMs }),
  });
  return verdict === undefined
    ? none(problem ?? "the checker returned no verdict")
    : { verdict, violations, operations, model, ...(beside && { holds: beside.holds }) };
}

/** Checks a run on the calling thread. */
export function checkRun(
  run: WorkloadRun,
  evidence: RecordedRun,
  promisesApplied: boolean,
): Promise<CheckResult> {
  return checkRunWith(
    run,
    evidence,
    promisesApplied,
    (history) => checkHistory(history, run.model!),
  );
}

/** Checks a run, with the linearizability checker in `thread`, and then closes the thread. */
export async function checkRunInWorker(
  run: WorkloadRun,
  evidence: RecordedRun,
  promisesApplied: boolean,
  workload: string,
  stopped: () => boolean,
  thread: CheckThread = new CheckThread(),
): Promise<CheckResult> {
  let gaveUp: Finding | undefined;
  const results: CheckResult[] = [];
  const checker = (name: string) => async (history: HistoryToCheck) => {
    const limit = results.some(isViolation) && { timeoutMs: AFTER_VIOLATION_TIMEOUT_MS };
    const finding = gaveUp ?? await checkInThread(thread, { ...history, ...limit }, name, stopped);
    // The thread may still be busy.
    if (stopped() && finding.verdict === undefined) gaveUp = finding;
    return finding;
  };
  try {
    for (const part of run.parts ?? [{ name: workload, kinds: [], run }]) {
      const own = run.parts ? selectPart(evidence, part) : evidence;
      const result = await checkRunWith(part.run, own, promisesApplied, checker(part.name));
      results.push({
        ...result,
        finalFrom: own.finalFrom,
        ...run.parts && { workload: part.name },
      });
    }
  } finally {
    thread.close();
  }
  return results.length === 1 ? results[0]! : { ...results[0]!, others: results.slice(1) };
}
