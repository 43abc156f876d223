// Checks a history with the model or the check function of a workload module, which a user writes
// for the chaos runner. The runner and `check --workload` share this code, so their verdicts agree.

import { check } from "./check.ts";
import type { Json, Operation } from "./history/types.ts";
import { renderPage } from "./html/page.ts";
import { type AnyModel, deterministic, type Model, preprocessHistory } from "./models/model.ts";
import { modelNamed, parseModelReference } from "./models/registry.ts";
import { canonical } from "./models/values.ts";
import { summarizeAnomalies } from "./verdict/anomalies.ts";
import type { VerdictKind } from "./verdict/types.ts";

/** One operation of a workload's history. Only an `ok` operation has `return` and `output`. */
export interface HistoryEntry<Input = unknown, Output = unknown> extends Operation<Input, Output> {
  /** The outcome, as in Jepsen. `ok`: it took effect. `fail`: it did not. `info`: unknown. */
  readonly type: "ok" | "fail" | "info";
  /** True for a final read. */
  readonly isFinal: boolean;
}

/** A violation that a check function has found. */
export interface WorkloadViolation {
  /** Name of the anomaly in lower case, such as "double booking". */
  readonly anomaly?: string;
  readonly message: string;
  /** The operations involved, which the report marks. */
  readonly operations?: readonly Pick<Operation, "call">[];
}

/** A model needs only `init` and `step`. By default, states are compared and shown as JSON. */
export type WorkloadModel<State = unknown, Op extends Operation = Operation> =
  & Pick<Model<State, Op>, "init" | "step">
  & Partial<Model<State, Op>>;

/** The part of a workload module that judges a history. It needs `model`, `check` or both. */
export interface WorkloadChecks<Input = unknown, Output = unknown> {
  /** The history must be linearizable in this model. A string names a built-in model. */
  readonly model?:
    | string
    | WorkloadModel<ReturnType<AnyModel["init"]>, Operation<Input, Output>>
    | ReturnType<typeof modelNamed>;
  /** Returns the violations of a history that includes the final reads, from that history alone. */
  check?(
    history: readonly HistoryEntry<Input, Output>[],
  ): readonly (WorkloadViolation | string)[] | Promise<readonly (WorkloadViolation | string)[]>;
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
}

/** Formats a state. JSON alone would give all maps and sets the same text. */
function formatState(state: unknown): string {
  const text = JSON.stringify(state, (_, value) => {
    if (value instanceof Map || value instanceof Set) return [...value];
    return typeof value === "bigint" ? `${value}n` : value;
  });
  return canonical(JSON.parse(text));
}

function describe({ input, output }: Operation): string {
  const { f, ...fields } = input as Record<string, Json>;
  const words = Object.entries(fields).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return `${[f, ...words].join(" ")} -> ${output === undefined ? "?" : JSON.stringify(output)}`;
}

/**
 * Returns the module's model with its defaults, if it has one.
 *
 * @throws TypeError if the module has no valid way to judge a history
 */
export function resolveWorkloadModel({ model, check }: WorkloadChecks): AnyModel | undefined {
  if (model === undefined && typeof check === "function") return undefined;
  if (typeof model === "string") return deterministic(modelNamed(parseModelReference(model)));
  const { init, step, steps } = Object(model);
  if (typeof init !== "function" || typeof (step ?? steps) !== "function") {
    throw new TypeError("it needs the function check, or a model with the functions init and step");
  }
  const defaults = { name: "workload", hash: formatState, describe, describeState: formatState };
  // A copy would lose the methods of a class.
  for (const [name, value] of Object.entries(defaults)) Object(model)[name] ??= value;
  return deterministic(model as AnyModel);
}

/** Converts the result of a check function. Throws if it is not a list of violations. */
export function parseViolations(result: unknown): WorkloadVerdict["violations"] {
  const list = Array.isArray(result) ? result : [undefined];
  return list.map((one: WorkloadViolation | string | undefined) => {
    const { anomaly, message, operations = [] } = typeof one === "string"
      ? { message: one }
      : Object(one) as WorkloadViolation;
    if (typeof message !== "string") {
      throw new TypeError("check must return an array of strings, or of objects with a message");
    }
    const calls = operations.map(({ call }) => call);
    return { ...anomaly && { anomaly: String(anomaly) }, message, calls };
  });
}

function checkModel(
  model: AnyModel,
  history: readonly HistoryEntry[],
  timeoutMs: number,
): WorkloadVerdict {
  const operations = history.filter(({ type }) => type !== "fail");
  const failed = history.filter(({ type }) => type === "fail");
  const verdict = check(operations, model, { timeoutMs });
  const common = {
    holds: "linearizable",
    modelVerdict: verdict.verdict,
    page: renderPage(operations, model, verdict, { failed }),
  };
  if (verdict.counterexample === undefined) {
    const undecided = verdict.verdict === "unknown" ? verdict.reason ?? "no verdict" : undefined;
    return { ...common, violations: [], undecided };
  }
  const placed = preprocessHistory(operations, model);
  const { headline, operations: cited } = summarizeAnomalies(
    model,
    placed,
    verdict.counterexample,
    failed,
  );
  const [, anomaly, message] = /^(?:([\w ]+): )?(.*)$/s.exec(headline)!;
  const calls = cited.map((id) => placed[id]!.call);
  const violation = { anomaly: anomaly?.toLowerCase(), message: message!, calls };
  return { ...common, violations: [violation] };
}

/**
 * Checks a history. Throws whatever the module's code throws.
 *
 * @param isComplete true if the final reads completed. Otherwise only the model applies.
 */
export async function checkWorkload(
  workload: WorkloadChecks,
  history: readonly HistoryEntry[],
  isComplete: boolean,
  timeoutMs: number,
): Promise<WorkloadVerdict> {
  const model = resolveWorkloadModel(workload);
  const none = { violations: [], holds: "the workload's check found no violation" };
  if (!history.some(({ type }) => type === "ok")) {
    return { ...none, undecided: "no operation completed, so there is nothing to check" };
  }
  const verdict = model === undefined ? none : checkModel(model, history, timeoutMs);
  if (workload.check === undefined) return verdict;
  if (!isComplete) return { ...verdict, undecided: "the final reads did not complete" };
  const found = parseViolations(await workload.check(history));
  return { ...verdict, violations: [...found, ...verdict.violations] };
}
