// Executes a campaign on this machine: its runs with their live view, its folder, and its CI reports.

import { basename, dirname, join } from "node:path";
import { escapeControls } from "../../checker/mod.ts";
import { hidePasswords } from "../base/secrets.ts";
import { type FinishedRun, type PlannedRun } from "../campaign/campaign.ts";
import { listTestCases } from "../campaign/ci_cases.ts";
import { hasNewFinding } from "../campaign/findings.ts";
import { describeUnreportedRun, readResults, saveCampaign } from "../campaign/folder.ts";
import { type Attempt, runCampaign } from "../campaign/runner.ts";
import { formatConclusion, listFindingLines, summarizeCampaign } from "../campaign/summary.ts";
import type { RunResults } from "../check/run_record.ts";
import type { Valid } from "../check/verdict.ts";
import { runName } from "../options.ts";
import { junitXml, summaryTable } from "../report/ci.ts";
import { chooseRunDirectory } from "../report/directory.ts";
import { buildResults, dropData } from "../report/write.ts";
import { run, type RunHooks, type RunView } from "../run/run.ts";
import { clockObstacle, powerObstacle } from "../systems/mod.ts";
import { rankWorkloads } from "../workloads/mod.ts";
import { consoleScreen, LiveView } from "./live_view.ts";
import type { OpenCampaign } from "./open_campaign.ts";
import { formatVerdictLine } from "./verdict_line.ts";

function describeError(cause: unknown): string {
  return hidePasswords(cause instanceof Error ? cause.message : String(cause));
}

/** Prints a line that may quote the system under test. */
function print(line: string): void {
  console.log(line.split("\n").map(escapeControls).join("\n"));
}

/** Returns the hook that lets a run choose its own workloads, if it does. */
function chooseWorkloads({ options }: Attempt): RunHooks["onOffers"] {
  const { choosesWorkloads, consistency, rate } = options;
  if (!choosesWorkloads) return undefined;
  return (offers) => ({ workload: rankWorkloads(offers, consistency).join("+"), rate });
}

class Execution {
  readonly #open: OpenCampaign;
  readonly #signal: AbortSignal;
  readonly #live = new LiveView(consoleScreen());

  constructor(open: OpenCampaign, signal: AbortSignal) {
    this.#open = open;
    this.#signal = signal;
  }

  save(): void {
    const { campaign, dir, isSingle } = this.#open;
    if (!isSingle) saveCampaign(campaign, dir);
  }

  /** Chooses the directory of a run. A single run and those of a series are directly in `--out`. */
  #place(planned: PlannedRun): string {
    const { campaign, dir, isSingle } = this.#open;
    const parent = isSingle || campaign.series !== undefined ? "../" : "";
    const out = chooseRunDirectory(join(dir, parent, runName(planned.options)));
    planned.path = parent + basename(out);
    planned.startedAt = new Date().toISOString();
    return out;
  }

  async run(planned: PlannedRun, attempt: Attempt): Promise<RunResults> {
    const { options, cancelled, progress, isProbed } = attempt;
    const out = this.#place(planned);
    let view: RunView | undefined;
    let results: RunResults;
    let crash: string | undefined;
    try {
      this.save();
      results = buildResults(
        await run(options, {
          out,
          startedAt: planned.startedAt!,
          signal: AbortSignal.any([this.#signal, cancelled]),
          isProbed,
          onOffers: attempt.onOffers ?? chooseWorkloads(attempt),
          onStart: (started) => this.#live.show(view = started, progress),
        }),
      );
    } catch (cause) {
      crash = describeError(cause);
      // The verdict is written before the rest of the report, and a violation in it stands.
      const written = readResults(this.#open.dir, planned);
      results = written !== undefined && written.valid !== true
        ? { ...written, crashed: true }
        : describeUnreportedRun(options, planned.startedAt!, { valid: "unknown", reason: crash });
    }
    const isUnneeded = cancelled.aborted && results.interrupted && results.valid !== false;
    // The crash of a single run is the error of the whole command.
    const isError = crash !== undefined && this.#open.isSingle && results.valid !== false;
    const line = isUnneeded
      ? `cancelled: ${results.name}`
      : isError
      ? `  ${out}`
      : formatVerdictLine(results, planned.isCanary, out);
    if (view === undefined) print(line);
    else this.#live.end(line, view);
    if (crash !== undefined && (isError || crash !== results.reason)) {
      console.error(`chaos: ${crash}`);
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

/** Writes the JUnit report and the GitHub step summary, if requested. */
function writeCiReports({ campaign, dir, isSingle, junit }: OpenCampaign): void {
  const summary = summarizeCampaign(campaign);
  const cases = listTestCases(campaign, summary, dir);
  const github = Deno.env.get("GITHUB_STEP_SUMMARY");
  if (github) {
    const text = summaryTable(cases, isSingle ? [] : listFindingLines(summary));
    Deno.writeTextFileSync(github, text, { append: true });
  }
  if (junit === undefined) return;
  Deno.mkdirSync(dirname(junit), { recursive: true });
  Deno.writeTextFileSync(junit, junitXml(cases));
}

/** Runs the campaign until it ends or `signal` interrupts it, and returns its verdict. */
export async function executeCampaign(open: OpenCampaign, signal: AbortSignal): Promise<Valid> {
  const { campaign, dir, isSingle } = open;
  const execution = new Execution(open, signal);
  let hasFailed = false;
  /** Reports an error of the runner itself, such as a full disk. It must not hide a violation. */
  const attempt = async (task: () => unknown) => {
    try {
      await task();
    } catch (cause) {
      hasFailed = true;
      console.error(`chaos: ${describeError(cause)}`);
    }
  };
  await attempt(() =>
    runCampaign(campaign, {
      run: (planned, how) => execution.run(planned, how),
      onRunEnd: () => execution.save(),
      now: () => performance.now(),
      ...{ signal, print, clockObstacle, powerObstacle },
    })
  );
  await attempt(() => execution.save());
  if (!isSingle) formatConclusion(campaign, dir).forEach(print);
  await attempt(() => writeCiReports(open));
  const { valid } = summarizeCampaign(campaign);
  return hasFailed && valid === true ? "unknown" : valid;
}
