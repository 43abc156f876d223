// Coverage checks ("gates" in `results.json`). A run passes only if enough operations succeeded and
// its faults took effect. Otherwise a valid history proves nothing.

import { counted } from "../base/numbers.ts";
import { countLeading } from "../base/sorted.ts";
import type { Fault, NodeExit } from "../types.ts";
import type { RecordedCall, WorkloadPart } from "../workloads/types.ts";

export interface CoverageCheck {
  /** Description of the requirement. */
  readonly name: string;
  readonly passed: boolean;
  /** Description of the observed result. */
  readonly detail: string;
  /** The workload that the check concerns, in a run of several. */
  readonly workload?: string;
  /** True if a failure shows that the system misbehaved, and not that the run saw too little. */
  readonly isSymptom?: boolean;
  /** True if too few calls succeeded because most of them failed, and not because few were made. */
  readonly isUnserved?: boolean;
}

/** Events that `--expect` can require of a run. */
export const EXPECTATIONS = ["leader-change", "snapshot-sent"] as const;
export type Expectation = typeof EXPECTATIONS[number];

export interface Coverage {
  readonly calls: readonly RecordedCall[];
  /** Operation kinds that must succeed. */
  readonly kinds: readonly string[];
  readonly faults: readonly Fault[];
  /** Node exits that the runner did not cause, with times on the clock of `faults`. */
  readonly ends?: readonly NodeExit[];
  /** Nemeses that must each have taken effect at least once. */
  readonly nemeses: readonly string[];
  readonly elections: number;
  readonly snapshotsSent: number;
  readonly expect: readonly Expectation[];
}

/**
 * Successes required per operation kind. A short run needs only `FAIR_SHARE` of the mean number of
 * calls per kind, but at least 3.
 */
const OK_MIN = 20;
const FAIR_SHARE = 0.05;

