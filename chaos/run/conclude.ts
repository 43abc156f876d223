// Last phase of a run: checks the history, reads the nodes' logs, and builds the run's record. The
// system has been stopped by then. `judgeRun` decides the verdict from what is collected here.

import { seededRandom } from "../base/random.ts";
import { hideSecrets } from "../base/secrets.ts";
import { type CheckResult, checkRunInWorker } from "../check/check.ts";
import { checkEdgeBypass } from "../check/edge_bypass.ts";
import { listGoodputFigures } from "../check/goodput.ts";
import {
  judgeAfterWorkloadError,
  judgeRun,
  judgeWithoutModules,
  type Observations,
} from "../check/judge.ts";
import { readNodeLogs, snapshotsSent } from "../check/node_logs.ts";
import type { RunRecord } from "../check/run_record.ts";
import { listCalled } from "../check/service_history.ts";
import { formatCommand } from "../options.ts";
import type { NodeExit, Statistic, System } from "../types.ts";
import { selectPart } from "../workloads/combined.ts";
import { findWorkload } from "../workloads/mod.ts";
import type { WorkloadError } from "../workloads/module/host_process.ts";
import type {
  RecordedCall,
  Violation,
  WorkloadDefinition,
  WorkloadRun,
} from "../workloads/types.ts";
import type { Driven } from "./drive.ts";
import type { Prepared } from "./prepare.ts";
import { listDamagedNodes, type Recovered } from "./recover.ts";
import type { RunLog } from "./run_log.ts";

/** The results of the phases that completed, and the state in which the system was stopped. */
export interface Execution {
  system?: System;
  prepared?: Prepared;
  driven?: Driven;
  recovered?: Recovered;
  stopped?: {
    readonly atMs: number;
    readonly exits: readonly NodeExit[];
    readonly figures: readonly Statistic[];
  };
  /** The error that ended the run early. */
  problem?: string;
}

/** Longest history that an interrupted run still checks, because it must end within 3 s. */
export const INTERRUPTED_CALLS_MAX = 20_000;

/** Stands in for the workload of a run that ended before its clients started. */
function startIdleWorkload(
  { options: { workload: name, consistency, keys, seed } }: RunLog,
): { readonly workload: WorkloadDefinition; readonly run: WorkloadRun } {
  const workload = findWorkload(name, { consistency });
  const run = workload.start({
    keys,
    nodes: () => [],
    random: seededRandom(seed),
    promisesApplied: false,
    hasIdempotency: false,
    now: () => 0,
  });
  return { workload, run };
}

/** Returns the time at which clients observed the violation, if there is one. */
function findViolationTimeMs(
  { verdict, operations, violations }: CheckResult,
  calls: readonly RecordedCall[],
): number | undefined {
  const { counterexample } = verdict ?? {};
  const places = counterexample === undefined
    ? violations[0]?.calls ?? []
    : [operations[counterexample.blocked]?.call];
  const last = calls.findLast(({ call }) => places.includes(call));
  return last?.doneMs ?? last?.atMs;
}

function hideSecretsOfViolation(violation: Violation): Violation {
  return { ...violation, message: hideSecrets(violation.message) };
}

function hideSecretsOfChecks({ violations, problem, others, ...result }: CheckResult): CheckResult {
  return {
    ...result,
    violations: violations.map(hideSecretsOfViolation),
    ...problem !== undefined && { problem: hideSecrets(problem) },
    ...others && { others: others.map(hideSecretsOfChecks) },
  };
}

