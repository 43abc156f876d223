// Names the anomalies of a run that has a violation, and builds the headline of its report.

import {
  type Anomaly,
  check,
  type Counterexample,
  findRegisterAnomalies,
  type Verdict,
} from "../../checker/mod.ts";
import { formatInstant } from "../base/numbers.ts";
import { formatSides } from "../base/sides.ts";
import { type CheckResult, isViolation } from "./check.ts";
import { shortInput, shortOutput } from "../report/format_call.ts";
import type { Fault } from "../types.ts";
import { locateOperations } from "../workloads/operations.ts";
import type { RecordedCall, Violation } from "../workloads/types.ts";

/** The anomalies of a run. */
export interface AnomalySummary {
  /** One sentence that starts with the name of the main anomaly and gives an example. */
  readonly headline: string;
  /** Number of occurrences by anomaly name, with the main anomaly first. */
  readonly counts: Readonly<Record<string, number>>;
  /** `RecordedCall.call` positions of the calls in the headline. */
  readonly calls: readonly number[];
  /** A few anomalies as sentences, starting with the headline's. */
  readonly examples?: readonly string[];
  /** The transaction checker's account of the headline, with a transaction for each of `calls`. */
  readonly evidence?: Anomaly;
  /** Each anomaly of each workload, with the main one first. Reports of earlier releases lack it. */
  readonly kinds?: readonly AnomalyKind[];
}

export interface AnomalyKind {
  readonly anomaly: string;
  /** The workload's name, if the run has several. */
  readonly workload?: string | undefined;
  /** A description of one occurrence. */
  readonly example: string;
}

const EXAMPLES_MAX = 8;
/** Errors after which a request cannot have taken effect, because no node received it. */
const NEVER_SENT = /connection refused|not-connected/;

export const UNNAMED = "consistency violation";

/**
 * The anomalies that head a report before all others, most telling first. One bug shows in several
 * workloads, and a lost write, for example, also causes stale reads and lost updates.
 */
const PRECEDENCE = [
  "misdirected read",
  "retry applied twice",
  "duplicated write",
  "lost write",
  "value never written",
  "read skew",
  "dirty read",
  "stale read",
  "failed write took effect",
  "failed delete took effect",
  "lost update",
  "write skew",
];
/** Anomalies that lost updates, write skew and read skew all cause. */
const SYMPTOMS: readonly unknown[] = ["wrong total", "divergence", "ignored condition"];
/** Workloads whose writes depend on reads. In them, a lost update also loses a write. */
const READ_MODIFY_WRITE: readonly unknown[] = ["append", "counter", "lock"];
/** Step limit of the search for a counterexample that matches the headline. */
const FOCUS_STEPS_MAX = 2_000_000;

/** Orders anomalies by `PRECEDENCE`, with the certain names first and the unlisted ones last. */
function rank({ anomaly = UNNAMED, isVague }: Violation, { workload }: CheckResult): number {
  const { length } = PRECEDENCE;
  if (anomaly === "lost write" && READ_MODIFY_WRITE.includes(workload)) return length;
  if (!PRECEDENCE.includes(anomaly)) return 2 * length + (isVague ? 2 : 1);
  return PRECEDENCE.indexOf(anomaly) + (isVague ? length + 1 : 0);
}

/** Names the anomalies of register-like operations. */
export function classify(
  { operations, finalFrom, workload }: Pick<CheckResult, "operations" | "finalFrom" | "workload">,
  calls: readonly RecordedCall[],
): Violation[] {
  const own = calls.filter((call) => call.workload === workload);
  const rejected = own
    .filter(({ outcome }) => outcome?.type === "fail" && !NEVER_SENT.test(outcome.error))
    .map(({ process, call, input }) => ({ process, call, input }));
  const failed = locateOperations(rejected, own);
  return findRegisterAnomalies(locateOperations(operations, own), failed, finalFrom).map((
    found,
  ) => ({
    anomaly: found.type === "dirty read" && failed.includes(found.operations[0]!)
      ? "failed write took effect"
      : found.type,
    message: found.text,
    calls: found.operations.map(({ call }) => call),
  }));
}

/** Returns the strings, numbers and other leaves in `value`. */
function collectValues(value: unknown, found = new Set<unknown>()): Set<unknown> {
  if (typeof value !== "object" || value === null) return found.add(value);
  for (const one of Object.values(value)) collectValues(one, found);
  return found;
}

/** Finds transactions that returned the record of a key which only other calls had asked for. */
function findMisdirectedReads(
  { workload }: CheckResult,
  calls: readonly RecordedCall[],
): Violation[] {
  let requested: Set<unknown> | undefined;
  return calls.filter((call) => call.workload === workload).flatMap(({ outcome, call, node }) => {
    const output = outcome?.type === "ok" ? outcome.output : null;
    const [key, returned] = (output as { misdirected?: string[] } | null)?.misdirected ?? [];
    if (returned === undefined) return [];
    // A store may spell keys in its own way, so an unknown key proves nothing.
    requested ??= collectValues(calls.map(({ input }) => input));
    if (!requested.has(returned)) return [];
    const message = `get ${key} in a transaction returned the record of ${returned} on ${node}`;
    return [{ anomaly: "misdirected read", message, calls: [call] }];
  });
}

