// Entry point of the checker's worker thread. Models cannot be sent between threads, so the worker
// builds the model from the workload's name.

import { hasNamedAnomaly } from "./anomalies.ts";
import { checkHistory, checkRun, isViolation } from "./check.ts";
import type { CheckRequest, CheckResponse } from "./check_thread.ts";
import { seededRandom } from "../base/random.ts";
import { selectPart } from "../workloads/combined.ts";
import { findWorkload } from "../workloads/mod.ts";

interface WorkerScope {
  onmessage: ((event: MessageEvent<CheckRequest>) => Promise<void>) | null;
  postMessage(response: CheckResponse): void;
}

const scope = globalThis as unknown as WorkerScope;

async function handleRequest(request: CheckRequest): Promise<CheckResponse> {
  const settings = "partial" in request
    ? request.partial.settings
    : { keys: 1, promisesApplied: request.history.promisesApplied, hasIdempotency: false };
  const variant = "partial" in request ? request.partial.variant : undefined;
  const run = findWorkload(request.workload, variant).start({
    ...settings,
    nodes: () => [],
    random: seededRandom(1),
    now: () => 0,
  });
  if ("history" in request) return checkHistory(request.history, run.model!);
  const { evidence } = request.partial;
  if (run.parts === undefined) {
    const isViolated = isViolation(await checkRun(run, evidence, settings.promisesApplied));
    return { isViolated };
  }
  let isViolated = false;
  for (const part of run.parts.filter(({ run }) => run.model ?? run.isStateless)) {
    const own = selectPart(evidence, part);
    const result = {
      ...await checkRun(part.run, own, settings.promisesApplied),
      workload: part.name,
    };
    if (hasNamedAnomaly(result, own.calls)) return { isViolated: true, isNamed: true };
    isViolated ||= isViolation(result);
  }
  return { isViolated };
}

scope.onmessage = async ({ data }) => {
  try {
    scope.postMessage(await handleRequest(data));
  } catch (cause) {
    const text = cause instanceof Error ? cause.message : String(cause);
    scope.postMessage({ problem: `the checker's worker failed: ${text}` });
  }
};
