// Checks the client history of a run, using responses only. The history must be linearizable, also
// when ordered by applied index (invariant: applied-index-order), and no key may expire early,
// reappear or outlive its TTL.

import {
  check,
  checkApplied,
  HistoryError,
  kv,
  type KvOperation,
  kvTxn,
  type KvTxnOperation,
} from "../../../checker/mod.ts";
import type { RecordedCall } from "../workloads/clients.ts";
import { collectReads, findReaderViolation, type ReaderObservations } from "./check_readers.ts";

const CHECK_STEPS_MAX = 3_000_000;
/** Bound on the ratio of two clock rates. Each clock can run up to 10% fast or slow. */
const DRIFT = 1.25;
/** Maximum forward step of partition time at an election, due to delayed clock reports. */
const STEP_MS_MAX = 1500;
/** The same bound if messages are prompt. */
const PROMPT_STEP_MS_MAX = 50;
/** Further error of a leader whose clock drifts, until it has slewed. */
const SLEWING_MS_MAX = 50;
/** Maximum time until an expiry becomes visible, given a stable leader. */
const VISIBLE_MS_MAX = 500;

const NOTHING_SEEN: ReaderObservations = { pages: [], stale: [], watchers: [] };

export interface CheckResult {
  readonly failure: { readonly invariant: string; readonly message: string } | undefined;
  /** Whether a checker reached its step limit without a verdict. */
  readonly undecided: boolean;
}

/** Facts about the run that affect the expiry checks. */
export interface RunConditions {
  /** Whether messages are prompt and at most one clock is wrong, so that TTLs are exact. */
  readonly hasPromptLinks?: boolean;
  readonly hasDrift?: boolean;
  /** Time of the last election. A new leader resumes partition time from its last log entry. */
  readonly lastElectionMs: number;
}

/** Checks all calls of a finished run. A response that is invalid for its call is a violation. */
export function checkHistory(
  calls: readonly RecordedCall[],
  circumstances: RunConditions,
  observations: ReaderObservations = NOTHING_SEEN,
): CheckResult {
  try {
    return checkHistories(calls, circumstances, observations);
  } catch (error) {
    if (!(error instanceof HistoryError)) throw error;
    const failure = { invariant: "answers make sense", message: error.message };
    return { failure, undecided: false };
  }
}

function checkHistories(
  calls: readonly RecordedCall[],
  circumstances: RunConditions,
  observations: ReaderObservations,
): CheckResult {
  const own = calls.filter(({ history }) => history === "kv")
    .map(({ operation }) => operation as KvOperation);
  const single = [...own, ...collectReads(observations, calls)];
  const options = { stepsMax: CHECK_STEPS_MAX, allowEmpty: true };
  const verdict = checkApplied(single, kv(), options);
  if (verdict.verdict === "illegal") return illegal(single, verdict);
  const joint = calls.filter(({ history }) => history === "txn")
    .map(({ operation }) => operation as KvTxnOperation);
  const txnVerdict = checkApplied(joint, kvTxn(), options);
  if (txnVerdict.verdict === "illegal") {
    return check(joint, kvTxn(), options).verdict === "illegal"
      ? illegal(joint, txnVerdict, "transactions are serializable")
      : illegal(joint, txnVerdict, "the order of applied positions is valid");
  }
  const undecided = verdict.verdict === "unknown" || txnVerdict.verdict === "unknown";
  const message = findExpiryViolation(calls, circumstances);
  if (message !== undefined) {
    return { failure: { invariant: "expiry in time", message }, undecided };
  }
  return { failure: findReaderViolation(observations, calls), undecided };
}

function illegal(
  history: readonly unknown[],
  verdict: {
    readonly counterexample?: {
      readonly operations: readonly number[];
      readonly explanation: string;
    };
  },
  invariant = "linearizable",
): CheckResult {
  const { operations = [], explanation = "" } = verdict.counterexample ?? {};
  const seen = operations.slice(0, 40).map((i) => JSON.stringify(history[i]));
  return {
    failure: { invariant, message: `${explanation}\n${seen.join("\n")}` },
    undecided: false,
  };
}

/** A call whose response reveals whether its key existed at an applied index. */
interface Observation {
  readonly call: RecordedCall;
  readonly applied: number;
  readonly isWrite: boolean;
  readonly absentBefore: boolean | undefined;
}

function toObservation(call: RecordedCall): Observation | undefined {
  const { input, output, applied } = call.operation as KvOperation;
  const status = output?.status;
  if (applied === undefined || status === undefined) return undefined;
  const isWrite = input.f !== "get" && (status === 200 || status === 201);
  const absentBefore = status === 404 || status === 201 ? true : status === 200 ? false : undefined;
  return { call, applied, isWrite, absentBefore };
}

/** Describes a key that expired too early or too late, or returns undefined if there is none. */
export function findExpiryViolation(
  calls: readonly RecordedCall[],
  conditions: RunConditions,
): string | undefined {
  const byKey = Map.groupBy(
    calls.filter(({ history, operation }) =>
      history === "kv" && String((operation as KvOperation).input.key).startsWith("x")
    ),
    ({ operation }) => String((operation as KvOperation).input.key),
  );
  for (const [key, ofKey] of byKey) {
    const unknownFromMs = Math.min(
      ...ofKey.filter(({ returnMs }) => returnMs === undefined).map(({ callMs }) => callMs),
    );
    const sightings = ofKey.map(toObservation).filter((sighting) => sighting !== undefined)
      .sort((a, b) => a.applied - b.applied || Number(b.isWrite) - Number(a.isWrite));
    let last: RecordedCall | undefined;
    for (const { call, isWrite, absentBefore } of sightings) {
      const violation = last !== undefined && call.returnMs! < unknownFromMs
        ? checkTtl(last, call, absentBefore, conditions)
        : undefined;
      if (violation !== undefined) return `${key}: ${violation}`;
      if (isWrite) last = call;
    }
  }
  return undefined;
}

/**
 * Describes the violation if the presence or absence observed by `seen` contradicts the TTL of
 * `put`.
 */
function checkTtl(
  put: RecordedCall,
  seen: RecordedCall,
  absent: boolean | undefined,
  { hasPromptLinks, hasDrift, lastElectionMs }: RunConditions,
): string | undefined {
  const { ttlMs } = put;
  if (absent === true) {
    if (ttlMs === undefined) return undefined; // the linearizability model checks this
    const ageMs = seen.returnMs! - put.callMs;
    const errorMs = PROMPT_STEP_MS_MAX + (hasDrift ? SLEWING_MS_MAX : 0);
    const leastMs = hasPromptLinks ? ttlMs - errorMs : ttlMs / DRIFT - STEP_MS_MAX;
    if (ageMs >= leastMs) return undefined;
    return `expired ${ageMs.toFixed(0)} ms after a put with a TTL of ${ttlMs} ms`;
  }
  if (absent === false && ttlMs !== undefined) {
    const heldMs = seen.callMs - Math.max(put.returnMs!, lastElectionMs);
    if (heldMs <= ttlMs * DRIFT + VISIBLE_MS_MAX) return undefined;
    return `still present ${heldMs.toFixed(0)} ms after a put with a TTL of ${ttlMs} ms`;
  }
  return undefined;
}