export function okByKind(calls: readonly RecordedCall[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { kind, outcome } of calls) {
    if (outcome?.type === "ok") counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  return counts;
}

/** Describes the first completed call of `kind` if it failed, to explain why none succeeded. */
function firstFailure(calls: readonly RecordedCall[], kind: string): string {
  const first = calls.find((call) => call.kind === kind && call.outcome !== undefined);
  return first?.outcome === undefined || first.outcome.type === "ok"
    ? ""
    : `; the first failed with: ${first.outcome.error}`;
}

/**
 * Checks that enough calls of each kind succeeded. A kind that never did, although many of its calls
 * ended before the first fault, is a symptom.
 *
 * @param workload the name to mention, in a run of several workloads
 */
function checkSuccessCounts(
  { calls, kinds, faults }: Pick<Coverage, "calls" | "kinds" | "faults">,
  workload?: string,
): CoverageCheck[] {
  const ok = okByKind(calls);
  const least = Math.max(3, Math.min(OK_MIN, Math.ceil(calls.length * FAIR_SHARE / kinds.length)));
  const firstFaultMs = faults.reduce((first, { atMs }) => Math.min(first, atMs), Infinity);
  return kinds.map((kind) => {
    const count = ok.get(kind) ?? 0;
    const made = count >= least ? [] : calls.filter((call) => call.kind === kind);
    const undisturbed = made.filter(({ doneMs = Infinity }) => doneMs < firstFaultMs);
    return {
      name: `at least ${least} operations of kind ${kind} succeeded${
        workload ? ` in ${workload}` : ""
      }`,
      passed: count >= least,
      ...made.length >= least && made.length > 2 * count && { isUnserved: true },
      ...count === 0 && undisturbed.length >= OK_MIN && { isSymptom: true },
      ...workload && { workload },
      detail: `${count} succeeded${count > 0 ? "" : firstFailure(calls, kind)}`,
    };
  });
}

/** Checks that each workload of a combined run has enough successes. */
export function checkPartCounts(
  calls: readonly RecordedCall[],
  parts: readonly Pick<WorkloadPart, "name" | "kinds">[],
  faults: readonly Fault[] = [],
): CoverageCheck[] {
  return parts.flatMap(({ name, kinds }) =>
    checkSuccessCounts(
      { calls: calls.filter(({ workload }) => workload === name), kinds, faults },
      name,
    )
  );
}

function checkFaultEffect(kind: string, faults: readonly Fault[]): CoverageCheck {
  const own = faults.filter((fault) => fault.kind === kind);
  const bit = own.filter((fault) => fault.bit).length;
  return {
    name: `the nemesis ${kind} took effect`,
    passed: bit > 0,
    detail: own.length === 0
      ? "never injected"
      : `${bit} of ${own.length} faults took effect${bit > 0 ? "" : `: ${own[0]!.detail}`}`,
  };
}

/**
 * Checks the `all` nemesis. Only half of its faults must take effect, since some start too late.
 */
function checkMostFaults(faults: readonly Fault[]): CoverageCheck {
  const bit = faults.filter((fault) => fault.bit).length;
  const kinds = new Set(faults.filter((fault) => fault.bit).map(({ kind }) => kind)).size;
  return {
    name: "at least half of the faults took effect",
    passed: bit > 0 && 2 * bit >= faults.length,
    detail: `${bit} of ${faults.length} took effect, of ${kinds} kinds`,
  };
}

/** Matches the error messages of injected disk failures (see `FaultyDisk`). */
const INJECTED_FAILURE = /\((?:injected|quota)\)/;

/** Time after a disk has room again in which a node may still exit because it was full. */
const FULL_DISK_GRACE_MS = 5000;

/**
 * Checks that nodes exited only on disk faults. Any other crash is a bug and can mask other bugs.
 */
function checkNodeExits(ends: readonly NodeExit[], faults: readonly Fault[]): CoverageCheck {
  // Other systems have their own messages for a full disk, so match on the fault instead.
  const hadNoRoom = (exit: NodeExit) =>
    faults.some(({ kind, targets, atMs, untilMs }) =>
      kind === "full-disk" && targets.includes(exit.node) &&
      atMs <= exit.atMs && exit.atMs <= untilMs + FULL_DISK_GRACE_MS
    );
  const own = ends.filter((exit) => !INJECTED_FAILURE.test(exit.reason) && !hadNoRoom(exit));
  const first = own[0];
  return {
    name: EXIT_CHECK,
    passed: first === undefined,
    isSymptom: true,
    detail: first === undefined
      ? `${ends.length} exited on a disk fault`
      : `${own.length} did: ${first.node}, exit code ${first.code}, ${first.reason.slice(0, 300)}`,
  };
}

/**
 * Returns a test of whether a fault had something to disturb: a call succeeded between the last heal
 * before the fault and the fault's own end.
 */
export function createLoadTest(
  faults: readonly Fault[],
  calls: readonly RecordedCall[],
): (fault: Fault) => boolean {
  const healsMs = Float64Array.from(faults, ({ untilMs }) => untilMs).sort();
  return ({ atMs, untilMs }) => {
    const sinceMs = healsMs[countLeading(healsMs, (healMs) => healMs < atMs) - 1] ?? 0;
    let i = countLeading(calls, (call) => call.atMs < sinceMs);
    for (; i < calls.length && calls[i]!.atMs <= untilMs; i++) {
      if (calls[i]!.outcome?.type === "ok" && calls[i]!.doneMs! <= untilMs) return true;
    }
    return false;
  };
}

/**
 * Checks that the system served before its first fault, and before about a third of the faults that
 * follow a heal. The rest may hit it while it recovers, which is a test too.
 */
export function checkLoadBetweenFaults(
  faults: readonly Fault[],
  calls: readonly RecordedCall[],
): CoverageCheck {
  const firstHealMs = Math.min(...faults.map(({ untilMs }) => untilMs));
  const followsHeal = ({ atMs }: Fault) => atMs > firstHealMs;
  const loaded = faults.filter(createLoadTest(faults, calls));
  const least = Math.floor((faults.filter(followsHeal).length + 1) / 3);
  const passed = loaded.length > 0 && loaded.filter(followsHeal).length >= least;
  return {
    name: "operations succeeded between the faults",
    passed,
    detail: `${loaded.length} of ${faults.length} faults hit a system that had served since the ` +
      `previous heal${
        passed ? "" : ". Give it more time with --fault-interval or --recovery-time"
      }`,
  };
}

export const EXIT_CHECK = "no node exited unexpectedly, except on a disk fault";

export const SERVICE_CHECK = "operations succeeded during at least a third of the run";

export const READY_CHECK = "every node was ready after the last heal";

export const FAILOVER_CHECK = "another node acknowledged a write while the leader was cut off";

/**
 * Checks that a fault on the leader produced a failover. A system that never shows a second leader
 * may have a fixed primary by design, and is exempt unless `mustFailOver` is true.
 */
export function checkFailover(
  faults: readonly Fault[],
  leaders: readonly string[],
  mustFailOver: boolean,
): CoverageCheck[] {
  const failovers = faults.flatMap(({ failover }) => failover ?? []);
  if (failovers.length === 0 || !mustFailOver && new Set(leaders).size < 2) return [];
  return [{
    name: FAILOVER_CHECK,
    passed: failovers.includes(true),
    detail: `during ${failovers.filter(Boolean).length} of ${failovers.length} faults`,
  }];
}

/** Evaluates all coverage checks of a run. */
export function checkCoverage(coverage: Coverage): CoverageCheck[] {
  const gates = [
    ...checkSuccessCounts(coverage),
    ...coverage.nemeses.map((kind) =>
      kind === "all" ? checkMostFaults(coverage.faults) : checkFaultEffect(kind, coverage.faults)
    ),
  ];
  if (coverage.expect.includes("leader-change")) {
    // The first observed election is not a change. A later one counts even if the same node wins.
    const changes = Math.max(0, coverage.elections - 1);
    gates.push({
      name: "the leader changed",
      passed: changes > 0,
      detail: `a leader was elected in ${counted(changes, "later term")}`,
    });
  }
  if (coverage.expect.includes("snapshot-sent")) {
    gates.push({
      name: "a snapshot was sent",
      passed: coverage.snapshotsSent > 0,
      detail: `${coverage.snapshotsSent} were sent`,
    });
  }
  if (coverage.ends !== undefined && coverage.ends.length > 0) {
    gates.push(checkNodeExits(coverage.ends, coverage.faults));
  }
  return gates;
}
