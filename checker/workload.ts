// Checks a history with the model or the check function of a workload module, which a user writes
// for the chaos runner. The runner and `check --workload` share this code, so their verdicts agree.

import { check, prepareHistory } from "./check.ts";
import type { Operation } from "./history/types.ts";
import { type PageOptions, renderPage } from "./html/page.ts";
import { type AnyModel, deterministic, type Model, preprocessHistory } from "./models/model.ts";
import { modelNamed, parseModelReference } from "./models/registry.ts";
import {
  checkTransactions,
  CONSISTENCY_MODELS,
  consistencyNamed,
  TRANSACTION_MODELS,
  type TransactionEvent,
  type TransactionOptions,
} from "./transactions/mod.ts";
import { listViolations } from "./transactions/violations.ts";
import type { Problem } from "./user_model/as_register.ts";
import { checkUserModel } from "./user_model/check.ts";
import { completeModel } from "./user_model/guard.ts";
import { discountOpenCalls, rejectGuesses } from "./user_model/open_calls.ts";
import { judgeWithConvertedTypes, rejectComparisonWithText } from "./user_model/output_types.ts";
import type { CounterexampleCalls, HistoryEntry, WorkloadVerdict } from "./user_model/types.ts";
import { summarizeAnomalies } from "./verdict/anomalies.ts";
import type { Verdict } from "./verdict/types.ts";

export type { CounterexampleCalls, HistoryEntry, WorkloadVerdict };

/** A violation that a check function has found. */
export interface WorkloadViolation {
  /** Name of the anomaly in lower case, such as "double booking". */
  readonly anomaly?: string;
  readonly message: string;
  /** The operations involved, which the report marks. */
  readonly operations?: readonly Pick<Operation, "call">[];
}

/**
 * A model needs only `init` and `step`. `step` is synchronous, and returns a new state, or undefined
 * if the response is impossible. By default, states are compared and shown as JSON.
 */
export type WorkloadModel<State = unknown, Op extends Operation = Operation> =
  & Pick<Model<State, Op>, "init" | "step">
  & Partial<Model<State, Op>>;

/** The part of a workload module that judges a history. It needs `model`, `check` or both. */
export interface WorkloadChecks<Input = unknown, Output = unknown> {
  /** The kinds that change nothing, so that their outcome is never unknown. */
  readonly reads?: readonly string[];
  /** What the models `list-append` and `rw-register` require. Default: "strict-serializable". */
  readonly consistency?: string;
  /** The history must be linearizable in this model. A string is a `--model` of the checker. */
  readonly model?:
    | string
    | WorkloadModel<ReturnType<AnyModel["init"]>, Operation<Input, Output>>
    | ReturnType<typeof modelNamed>;
  /** Returns the violations of a history that includes the final reads, from that history alone. */
  check?(
    history: readonly HistoryEntry<Input, Output>[],
  ): readonly (WorkloadViolation | string)[] | Promise<readonly (WorkloadViolation | string)[]>;
}

const INCOMPLETE = "the final reads did not complete";

/** Returns the options of the transaction checker, if the module names one of its models. */
function resolveTransactions(workload: WorkloadChecks): TransactionOptions | undefined {
  const model = TRANSACTION_MODELS.find((name) => name === workload.model);
  if (model === undefined) return undefined;
  const consistency = consistencyNamed(workload.consistency ?? "strict-serializable");
  if (consistency !== undefined) return { model, consistency };
  throw new TypeError(
    `consistency must be one of ${CONSISTENCY_MODELS.join(", ")}: got ${workload.consistency}`,
  );
}

/**
 * Returns the module's model of linearizability with its defaults, if it has one.
 *
 * @throws TypeError if the module has no valid way to judge a history
 */
