// Follows the cycle search with an exact check. Cycle detection uses only the version orders that
// it can infer, so it misses histories in which every possible version order has some cycle. The
// exact check either finds an execution, which proves the history legal, or reports a minimal set
// of transactions that has none.

import { type Accesses, listAccesses } from "./accesses.ts";
import type { ColumnarHistory } from "./columnar_history.ts";
import {
  type AnomalyType,
  type ConsistencyModel,
  forbids,
  implies,
  ruledOut,
  type TimeOrder,
  type VersionOrder,
} from "./consistency.ts";
import { type ExecutionKind, hasExecution, type SearchBudget } from "./execution_search.ts";
import type { Findings } from "./findings.ts";

/** A consistency model that the search decides. */
interface Level extends ExecutionKind {
  readonly model: ConsistencyModel;
  /** Anomaly that is reported if no execution exists. */
  readonly anomaly: AnomalyType;
}

/** The levels. No level is listed after a stronger one. */
const LEVELS: readonly Level[] = ([
  ["snapshot-isolation", "snapshot", "none"],
  ["serializable", "serial", "none"],
  ["strong-session-snapshot-isolation", "snapshot", "process"],
  ["strong-session-serializable", "serial", "process"],
  ["strong-snapshot-isolation", "snapshot", "realtime"],
  ["strict-serializable", "serial", "realtime"],
] as const).map(([model, isolation, order]) => ({
  model,
  isolation,
  order,
  anomaly: `no-${isolation}-order${order === "none" ? "" as const : `-${order}` as const}` as const,
}));

/** The weakest model that guarantees each version order. */
const GUARANTEED_BY: Readonly<Record<VersionOrder, ConsistencyModel>> = {
  "writes-follow-reads": "snapshot-isolation",
  "sequential-keys": "strong-session-snapshot-isolation",
  "linearizable-keys": "strong-snapshot-isolation",
};

/** Steps charged for preparing each read or write, so that a huge history is skipped outright. */
export const PREPARATION_STEPS = 20;
/** Step budget for minimizing a counterexample. */
export const MINIMIZE_STEPS_MAX = 5_000_000;
/** Maximum number of transactions listed in an anomaly. */
export const LISTED_MAX = 50;

/**
 * Searches for an execution of a history in which the cycle search found no forbidden anomaly. Adds
 * an anomaly to `findings` if `consistency` requires an execution and none exists.
 *
 * @param assumed Version orders that the user has asserted.
 * @returns Whether the history is proven to satisfy `consistency`.
 */
export function checkExactly(
  record: ColumnarHistory,
  consistency: ConsistencyModel,
  assumed: readonly VersionOrder[],
  findings: Findings,
  budget: SearchBudget,
): boolean {
  // Other anomalies, which a weak model may allow, leave reads without a well-defined source.
  if (findings.types.some((type) => !/^(G1c|G-|G2)/.test(type))) return false;
  const giveUp = () => {
    findings.remarks.push({
      type: "exact-search-cut-short",
      text: "The search over version orders reached its limit.",
    });
    return false;
  };
  budget.stepsLeft -= record.stepKind.length * PREPARATION_STEPS;
  if (budget.stepsLeft <= 0) return giveUp();
  const transactions = listAccesses(record);
  if (transactions === undefined) return false;
  // An execution at the level `sufficient` proves the model, and the lack of one at the level
  // `necessary` refutes it. The two differ for weak models and for assumed version orders.
  const wanted = [consistency, ...assumed.map((order) => GUARANTEED_BY[order])];
  const sufficient = LEVELS.find(({ model }) => wanted.every((each) => implies(model, each)))!;
  const required = LEVELS.filter(({ anomaly }) => forbids(consistency, anomaly));
  const necessary = required.at(-1);
  const search = (level: Level) =>
    ruledOut(findings.types).has(level.model) ? false : hasExecution(transactions, level, budget);
  const isLegal = necessary === undefined ? undefined : search(necessary);
  if (isLegal === false) {
    reportNoExecution(record, transactions, required, findings, budget.isOver);
    return false;
  }
  if (necessary !== undefined && isLegal === undefined) return giveUp();
  return sufficient === necessary || (search(sufficient) ?? giveUp());
}

/** Reports the weakest of `levels` that a minimal set of transactions violates. */
function reportNoExecution(
  record: ColumnarHistory,
  transactions: readonly Accesses[],
  levels: readonly Level[],
  findings: Findings,
  isOver: () => boolean,
): void {
  const budget = { stepsLeft: MINIMIZE_STEPS_MAX, isOver };
  const violates = (level: Level) => (some: readonly Accesses[]) =>
    hasExecution(some, level, budget) === false;
  const first = minimize(transactions, violates(levels.at(-1)!), budget);
  const level = levels.slice(0, -1).find((each) => violates(each)(first)) ??
    levels.at(-1)!;
  const core = minimize(first, violates(level), budget);
  const omitted = core.length > LISTED_MAX ? ` Only the last ${LISTED_MAX} are listed.` : "";
  findings.add(level.anomaly, () => ({
    text: `No ${EXECUTIONS[level.isolation]} of these ${core.length} transactions${
      ORDERS[level.order]
    } explains their reads: every order of their writes leads to a dependency cycle.${omitted}`,
    transactions: core.slice(-LISTED_MAX).map(({ id }) => record.tell(id)),
    smallest: budget.stepsLeft > 0 && !isOver(),
  }));
}

const EXECUTIONS = { serial: "serial order", snapshot: "snapshot-isolated execution" };
const ORDERS: Readonly<Record<TimeOrder, string>> = {
  none: "",
  process: " that respects each process's order",
  realtime: " that respects real-time order",
};

/** Removes transactions in chunks of halving size for as long as the rest is illegal. */
export function minimize<Transaction>(
  transactions: readonly Transaction[],
  isIllegal: (some: readonly Transaction[]) => boolean,
  budget: SearchBudget,
): readonly Transaction[] {
  let core = transactions;
  for (let size = core.length; size > 1;) {
    size = Math.ceil(size / 2);
    for (let to = core.length; to > 0 && budget.stepsLeft > 0 && !budget.isOver(); to -= size) {
      const rest = [...core.slice(0, Math.max(to - size, 0)), ...core.slice(to)];
      if (isIllegal(rest)) core = rest;
    }
  }
  return core;
}