/** Returns the anomalies of one workload, with the most telling first. */
function listAnomalies(judgement: CheckResult, calls: readonly RecordedCall[]): Violation[] {
  if (!isViolation(judgement)) return [];
  const { model, violations, verdict } = judgement;
  // The classifier knows no deadlines, and takes an early expiry for an outdated read.
  const early = new Set(
    violations.flatMap(({ anomaly, calls }) => anomaly === "early expiry" ? calls.slice(1) : []),
  );
  // The classifier assumes linearizability, which a workload without a model does not require.
  const classified = (model === undefined ? [] : classify(judgement, calls))
    .filter(({ calls }) => !calls.some((call) => early.has(call)));
  const named = new Set(classified.map(({ anomaly }) => anomaly));
  const all = [
    ...findMisdirectedReads(judgement, calls),
    ...classified,
    ...violations.filter(({ anomaly }) => !named.has(anomaly)),
  ];
  if (all.length > 0) return all.sort((a, b) => rank(a, judgement) - rank(b, judgement));
  const byPlace = new Map(calls.map((call) => [call.call, call]));
  return [describeCounterexample(judgement, verdict!.counterexample!, byPlace)];
}

/** Returns whether a workload has an anomaly whose name points to its cause. */
export function hasNamedAnomaly(judgement: CheckResult, calls: readonly RecordedCall[]): boolean {
  return listAnomalies(judgement, calls).some(({ anomaly, isVague }) =>
    !isVague && !SYMPTOMS.includes(anomaly)
  );
}

/**
 * Makes the workload with the most telling anomaly the subject of `judgement`, and gives it a
 * counterexample that shows that anomaly.
 */
export function focusOnAnomaly(
  judgement: CheckResult,
  calls: readonly RecordedCall[],
): CheckResult {
  const { others = [], ...first } = judgement;
  const all: CheckResult[] = [first, ...others];
  const [main] = all.flatMap((result) =>
    listAnomalies(result, calls).slice(0, 1).map((anomaly) => ({ result, anomaly }))
  ).sort((a, b) => rank(a.anomaly, a.result) - rank(b.anomaly, b.result));
  if (main === undefined) return judgement;
  return {
    ...main.result,
    verdict: findOwnCounterexample(main.result, main.anomaly) ?? main.result.verdict,
    others: all.filter((result) => result !== main.result),
  };
}

/** Checks the anomaly's partition again, without the reads that the anomaly does not cite. */
function findOwnCounterexample(
  { model, verdict, operations }: CheckResult,
  { calls }: Violation,
): Verdict | undefined {
  const cited = operations.filter(({ call }) => calls.includes(call));
  if (model === undefined || verdict?.verdict !== "illegal" || cited.length === 0) return undefined;
  const partition = model.partition?.(cited.at(-1)!);
  const ids = [...operations.keys()].filter((id) => {
    const operation = operations[id]!;
    return model.partition?.(operation) === partition &&
      (cited.includes(operation) || model.observes?.(operation) !== true);
  });
  const { counterexample, partitions: [own] } = check(ids.map((id) => operations[id]!), model, {
    stepsMax: FOCUS_STEPS_MAX,
    timeoutMs: 2000,
  });
  if (counterexample === undefined) return undefined;
  const restore = (some: readonly number[]) => some.map((id) => ids[id]!);
  const order = own!.order.map((id) => ids[id]!);
  return {
    ...verdict,
    partitions: verdict.partitions.map((part) =>
      part.key === own!.key ? { ...own!, order, operationCount: part.operationCount } : part
    ),
    counterexample: {
      ...counterexample,
      operations: restore(counterexample.operations),
      open: restore(counterexample.open),
      prefix: restore(counterexample.prefix),
      blocked: ids[counterexample.blocked] ?? -1,
    },
  };
}

/** Describes a counterexample that matches no known pattern. */
function describeCounterexample(
  { operations }: CheckResult,
  { blocked, explanation }: Counterexample,
  byPlace: ReadonlyMap<number, RecordedCall>,
): Violation {
  const call = byPlace.get(operations[blocked]?.call ?? NaN);
  if (call === undefined) {
    return { anomaly: UNNAMED, message: explanation, calls: [], isVague: true };
  }
  const { f } = call.input as { readonly f?: string };
  const isRead = ["get", "read", "contains", "scan"].includes(f ?? "") ||
    call.kind.startsWith("read");
  return {
    anomaly: isRead
      ? "inconsistent read"
      : f === "txn"
      ? "non-serializable transaction"
      : "non-linearizable write",
    message: `${shortInput(call.input)} returned ${shortOutput(call) || "its result"} on ` +
      `${call.node} at ${formatInstant(call.doneMs ?? call.atMs)}, which no order of ` +
      "the calls before it explains",
    calls: [call.call],
    isVague: true,
  };
}

