// Elle-style checker for transactional isolation. It finds anomalies that involve no cycle,
// searches the dependency graph for cycles, and derives the consistency models that these anomalies
// rule out. If it finds no forbidden anomaly, an exact search follows (`weak_check.ts` for
// the weak models, and `exact_check.ts`).

import { HistoryError } from "../history/types.ts";
import type { Analysis } from "./analysis.ts";
import {
  type AnomalyType,
  CONSISTENCY_MODELS,
  type ConsistencyModel,
  forbids,
  FULLY_CHECKED_MODELS,
  ruledOut,
  strongestOf,
  type TimeOrder,
  timeOrderOf,
  type VersionOrder,
  versionOrdersOf,
  weakestOf,
} from "./consistency.ts";
import { findCycles, type SearchLimits, sessionTypes } from "./cycles.ts";
import { buildRecord } from "./events.ts";
import { checkExactly, PREPARATION_STEPS } from "./exact_check.ts";
import { Findings } from "./findings.ts";
import { type Graph, GraphBuilder } from "./graph.ts";
import { ListAnalysis } from "./lists.ts";
import { ColumnarHistory, FAIL, INFO, OK } from "./columnar_history.ts";
import { RegisterAnalysis } from "./registers.ts";
import { addTime } from "./realtime_order.ts";
import type { TransactionInput, TransactionOptions, TransactionVerdict } from "./types.ts";
import { checkWeakModel, guessesCommitOrder } from "./weak_check.ts";

const EXAMPLES_MAX_DEFAULT = 10;
const EXACT_STEPS_MAX_DEFAULT = 2_000_000;
/** Additional default budget per read or write, for a model that only the search can confirm. */
const WEAK_STEPS_PER_ACCESS = 200;

/**
 * Checks whether a transactional history satisfies a consistency model, and reports which models it
 * rules out.
 *
 * @example
 * ```ts ignore
 * const verdict = checkTransactions([
 *   { process: 1, type: "invoke", value: [["append", "x", 1], ["r", "y", null]] },
 *   { process: 2, type: "invoke", value: [["append", "y", 1], ["r", "x", null]] },
 *   { process: 1, type: "ok", value: [["append", "x", 1], ["r", "y", []]] },
 *   { process: 2, type: "ok", value: [["append", "y", 1], ["r", "x", []]] },
 * ], { model: "list-append", consistency: "serializable" });
 * verdict.verdict; // "illegal"
 * verdict.anomalyTypes; // ["G2-item"]
 * ```
 *
 * @param history Events in recorded order, complete operations, or a `ColumnarHistory`.
 * @throws HistoryError if the history is malformed, has no transactions, or writes a value to a key
 * twice.
 */
export function checkTransactions(
  history: Iterable<TransactionInput> | ColumnarHistory,
  options: TransactionOptions,
): TransactionVerdict {
  const startedAt = performance.now();
  const { model, consistency = "strict-serializable" } = options;
  const record = history instanceof ColumnarHistory ? history : buildRecord(history, model);
  if (record.length === 0) throw new HistoryError("the history contains no transactions");
  const given = options.versionOrders ?? [];
  const implied = model === "rw-register"
    ? versionOrdersOf(consistency).filter((order) => !given.includes(order))
    : [];
  const checkBy = (orders: readonly VersionOrder[]) =>
    analyze(record, options, [...given, ...orders], startedAt);
  const all = checkBy(implied);
  const conclude = (result: AnalysisResult, impossible: ReadonlySet<ConsistencyModel>) => {
    const { findings } = result;
    const known = findings.types;
    const isProven = !known.some((type) => forbids(consistency, type)) &&
      prove(record, options, result);
    const more = ruledOut(findings.types.filter((type) => !known.includes(type)));
    const all = new Set([...impossible, ...more]);
    return buildVerdict(record, consistency, result, all, isProven, startedAt);
  };
  if (implied.length === 0 || all.findings.types.length === 0) {
    return conclude(all, ruledOut(all.findings.types));
  }
  // An anomaly that depends on an implied version order rules out only the models that imply that
  // order. Add the orders one at a time to attribute each anomaly correctly.
  const impossible = new Set<ConsistencyModel>();
  let telling: AnalysisResult | undefined;
  for (let count = 0; count <= implied.length; count++) {
    const orders = implied.slice(0, count);
    const checked = count === implied.length ? all : checkBy(orders);
    for (const model of ruledOut(checked.findings.types)) {
      const own = versionOrdersOf(model);
      if (orders.every((order) => own.includes(order))) impossible.add(model);
    }
    if (impossible.has(consistency)) telling ??= checked;
  }
  return conclude(telling ?? all, impossible);
}

/** Runs the exact searches, which may add an anomaly. Returns whether the history is legal. */
function prove(
  record: ColumnarHistory,
  options: TransactionOptions,
  { findings, graph, order, limits }: AnalysisResult,
): boolean {
  const { model, consistency = "strict-serializable", exactStepsMax } = options;
  const assumed = model === "rw-register" ? options.versionOrders ?? [] : [];
  const stepsLeft = exactStepsMax ?? EXACT_STEPS_MAX_DEFAULT;
  const perAccess = FULLY_CHECKED_MODELS.has(consistency)
    ? -PREPARATION_STEPS
    : exactStepsMax === undefined
    ? WEAK_STEPS_PER_ACCESS
    : 0;
  // An execution at a stronger level is a proof too, and is found far sooner if one exists. A
  // search that gives up leaves no remark, because the model's own search follows.
  if (guessesCommitOrder(consistency) && consistency !== "repeatable-read") {
    const trial = new Findings(0);
    for (const type of findings.types) trial.add(type, () => ({ text: "", transactions: [] }));
    if (checkExactly(record, consistency, assumed, trial, { ...limits, stepsLeft })) return true;
  }
  // The search for an execution is faster for repeatable-read, but needs consistent transactions.
  const isLegal = consistency === "repeatable-read" && !findings.types.includes("internal")
    ? undefined
    : checkWeakModel(
      record,
      consistency,
      { graph, time: order, hasVersionOrders: assumed.length > 0 },
      findings,
      { ...limits, stepsLeft: stepsLeft + perAccess * record.stepKind.length },
    );
  return isLegal ?? checkExactly(record, consistency, assumed, findings, { ...limits, stepsLeft });
}

