// Names the anomalies of a run that has a violation, and builds the headline of its report.

import { type Counterexample, findRegisterAnomalies, type Operation } from "../checker/mod.ts";
import { type CheckResult, isViolation } from "./check.ts";
import { shortInput, shortOutput } from "./report/format_call.ts";
import type { Fault } from "./types.ts";
import type { RecordedCall, Violation } from "./workloads/types.ts";

/** The anomalies of a run. */
export interface AnomalySummary {
  /** One sentence that starts with the name of the main anomaly and gives an example. */
  readonly headline: string;
  /** Number of occurrences by anomaly name, with the main anomaly first. */
  readonly counts: Readonly<Record<string, number>>;
  /** `RecordedCall.call` positions of the calls in the headline. */
  readonly calls: readonly number[];
}

const UNNAMED = "consistency violation";

/** Time after a delay fault within which delayed messages have arrived. */
const DRAIN_MS = 1000;

function isDelay({ kind }: Fault): boolean {
  return kind === "slow" || kind === "lag" || kind === "stall";
}

/**
 * Returns whether `read` missed `write` while messages were being delayed, and no other fault
 * occurred. Such a write is late rather than lost, even if it was overwritten before it arrived.
 */
function isMerelyDelayed(
  write: RecordedCall,
  read: RecordedCall,
  faults: readonly Fault[],
): boolean {
  const { f } = read.input as { readonly f?: string };
  const since = faults.filter(({ atMs, untilMs }) =>
    atMs < read.doneMs! && untilMs + DRAIN_MS > write.atMs
  );
  return ["get", "read", "contains"].includes(f ?? "") && since.every(isDelay) &&
    since.some(({ untilMs }) => untilMs + DRAIN_MS > read.atMs);
}

function classify(
  { operations }: CheckResult,
  calls: readonly RecordedCall[],
  byPlace: ReadonlyMap<number, RecordedCall>,
  faults: readonly Fault[],
): Violation[] {
  const locate = (operation: Operation): Operation => {
    const { node, doneMs } = byPlace.get(operation.call) ?? {};
    return { ...operation, node, returnedMs: doneMs };
  };
  const failed = calls.filter(({ outcome }) => outcome?.type === "fail")
    .map(({ process, call, input }) => locate({ process, call, input }));
  return findRegisterAnomalies(operations.map(locate), failed).map((found) => {
    const [write, read] = found.operations.map(({ call }) => byPlace.get(call));
    const isLate = found.type === "lost write" && write && read &&
      isMerelyDelayed(write, read, faults);
    return {
      anomaly: isLate ? "stale read" : found.type,
      message: found.text,
      calls: found.operations.map(({ call }) => call),
    };
  });
}

/** Describes a counterexample that matches no known pattern. */
function describeCounterexample(
  { operations }: CheckResult,
  { blocked, explanation }: Counterexample,
  byPlace: ReadonlyMap<number, RecordedCall>,
): Violation {
  const call = byPlace.get(operations[blocked]?.call ?? NaN);
  if (call === undefined) return { anomaly: UNNAMED, message: explanation, calls: [] };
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
      `${call.node} at ${((call.doneMs ?? call.atMs) / 1000).toFixed(3)} s, which no order of ` +
      "the calls before it explains",
    calls: [call.call],
  };
}

function describeFault({ kind, targets }: Fault): string {
  const nodes = targets.join(", ");
  if (kind === "partition-leader") return "a leader partition";
  if (kind.startsWith("partition")) return "a partition";
  if (kind.startsWith("kill")) return `a crash of ${nodes}`;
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

/** Returns the anomalies of a run, or undefined if it has no violation. */
export function summarizeAnomalies(
  judgement: CheckResult,
  calls: readonly RecordedCall[],
  faults: readonly Fault[],
): AnomalySummary | undefined {
  if (!isViolation(judgement)) return undefined;
  const byPlace = new Map(calls.map((call) => [call.call, call]));
  const counterexample = judgement.verdict?.counterexample;
  // The classifier assumes linearizability, which a workload without a model does not require.
  const classified = judgement.model === undefined
    ? []
    : classify(judgement, calls, byPlace, faults);
  const named = new Set(classified.map(({ anomaly }) => anomaly));
  const violations = judgement.flaws.filter(({ anomaly }) => !named.has(anomaly));
  const all = [...classified, ...violations];
  if (all.length === 0) all.push(describeCounterexample(judgement, counterexample!, byPlace));
  const counts: Record<string, number> = {};
  for (const { anomaly = UNNAMED } of all) counts[anomaly] = (counts[anomaly] ?? 0) + 1;
  const { anomaly = UNNAMED, message, calls: places } = all[0]!;
  const context = describeContext(places.flatMap((place) => byPlace.get(place) ?? []), faults);
  return {
    headline: `${anomaly[0]!.toUpperCase()}${anomaly.slice(1)}: ${message.replace(/\.$/, "")}` +
      `${context}.`,
    counts,
    calls: places,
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