function describeFault({ kind, targets, sides, bit }: Fault): string {
  const nodes = targets.join(", ");
  const split = sides === undefined ? "" : ` (${formatSides(sides)})`;
  if (kind === "partition-leader") return `a leader partition${split}`;
  if (kind.startsWith("partition")) return `a partition${split}`;
  if (kind.startsWith("kill")) return `a crash of ${nodes}`;
  if (kind === "torn-write") return `${bit ? "a torn write and " : ""}a crash of ${nodes}`;
  if (kind === "power-cut-voter") return "a power cut of the voters";
  if (kind.startsWith("power-cut")) return `a power cut of ${nodes}`;
  if (kind.startsWith("pause")) return `a pause of ${nodes}`;
  return kind === "slow" || kind === "lag" ? "network delays" : `the fault ${kind}`;
}

/** Names the faults that overlap `calls`, or else the last fault before them. */
function describeContext(calls: readonly RecordedCall[], faults: readonly Fault[]): string {
  if (calls.length === 0) return "";
  const fromMs = Math.min(...calls.map(({ atMs }) => atMs));
  const toMs = Math.max(...calls.map(({ atMs, doneMs }) => doneMs ?? atMs));
  const started = faults.filter(({ atMs }) => atMs < toMs);
  const list = (some: readonly Fault[]) =>
    [...new Set(some.slice(-2).map(describeFault))].join(" and ");
  const active = started.filter(({ untilMs }) => untilMs >= toMs);
  const ended = started.filter(({ untilMs }) => untilMs < toMs);
  const between = ended.filter(({ untilMs }) => untilMs > fromMs);
  const after = between.length > 0 || active.length > 0 ? between : ended.slice(-1);
  return (after.length === 0 ? "" : `, after ${list(after)}`) +
    (active.length === 0 ? "" : `, during ${list(active)}`);
}

/** Formats an anomaly as a sentence that starts with its name and lacks the full stop. */
function formatAnomaly({ anomaly = UNNAMED, message }: Violation): string {
  const detail = message.replace(`${anomaly.replaceAll(" ", "-")}: `, "").replace(/\.$/, "");
  return `${anomaly[0]!.toUpperCase()}${anomaly.slice(1)}: ${detail}`;
}

/** Returns sentences for a few anomalies, starting with one of each kind. */
function listExamples(
  all: readonly Violation[],
  byPlace: ReadonlyMap<number, RecordedCall>,
): string[] {
  const firsts = [...Map.groupBy(all, ({ anomaly }) => anomaly).values()].map(([one]) => one!);
  return [...new Set([...firsts, ...all])].slice(0, EXAMPLES_MAX).map((one, n) => {
    // Each example numbers its transactions from T1. The report lists only those of the first.
    const starts = (one.evidence && n > 0 ? one.calls : []).flatMap((place, i) => {
      const call = byPlace.get(place);
      return call === undefined ? [] : `T${i + 1} began at ${formatInstant(call.atMs)}`;
    });
    return `${formatAnomaly(one)}${starts.length === 0 ? "" : ` (${starts.join(", ")})`}.`;
  });
}

/** Returns the anomalies of a run, or undefined if it has no violation. */
export function summarizeAnomalies(
  judgement: CheckResult,
  calls: readonly RecordedCall[],
  faults: readonly Fault[],
): AnomalySummary | undefined {
  if (!isViolation(judgement)) return undefined;
  const byPlace = new Map(calls.map((call) => [call.call, call]));
  const parts = [judgement, ...judgement.others ?? []]
    .map((one) => ({ workload: one.workload, found: listAnomalies(one, calls) }));
  const all = parts.flatMap(({ found }) => found);
  const counts: Record<string, number> = {};
  for (const { anomaly = UNNAMED, count = 1 } of all) {
    counts[anomaly] = (counts[anomaly] ?? 0) + count;
  }
  const { calls: places, evidence } = all[0]!;
  const context = describeContext(places.flatMap((place) => byPlace.get(place) ?? []), faults);
  return {
    headline: `${formatAnomaly(all[0]!)}${context}.`,
    counts,
    calls: places,
    examples: listExamples(all, byPlace),
    ...evidence && { evidence },
    kinds: parts.flatMap(({ workload, found }) =>
      [...Map.groupBy(found, ({ anomaly = UNNAMED }) => anomaly)].map(([anomaly, [first]]) => (
        { anomaly, workload, example: `${formatAnomaly(first!)}.` }
      ))
    ),
  };
}

/** Formats the counts, for example "Found: 2 × lost write, 1 × stale read." */
export function formatAnomalyCounts({ counts }: AnomalySummary): string {
  const parts = Object.entries(counts).map(([name, count]) => `${count} × ${name}`);
  return `Found: ${parts.join(", ")}.`;
}

/** Returns the reason for a violation: the headline, the counts and the checker's verdict. */
export function formatViolation(anomalies: AnomalySummary, { verdict }: CheckResult): string {
  return `${anomalies.headline} ${formatAnomalyCounts(anomalies)}` +
    (verdict?.verdict === "illegal" ? " The history cannot be linearized." : "");
}
