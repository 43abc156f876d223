// Online checking: periodically checks the partial history so that a run can stop at the first
// violation. The verdict always comes from the final check of the complete history.

import type { CheckThread, PartialCheck } from "./check_thread.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import { selectPart } from "../workloads/combined.ts";
import type { Conclusion, RecordedRun, WorkloadRun } from "../workloads/types.ts";

const FIRST_CHECK_MS = 1000;
/**
 * Minimum pause between checks. The pause is also at least `PAUSE_FACTOR` times the duration of the
 * last check, to leave CPU time for the clients.
 */
const PAUSE_MS = 500;
const PAUSE_FACTOR = 4;
/**
 * History size at which online checking stops, because copying it to the worker stalls the clients.
 */
const CALLS_MAX = 10_000;
/** Time for which a combined run continues after a violation, with and without a named cause. */
const LINGER_MS = { named: 1500, unnamed: 6000 };

/** Runs the workloads' own checks on this thread, where their state is. */
function failsPrefixChecks(run: WorkloadRun, evidence: RecordedRun): boolean {
  if (run.parts !== undefined) {
    return run.parts.some((part) => failsPrefixChecks(part.run, selectPart(evidence, part)));
  }
  if (run.hasPrefixChecks !== true) return false;
  try {
    const found = run.violations?.(evidence) ?? (run.conclude!(evidence) as Conclusion).violations;
    return found.length > 0;
  } catch {
    // The final check reports the error, if it persists.
    return false;
  }
}

/**
 * Checks the history until it has a violation, the run stops, or it exceeds `CALLS_MAX`. A combined
 * run goes on for a short time after `onViolation`, because another workload may name the cause.
 *
 * @returns whether there is a violation
 */
export async function untilViolation(
  workload: string,
  run: WorkloadRun,
  partial: () => PartialCheck,
  onViolation: () => void,
  stopped: () => boolean,
  thread: CheckThread,
): Promise<boolean> {
  let foundAtMs = Infinity;
  let hasEnded = false;
  const isOver = () => hasEnded || stopped() || performance.now() > foundAtMs + LINGER_MS.unnamed;
  const check = async () => {
    await sleepUnlessAborted(FIRST_CHECK_MS, isOver);
    while (!isOver()) {
      const startMs = performance.now();
      const now = partial();
      if (now.evidence.calls.length > CALLS_MAX) return;
      const { isViolated, isNamed } = failsPrefixChecks(run, now.evidence)
        ? { isViolated: true, isNamed: true }
        : await thread.ask({ workload, partial: now });
      if (isViolated && foundAtMs === Infinity) {
        foundAtMs = performance.now();
        onViolation();
      }
      if (isViolated && run.parts === undefined) return;
      if (isNamed) {
        return await sleepUnlessAborted(foundAtMs + LINGER_MS.named - performance.now(), isOver);
      }
      const factor = isViolated ? 1 : PAUSE_FACTOR;
      await sleepUnlessAborted(Math.max(PAUSE_MS, factor * (performance.now() - startMs)), isOver);
    }
  };
  try {
    await Promise.race([check(), sleepUnlessAborted(Infinity, isOver)]);
    return foundAtMs < Infinity;
  } finally {
    hasEnded = true;
    thread.cancel();
  }
}
