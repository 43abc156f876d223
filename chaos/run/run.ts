// Executes one chaos run in four phases, each of which returns the input of the next:
//
// 1. `prepare` starts the system and probes its API.
// 2. `drive` runs the clients and the nemeses, until the time limit or the first violation.
// 3. `recover` checks that the system serves again, and performs the final reads.
// 4. `conclude` checks the history, after the system has been stopped.
//
// All processes are stopped on every path. An error in the runner never results in a pass.

import { isDiskFull } from "../base/lines.ts";
import { rememberSecrets } from "../base/secrets.ts";
import { sleepUnlessAborted } from "../base/sleep.ts";
import type { RunRecord } from "../check/run_record.ts";
import { findMutant, MutatedCheckout } from "../mutants/mutated_checkout.ts";
import type { RunOptions } from "../options.ts";
import type { CampaignLink } from "../report/data.ts";
import { resetDirectory } from "../report/directory.ts";
import { dropData, writeReport } from "../report/write.ts";
import type { System } from "../types.ts";
import { conclude, type Execution, INTERRUPTED_CALLS_MAX } from "./conclude.ts";
import { drive } from "./drive.ts";
import { startWatchdog } from "./interrupt_watchdog.ts";
import { createRunSystem, prepare, type ProbeHooks } from "./prepare.ts";
import { recover } from "./recover.ts";
import { RunLog, type RunView } from "./run_log.ts";

export type { RunView };

export interface RunHooks extends ProbeHooks {
  /** Report directory. Its contents are deleted, and must not be the report of a violation. */
  readonly out: string;
  /** Ends the run early. Faults are still healed, processes stopped and the report written. */
  readonly signal?: AbortSignal;
  /** The start of the run, as its report states it. Default: now. */
  readonly startedAt?: string;
  /** Called once, before the system is started. */
  readonly onStart?: (view: RunView) => void;
  /** Called before the report is written, which may fail. */
  readonly onVerdict?: (record: RunRecord) => void;
  readonly campaign?: CampaignLink | undefined;
  /** If true, a violation does not end the run before its time limit. */
  readonly outlastsViolations?: boolean;
}

/** Time for which an interrupted run waits for its calls in flight and its heals. */
const INTERRUPT_GRACE_MS = 700;

/**
 * Runs the first three phases, and stores each result in `execution`. Abandons them soon after an
 * interruption, because stopping the system ends every fault except a user's own.
 */
async function runPhases(
  log: RunLog,
  system: System,
  hooks: RunHooks,
  execution: Execution,
  root: string | undefined,
): Promise<void> {
  let faultsHealed: Promise<unknown> | undefined;
  let isOver = false;
  const test = async () => {
    const prepared = execution.prepared = await prepare(log, system, hooks, root);
    if (prepared === undefined) return;
    try {
      const driven = execution.driven = await drive(
        prepared,
        (task) => faultsHealed = task,
        hooks.outlastsViolations,
      );
      if (!log.interrupted()) execution.recovered = await recover(prepared, driven);
    } finally {
      await prepared.close();
    }
  };
  const abandon = async () => {
    await sleepUnlessAborted(Infinity, () => isOver || log.interrupted());
    await sleepUnlessAborted(INTERRUPT_GRACE_MS, () => isOver);
    if (log.options.faults !== undefined) await faultsHealed;
  };
  await Promise.race([test(), abandon()]).finally(() => isOver = true);
}

/** Creates a copy of Pontoon with the mutant `name` applied. */
function createMutatedCheckout(name: string): MutatedCheckout {
  const checkout = MutatedCheckout.create();
  checkout.switchTo(findMutant(name));
  return checkout;
}

/** Creates the system, tests it and stops it. An error becomes the execution's `problem`. */
async function execute(log: RunLog, hooks: RunHooks): Promise<Execution> {
  const { options } = log;
  const execution: Execution = {};
  const checkout = options.mutant === undefined ? undefined : createMutatedCheckout(options.mutant);
  try {
    const root = checkout && `${checkout.folder}/`;
    const system = await createRunSystem(options, `${hooks.out}/nodes`, root, hooks.signal);
    execution.system = system;
    log.hosts = system.hosts;
    try {
      await runPhases(log, system, hooks, execution, root);
    } finally {
      log.recorder.close();
      log.phase = "stopping the system";
      const figures = system.figures?.(log.calls.length) ?? [];
      execution.stopped = { atMs: log.now(), exits: [...system.ends], figures };
      await system.stop();
    }
  } catch (cause) {
    execution.problem = cause instanceof Error ? cause.message : String(cause);
  } finally {
    log.history.tryFlush();
    checkout?.remove();
  }
  return execution;
}

/**
 * Executes one run and writes its report to `hooks.out`.
 *
 * @throws WorkloadError if a user's workload has failed, which leaves no verdict
 */
export async function run(options: RunOptions, hooks: RunHooks): Promise<RunRecord> {
  rememberSecrets([options.system, ...options.faults ?? []]);
  resetDirectory(hooks.out);
  const log = new RunLog(options, hooks.out, hooks.signal, hooks.startedAt);
  using _history = log.history;
  hooks.onStart?.(log);
  const execution = await execute(log, hooks);
  log.phase = "checking";
  const lastWords = `chaos: the history is too long for a report in time: ${log.history.path}`;
  using _watchdog = log.calls.length > INTERRUPTED_CALLS_MAX
    ? await startWatchdog(lastWords, log.cancelled)
    : undefined;
  const record = await conclude(log, execution, `${hooks.out}/nodes`);
  log.phase = "writing the report";
  hooks.onVerdict?.(record);
  const write = () => {
    log.history.flush();
    writeReport(record, hooks.out, hooks.campaign);
  };
  try {
    write();
  } catch (cause) {
    if (!isDiskFull(cause)) throw cause;
    // The nodes' data may be what fills the disk, and is worth less than the report.
    dropData(`${hooks.out}/nodes`);
    write();
  }
  if (record.workloadError !== undefined) throw record.workloadError;
  return record;
}
