// Types for the results of a run, in memory and in `results.json`.

import type { AnomalySummary } from "./anomalies.ts";
import type { CoverageCheck } from "./coverage_checks.ts";
import type { CheckResult } from "./check.ts";
import type { Election, LeaderSpan } from "../base/leader_observer.ts";
import type { RunOptions } from "../options.ts";
import type { Valid } from "./verdict.ts";
import type { Fault, Statistic } from "../types.ts";
import type { WorkloadError } from "../workloads/module/host_process.ts";
import type { Provenance } from "../workloads/module/provenance.ts";
import type { Recorder } from "../workloads/recorder.ts";
import type { RecordedCall, Waivers } from "../workloads/types.ts";

export interface FinalReads {
  /** Position in the history at which the final reads start. */
  readonly finalFrom: number;
  readonly isComplete: boolean;
}

/** The start of a phase of a run, such as "healing". */
export interface Phase {
  readonly name: string;
  readonly atMs: number;
}

/** Complete record of a run. Times are in milliseconds since the clients started. */
export interface RunRecord {
  readonly name: string;
  readonly options: RunOptions;
  readonly command: string;
  readonly startedAt: string;
  readonly elapsedMs: number;
  readonly versions: Readonly<Record<string, string>>;
  readonly nodes: readonly string[];
  readonly calls: readonly RecordedCall[];
  readonly counts: Recorder["counts"];
  readonly faults: readonly Fault[];
  readonly elections: readonly Election[];
  readonly spans: readonly LeaderSpan[];
  readonly snapshotsSent: number;
  readonly finalReads?: FinalReads;
  readonly gates: readonly CoverageCheck[];
  readonly judgement: CheckResult;
  /** Additional statistics from the workload and the system. */
  readonly figures?: readonly Statistic[];
  readonly phases?: readonly Phase[];
  /** The partition that `elections` and `spans` describe, if the system has several. */
  readonly leadersOf?: string | undefined;
  /** The settings that depend on the seed, in words. */
  readonly choices?: readonly string[];
  /** The code of the user's workloads. */
  readonly workloads?: readonly Provenance[];
  /** Contents of additional report files, by file name. */
  readonly files: Readonly<Record<string, string>>;
  readonly interrupted: boolean;
  /** Error that aborted the run, such as a runner failure or a system that did not recover. */
  readonly problem?: string;
  readonly valid: Valid;
  /** The checks that were skipped, if there are any. */
  readonly waived?: Waivers;
  /** In a run of several workloads, those that passed. */
  readonly passed?: readonly string[];
  /** The workloads in which the run could have shown any anomaly. */
  readonly checked?: readonly string[];
  /** Short explanation of the verdict. */
  readonly reason: string;
  /** In a run with a user's workload, the verdict if that workload's checks find nothing. */
  readonly runnerVerdict?: { readonly valid: Valid; readonly reason: string };
  /** The failure of a user's workload, which leaves that workload without a verdict. */
  readonly workloadError?: WorkloadError | undefined;
}

/** A history in the report's directory, and the checker's options for it. */
export interface Recheck extends Partial<FinalReads> {
  readonly history: string;
  /** A built-in model, or else the path of the user's workload. */
  readonly model?: string;
  readonly workload?: string;
  readonly consistency?: string;
}

/** Contents of `results.json`, from which a campaign's overview is built. */
export interface RunResults {
  readonly name: string;
  readonly valid: RunRecord["valid"];
  readonly sentence: string;
  readonly reason: string;
  readonly problem?: string;
  /** True if a user's workload or the runner itself failed. */
  readonly crashed?: boolean;
  readonly interrupted: boolean;
  readonly command: string;
  readonly options: RunRecord["options"];
  readonly startedAt: string;
  readonly elapsedMs: number;
  readonly versions: Readonly<Record<string, string>>;
  readonly choices?: RunRecord["choices"];
  readonly workloads?: RunRecord["workloads"];
  readonly counts: RunRecord["counts"];
  /** Number of successful operations, by kind. */
  readonly succeeded: Readonly<Record<string, number>>;
  readonly faults: RunRecord["faults"];
  readonly elections: RunRecord["elections"];
  readonly snapshotsSent: number;
  readonly gates: RunRecord["gates"];
  /** The named anomalies, if there is a violation. */
  readonly anomalies?: AnomalySummary;
  readonly waived?: RunRecord["waived"];
  readonly passed?: RunRecord["passed"];
  readonly checked?: RunRecord["checked"];
  /** Reason why the run shows too little to pass. */
  readonly warning?: string;
  /** The violations, under the name that released reports have. */
  readonly flaws: RunRecord["judgement"]["violations"];
  readonly figures?: RunRecord["figures"];
  /** What `deno task check DIR` checks. Reports of earlier releases lack it. */
  readonly recheck?: readonly Recheck[];
  readonly runnerVerdict?: RunRecord["runnerVerdict"];
  readonly checker?: Readonly<Record<string, unknown>>;
}