interface AnalysisResult {
  readonly findings: Findings;
  readonly graph: Graph;
  readonly order: TimeOrder;
  /** Cycle types that exist under process order alone, without real-time order. */
  readonly sessions: readonly AnomalyType[];
  readonly isEmpty: boolean;
  readonly limits: SearchLimits;
}

function analyze(
  record: ColumnarHistory,
  options: TransactionOptions,
  versionOrders: readonly VersionOrder[],
  startedAt: number,
): AnalysisResult {
  const { model, consistency = "strict-serializable", startsEmpty = false } = options;
  const findings = new Findings(options.examplesMax ?? EXAMPLES_MAX_DEFAULT);
  const analysis: Analysis = model === "list-append"
    ? new ListAnalysis(record, findings)
    : new RegisterAnalysis(record, findings, { versionOrders, startsEmpty });
  const order = timeOrderOf(consistency);
  const builder = new GraphBuilder(record.length);
  analysis.addDependencies(builder);
  const precedes = addTime(record, builder, order);
  const isEmpty = builder.isEmpty;
  const { timeoutMs = Infinity } = options;
  const limits = { isOver: () => performance.now() - startedAt >= timeoutMs };
  const graph = builder.build();
  findCycles(record, graph, order, precedes, analysis, findings, limits);
  const sessions = findings.types.some((type) => type.endsWith("-realtime"))
    ? findSessionCycleTypes(record, analysis, findings, limits)
    : [];
  return { findings, graph, order, sessions, isEmpty, limits };
}

function findSessionCycleTypes(
  record: ColumnarHistory,
  analysis: Analysis,
  findings: Findings,
  limits: SearchLimits,
): readonly AnomalyType[] {
  const builder = new GraphBuilder(record.length);
  analysis.addDependencies(builder);
  const precedes = addTime(record, builder, "process");
  return sessionTypes(record, builder.build(), precedes, analysis, findings.types, limits);
}

function buildVerdict(
  record: ColumnarHistory,
  consistency: ConsistencyModel,
  { findings, order, sessions, isEmpty }: AnalysisResult,
  impossible: ReadonlySet<ConsistencyModel>,
  isProven: boolean,
  startedAt: number,
): TransactionVerdict {
  const isForbidden = (type: AnomalyType) => forbids(consistency, type);
  const forbidden = findings.types.filter(isForbidden);
  const count = (outcome: number) =>
    record.outcome.items.subarray(0, record.length).reduce(
      (sum, each) => sum + (each === outcome ? 1 : 0),
      0,
    );
  const hasResults = count(OK) > 0;
  if ((isEmpty || !hasResults) && forbidden.length === 0) {
    findings.remarks.push({
      type: "empty-transaction-graph",
      text: hasResults
        ? "No transaction depends on another, so their order cannot be checked."
        : "No transaction completed, so there is nothing to check.",
    });
  }
  const isUnchecked = !FULLY_CHECKED_MODELS.has(consistency) && !isProven;
  if (isUnchecked && forbidden.length === 0) {
    findings.remarks.push({
      type: "search-cut-short",
      text:
        `The search for a ${consistency} commit order reached its limit or met a write of null.`,
    });
  }
  const not = weakestOf(impossible);
  const undecided = ruledOut(findings.undecided);
  const sessionless = ruledOut(sessions);
  // A model can be reported as possible only if the time order that it requires was checked.
  const possible = CONSISTENCY_MODELS.filter((model) =>
    (FULLY_CHECKED_MODELS.has(model) || model === consistency && isProven) &&
    !impossible.has(model) && !undecided.has(model) &&
    !sessionless.has(model) &&
    isWithin(timeOrderOf(model), order)
  );
  const verdict = forbidden.length > 0
    ? "illegal"
    : isEmpty || !hasResults || isUnchecked || undecided.has(consistency) && !isProven
    ? "unknown"
    : "legal";
  return {
    verdict,
    // A proof that depends on a guessed initial value does not count.
    proven: verdict === "legal" && isProven &&
      !findings.remarks.some(({ type }) => type === "unwritten-value"),
    model: record.model,
    consistency,
    anomalyTypes: forbidden,
    allowedTypes: findings.types.filter((type) => !isForbidden(type)),
    anomalies: findings.examples,
    counts: findings.counts,
    not,
    alsoNot: [...impossible].filter((model) => !not.includes(model)),
    strongest: strongestOf(new Set(possible)),
    remarks: findings.remarks,
    transactionCount: record.length,
    failedCount: count(FAIL),
    unknownOutcomeCount: count(INFO),
    elapsedMs: performance.now() - startedAt,
  };
}

function isWithin(order: TimeOrder, checked: TimeOrder): boolean {
  const orders = ["none", "process", "realtime"];
  return orders.indexOf(order) <= orders.indexOf(checked);
}