/** @param logFolder the folder with the nodes' logs */
export async function conclude(
  log: RunLog,
  { system, prepared, driven, recovered, stopped, problem }: Readonly<Execution>,
  logFolder: string,
): Promise<RunRecord> {
  const { options, calls } = log;
  const { workload, run } = prepared ?? startIdleWorkload(log);
  const nodes = prepared?.nodes ?? [];
  const elapsedMs = stopped?.atMs ?? 0;
  const snapshot = log.snapshot();
  const bypass = prepared?.bypass.findProof(calls, nodes);
  const faults = snapshot.faults.map((fault) => ({
    ...fault,
    detail: hideSecrets(fault.detail),
    bit: fault.bit && !(bypass !== undefined && fault.kind.startsWith("partition")),
    untilMs: Math.min(fault.untilMs, elapsedMs),
  }));
  const hostLoss = log.hosts?.findLoss()?.reason;
  // The final reads may have missed what only the lost host had.
  const isComplete = hostLoss === undefined && recovered?.isComplete === true;
  const evidence = { ...snapshot, faults, isComplete };
  const isTooLong = log.cancelled() && calls.length > INTERRUPTED_CALLS_MAX;
  const found = await checkRunInWorker(
    run,
    isTooLong ? { ...evidence, calls: [] } : evidence,
    prepared?.settings.promisesApplied ?? false,
    options.workload,
    log.cancelled,
    log.checkThread,
  );
  const checked = hideSecretsOfChecks(found);
  const workloadError = await run.end?.().then(() => undefined, (cause: WorkloadError) => cause);
  const logs = readNodeLogs(logFolder);
  const elections = log.observer?.elections ?? [];
  const damaged = prepared === undefined ? [] : listDamagedNodes(prepared);
  const edges = prepared?.edges ?? [];
  const distant = [...prepared?.siteClients ?? [], ...edges];
  const loads = [prepared?.coldData, prepared?.readReplicas, ...distant]
    .filter((load) => load !== undefined);
  const edgeBypass = checkEdgeBypass(
    (run.parts ?? [{ run }]).flatMap((part) => part.run.edgeUse ?? []),
    edges.map(({ workloadBytes }) => workloadBytes),
  );
  const interrupted = log.interrupted();
  const observed: Observations = {
    ...{ options, nodes, calls, faults, elections, logs, checked, bypass, interrupted },
    problem: problem && hideSecrets(problem),
    called: listCalled(options, system?.nodes ?? []),
    hostLoss,
    kinds: workload.kinds,
    parts: run.parts ?? [],
    exits: (stopped?.exits ?? []).slice(prepared?.probeExits)
      .filter(({ node }) => !damaged.includes(node))
      .map((exit) => ({
        ...exit,
        atMs: exit.atMs - log.originMs,
        reason: hideSecrets(exit.reason),
      })),
    drivenMs: log.drivenMs ?? elapsedMs,
    finalFrom: log.finalFrom,
    isComplete: evidence.isComplete,
    wasViolatedOnline: driven?.isViolated ?? false,
    violations: [...loads.flatMap((load) => load.violations), ...recovered?.violations ?? []].map(
      hideSecretsOfViolation,
    ),
    isAtEdge: edges.length > 0 && workload.edgePrefixes !== undefined,
    gates: [edgeBypass, ...loads.map((load) => load.coverageCheck), recovered?.unready ?? []].flat()
      .map((gate) => ({ ...gate, detail: hideSecrets(gate.detail) })),
    waived: [
      ...run.parts?.map((part) => part.run.waived?.(selectPart(evidence, part))) ??
        [run.waived?.(evidence)],
      recovered?.waived,
    ].filter((waivers) => waivers !== undefined),
  };
  const verdict = workloadError === undefined
    ? judgeRun(observed)
    : judgeAfterWorkloadError(observed, hideSecrets(workloadError.message));
  const wrongMs = findViolationTimeMs(verdict.judgement, calls);
  return {
    ...{ options, elapsedMs, nodes, calls, faults, elections, interrupted },
    ...verdict,
    ...workloadError && { workloadError },
    ...workloadError?.isOfCheck !== false && { runnerVerdict: judgeWithoutModules(observed) },
    name: log.name,
    command: formatCommand(options),
    startedAt: log.startedAt,
    versions: log.versions,
    ...{ phases: log.phases, choices: log.choices, workloads: log.provenance },
    leadersOf: log.observer?.partition?.replace(/^(?=\d)/, "partition "),
    counts: log.counts,
    finalReads: { finalFrom: log.finalFrom, isComplete: evidence.isComplete },
    spans: log.observer?.spans ?? [],
    snapshotsSent: snapshotsSent(logs),
    figures: [
      ...verdict.judgement.conclusion?.figures ?? [],
      ...listGoodputFigures(faults, calls, log.drivenMs ?? elapsedMs),
      ...stopped?.figures ?? [],
    ],
    files: {
      ...run.files?.(),
      ...system?.files?.({
        title: `${log.name}: ${verdict.reason}`,
        faults: log.faults,
        wrongMs: wrongMs === undefined ? undefined : wrongMs + log.originMs,
      }),
    },
  };
}