export function resolveWorkloadModel(workload: WorkloadChecks): AnyModel | undefined {
  const { model, check } = workload;
  if (model === undefined && typeof check === "function") return undefined;
  if (resolveTransactions(workload) !== undefined) return undefined;
  if (typeof model === "string") return deterministic(modelNamed(parseModelReference(model)));
  const { init, step, steps } = Object(model);
  if (typeof init !== "function" || typeof (step ?? steps) !== "function") {
    throw new TypeError("it needs the function check, or a model with the functions init and step");
  }
  return completeModel(model!);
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

function checkTransactionModel(
  history: readonly HistoryEntry[],
  options: TransactionOptions,
): WorkloadVerdict {
  // Only a committed transaction has a position of completion, and only there does it matter.
  const events = history.flatMap(({ process, type, input, output, call, return: end }) => [
    { process, type: "invoke", value: Object(input).value, index: call, at: call },
    { process, type, value: output, index: call, at: end ?? call },
  ]).sort((a, b) => a.at - b.at);
  const isRead = (step: unknown) => /^r/.test(Object(step)[0]);
  const malformed = history.find(({ type, input, output }) =>
    !Array.isArray(Object(input).value) ||
    type === "ok" && Object(input).value.some(isRead) && !Array.isArray(output)
  );
  if (malformed !== undefined) {
    throw new TypeError(
      `for ${options.model}, value must be a list of steps, which perform returns with the ` +
        `results of the reads: got ${JSON.stringify([malformed.input, malformed.output])}`,
    );
  }
  const verdict = checkTransactions(events as TransactionEvent[], options);
  const remarks = verdict.remarks.map(({ text }) => text).join(" ");
  return {
    violations: listViolations(verdict, (call) => call),
    holds: `consistent with ${verdict.consistency}`,
    undecided: verdict.verdict === "unknown" ? remarks : undefined,
  };
}

/**
 * Drops the setup operations that a named model does not know, such as the creation of a table.
 *
 * @param kinds the generated kinds, the first of which ends the setup
 * @param model undefined for a model of transactions
 */
function dropForeignSetup(
  history: readonly HistoryEntry[],
  kinds: readonly string[],
  model: AnyModel | undefined,
): HistoryEntry[] {
  const setupCount = history.findIndex(({ input }) => kinds.includes(Object(input).f));
  return history.filter((operation, i) => {
    if (i >= setupCount) return true;
    if (model === undefined) return Array.isArray(Object(operation.input).value);
    try {
      return prepareHistory([operation], model).length > 0;
    } catch {
      return false;
    }
  });
}

/** Returns the verdict of the module's model, if it has one. */
function checkModel(
  workload: WorkloadChecks,
  recorded: readonly HistoryEntry[],
  timeoutMs: number,
  faults: PageOptions["faults"],
): WorkloadVerdict | undefined {
  const model = resolveWorkloadModel(workload);
  const history = typeof workload.model === "string"
    ? dropForeignSetup(recorded, Object(workload).kinds ?? [], model)
    : recorded;
  const transactions = resolveTransactions(workload);
  if (transactions) return checkTransactionModel(history, { ...transactions, timeoutMs });
  if (model === undefined) return undefined;
  const operations = history.filter(({ type }) => type !== "fail");
  const problem = { model, operations, failed: history.filter(({ type }) => type === "fail") };
  const checked = typeof workload.model === "string"
    ? { ...problem, verdict: check(operations, model, { timeoutMs }) }
    : checkUserModel(problem, workload.reads ?? [], timeoutMs);
  return explainVerdict(checked, checked.verdict, faults);
}

function explainVerdict(
  { model, operations, failed }: Problem,
  verdict: Verdict,
  faults: PageOptions["faults"],
): WorkloadVerdict {
  const common = {
    holds: "linearizable",
    modelVerdict: verdict.verdict,
    page: renderPage(operations, model, verdict, { failed, faults, partitionNoun: "key" }),
  };
  if (verdict.counterexample === undefined) {
    const hint = model.partition ? "" : ". Give the model a partition, if it has independent keys";
    const undecided = verdict.verdict === "unknown" ? verdict.reason + hint : undefined;
    return { ...common, violations: [], undecided };
  }
  const placed = preprocessHistory(operations, model);
  const { headline, operations: cited, counts } = summarizeAnomalies(
    model,
    placed,
    verdict.counterexample,
    failed,
  );
  const [, name, message] = /^(?:([\w ]+): )?(.*)$/s.exec(headline)!;
  const anomaly = name?.toLowerCase();
  const toCall = (id: number) => placed[id]?.call ?? -1;
  const violation = {
    anomaly,
    message: message!,
    calls: cited.map(toCall),
    count: counts[anomaly!],
  };
  const { operations: involved, blocked } = verdict.counterexample;
  const counterexample = { calls: involved.map(toCall), blocked: toCall(blocked) };
  return { ...common, violations: [violation], counterexample };
}

/**
 * Checks a history. Throws whatever the module's code throws.
 *
 * @param isComplete true if the final reads completed. Otherwise only the model applies.
 * @param faults the faults that the page shows
 */
export async function checkWorkload(
  workload: WorkloadChecks,
  history: readonly HistoryEntry[],
  isComplete: boolean,
  timeoutMs: number,
  faults?: PageOptions["faults"],
): Promise<WorkloadVerdict> {
  resolveWorkloadModel(workload);
  rejectGuesses(history);
  return await discountOpenCalls(
    await judgeHistory(workload, history, isComplete, timeoutMs, faults),
    history,
    workload.reads ?? [],
    (weakened, hasFinalReads) =>
      judgeHistory(workload, weakened, isComplete && hasFinalReads, timeoutMs / 2, faults),
  );
}

async function judgeHistory(
  workload: WorkloadChecks,
  history: readonly HistoryEntry[],
  isComplete: boolean,
  timeoutMs: number,
  faults: PageOptions["faults"],
): Promise<WorkloadVerdict> {
  const none = { violations: [], holds: "the workload's check found no violation" };
  if (!history.some(({ type }) => type === "ok")) {
    return { ...none, undecided: "no operation completed, so there is nothing to check" };
  }
  // Without the final drain, this model would take every waiting element for lost.
  if (!isComplete && workload.model === "total-queue") return { ...none, undecided: INCOMPLETE };
  const verdict = judgeWithConvertedTypes(
    history,
    typeof workload.model === "string" ? undefined : workload.reads ?? [],
    (own, isRepeat) => checkModel(workload, own, timeoutMs / (isRepeat ? 2 : 1), faults) ?? none,
  );
  if (workload.check === undefined) return verdict;
  if (!isComplete) return { ...verdict, undecided: INCOMPLETE };
  const runCheck = async (own: typeof history) => parseViolations(await workload.check!(own));
  const found = await runCheck(history);
  if (found.length > 0 && verdict.violations.length === 0) {
    await rejectComparisonWithText(history, async (own) => (await runCheck(own)).length === 0);
  }
  return { ...verdict, violations: [...found, ...verdict.violations] };
}
