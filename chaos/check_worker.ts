// Entry point of the checker's worker thread. Models cannot be sent between threads, so the worker
// builds the model from the workload's name.

import { checkHistory, isViolation, judge } from "./check.ts";
import type { JudgeAnswer, JudgeRequest } from "./check_thread.ts";
import { seededRandom } from "./random.ts";
import { workloadNamed } from "./workloads/mod.ts";

interface WorkerScope {
  onmessage: ((event: MessageEvent<JudgeRequest>) => Promise<void>) | null;
  postMessage(answer: JudgeAnswer): void;
}

const scope = globalThis as unknown as WorkerScope;

async function answer(request: JudgeRequest): Promise<JudgeAnswer> {
  const { keys, promisesApplied } = "glimpse" in request
    ? request.glimpse
    : { keys: 1, promisesApplied: request.history.promisesApplied };
  const run = workloadNamed(request.workload).start({
    keys,
    nodes: () => [],
    random: seededRandom(1),
    promisesApplied,
    hasIdempotency: false,
    now: () => 0,
  });
  if ("history" in request) return checkHistory(request.history, run.model!);
  return {
    isViolated: isViolation(await judge(run, request.glimpse.evidence, promisesApplied)),
  };
}

scope.onmessage = async ({ data }) => {
  try {
    scope.postMessage(await answer(data));
  } catch (cause) {
    const text = cause instanceof Error ? cause.message : String(cause);
    scope.postMessage({ problem: `the checker's worker failed: ${text}` });
  }
};
