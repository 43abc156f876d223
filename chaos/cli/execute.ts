// Executes a campaign on this machine: its runs with their live view, its folder, and its CI reports.

import { basename, join } from "node:path";
import { describeError, print, printError } from "../base/terminal.ts";
import type { FinishedRun, PlannedRun } from "../campaign/campaign.ts";
import { weighRun } from "../campaign/evidence.ts";
import { hasNewFinding } from "../campaign/findings.ts";
import { describeUnreportedRun, saveCampaign } from "../campaign/folder.ts";
import { type Attempt, runCampaign } from "../campaign/runner.ts";
import { formatConclusion } from "../campaign/summary.ts";
import { decideCampaign } from "../campaign/verdict.ts";
import type { RunResults } from "../check/run_record.ts";
import type { Valid } from "../check/verdict.ts";
import { runName } from "../options.ts";
import { claimRunDirectory } from "../report/directory.ts";
import { buildResults, dropData } from "../report/write.ts";
import { run, type RunHooks, type RunView } from "../run/run.ts";
import { clockObstacle, powerObstacle } from "../systems/mod.ts";
import { rankWorkloads } from "../workloads/mod.ts";
import { appendGithubSummary, writeJunit } from "./ci_reports.ts";
import { consoleScreen, LiveView } from "./live_view.ts";
import type { OpenCampaign } from "./open_campaign.ts";
import { formatVerdictLine } from "./verdict_line.ts";

/** Returns the hook that lets a run choose its own workloads, if it does. */
function chooseWorkloads({ options }: Attempt): RunHooks["onOffers"] {
  const { choosesWorkloads, consistency, rate } = options;
  if (!choosesWorkloads) return undefined;
  return (offers) => ({ workload: rankWorkloads(offers, consistency).join("+"), rate });
}

class Execution {
  readonly #open: OpenCampaign;
  readonly #signal: AbortSignal;
  readonly #onViolation: () => void;
  readonly #live = new LiveView(consoleScreen());

  constructor(open: OpenCampaign, signal: AbortSignal, onViolation: () => void) {
    this.#onViolation = onViolation;
    this.#open = open;
    this.#signal = signal;
  }

  save(): void {
    const { campaign, dir, isSingle } = this.#open;
    if (!isSingle) saveCampaign(campaign, dir);
  }

  async run(planned: PlannedRun, attempt: Attempt): Promise<RunResults> {
    const { campaign, dir, isSingle } = this.#open;
    const { options, cancelled, progress, isProbed, probes } = attempt;
    const { isCanary } = planned;
    // A single run and those of a series are directly in `--out`.
    const parent = isSingle || campaign.series !== undefined ? "../" : "";
    using claim = claimRunDirectory(join(dir, parent, runName(planned.options)));
    const out = claim.path;
    const startedAt = planned.startedAt = new Date().toISOString();
    planned.path = parent + basename(out);
    const overviewUrl = `../${parent && `${encodeURIComponent(basename(dir))}/`}index.html`;
    let view: RunView | undefined;
    let results: RunResults | undefined;
    let crash: string | undefined;
    try {
      this.save();
      await run(options, {
        ...{ out, startedAt, isProbed, probes },
        signal: AbortSignal.any([this.#signal, cancelled]),
        campaign: isSingle ? undefined : { overviewUrl, isCanary },
        // A known anomaly must not end the run, or it would hide all that come later.
        outlastsViolations: !isCanary && !!campaign.accepted?.findings.length,
        onOffers: attempt.onOffers ?? chooseWorkloads(attempt),
        onStart: (started) => this.#live.show(view = started, progress),
        onVerdict: (record) => results = buildResults(record),
      });
    } catch (cause) {
      crash = describeError(cause);
    }
    if (results === undefined || crash !== undefined && results.valid === true) {
      results = describeUnreportedRun(options, startedAt, { valid: "unknown", reason: crash! });
    } else if (crash !== undefined) {
      // A violation stands even if its report could not be written.
      results = { ...results, crashed: true };
    }
    const evidence = weighRun(campaign, { ...planned, results });
    if (evidence.outcome === "violation" && !isCanary && campaign.shrinks === undefined) {
      this.#onViolation();
    }
    const isUnneeded = cancelled.aborted && results.interrupted && results.valid !== false;
    // The crash of a single run is the error of the whole command.
    const isError = crash !== undefined && isSingle && results.valid !== false;
    const line = isUnneeded
      ? `cancelled: ${results.name}`
      : isError
      ? `  ${out}`
      : formatVerdictLine(evidence, out);
    if (view === undefined) print(line);
    else this.#live.end(line, view);
    if (crash !== undefined && (isError || crash !== results.reason)) {
      printError(`chaos: ${crash}`);
    }
    this.#limitData({ ...planned, results }, out);
    return results;
  }

  /** Keeps a budget's disk use in bounds: only a finding's first run keeps its data directories. */
  #limitData(ended: FinishedRun, out: string): void {
    const { campaign } = this.#open;
    if (campaign.budgetMs === undefined) return;
    if (!hasNewFinding(campaign, ended)) dropData(`${out}/nodes`);
  }
}

/**
 * Runs the campaign until it ends or `signal` interrupts it, and returns its verdict.
 *
 * @param onViolation called as soon as a run has decided that verdict
 */
export async function executeCampaign(
  open: OpenCampaign,
  signal: AbortSignal,
  onViolation: () => void,
): Promise<Valid> {
  using _lock = open.lock;
  const { campaign, dir, isSingle } = open;
  const execution = new Execution(open, signal, onViolation);
  let failure: string | undefined;
  /** Reports an error of the runner itself, such as a full disk. It must not hide a violation. */
  const attempt = async (task: () => unknown) => {
    try {
      await task();
    } catch (cause) {
      failure = describeError(cause);
      printError(`chaos: ${failure}`);
    }
  };
  await attempt(() =>
    runCampaign(campaign, {
      run: (planned, how) => execution.run(planned, how),
      onRunEnd() {
        // A runner that is killed then leaves the violations so far.
        writeJunit(open);
        execution.save();
      },
      now: () => performance.now(),
      ...{ signal, print, clockObstacle, powerObstacle },
    })
  );
  await attempt(() => execution.save());
  await attempt(() => writeJunit(open));
  await attempt(() => appendGithubSummary(open));
  if (!isSingle) formatConclusion(campaign, dir).forEach(print);
  const valid = decideCampaign(campaign);
  if (failure === undefined || valid !== true) return valid;
  throw new Error(`the verdict is unknown, because the runner failed: ${failure}`);
}
