// Stores a campaign in its folder: `campaign.json` to resume it, `findings.json` and the overview.

import { existsSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { choosePrivateMode } from "../../src/platform/private_files.ts";
import { hidePasswords } from "../base/secrets.ts";
import type { RunResults } from "../check/run_record.ts";
import { formatCommand, runName, type RunOptions } from "../options.ts";
import {
  clearDirectory,
  isViolationReport,
  listContents,
  lockDirectory,
} from "../report/directory.ts";
import {
  type Campaign,
  hidePlanSecrets,
  isFinished,
  isPending,
  type PlannedRun,
} from "./campaign.ts";
import { overviewPage } from "./overview.ts";
import { summarizeCampaign } from "./summary.ts";

export const PLAN_FILE = "campaign.json";
export const FINDINGS_FILE = "findings.json";

/** A run in `campaign.json`. Its verdict is kept there too, and overrides that of its report. */
type SavedRun = Omit<PlannedRun, "results"> & {
  verdict?: Pick<RunResults, "valid" | "reason" | "crashed">;
};

/** Returns the results of a run that has left no report. */
export function describeUnreportedRun(
  options: RunOptions,
  startedAt: string,
  { valid, reason }: Pick<RunResults, "valid" | "reason">,
): RunResults {
  return {
    ...{ name: runName(options), valid, sentence: reason, reason, options, startedAt },
    ...{ crashed: valid === "unknown", interrupted: false, command: formatCommand(options) },
    ...{ elapsedMs: 0, versions: {}, counts: { ok: 0, fail: 0, info: 0 }, succeeded: {} },
    ...{ faults: [], elections: [], snapshotsSent: 0, gates: [], flaws: [] },
  };
}

/** Returns the results in a run's directory, unless another run has written them. */
function readResults(dir: string, { path, startedAt }: SavedRun): RunResults | undefined {
  if (path === undefined) return undefined;
  try {
    const results: RunResults = JSON.parse(Deno.readTextFileSync(join(dir, path, "results.json")));
    return startedAt === undefined || results.startedAt === startedAt ? results : undefined;
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound || cause instanceof SyntaxError) return undefined;
    throw cause;
  }
}

/** Replaces a file in one step, so that a runner which is killed leaves the old or the new text. */
function replaceFile(path: string, text: string, newMode?: number): void {
  const mode = statSync(path, { throwIfNoEntry: false })?.mode ?? newMode;
  writeFileSync(`${path}.tmp`, text, { mode });
  Deno.renameSync(`${path}.tmp`, path);
}

/** Writes the campaign's files. Only an unfinished plan keeps its secrets, for `--resume`. */
export function saveCampaign(campaign: Campaign, dir: string): void {
  const runs = campaign.runs.map((run): SavedRun => {
    const { results: _, ...saved } = run;
    if (!isFinished(run)) return saved;
    const { valid, reason, crashed } = run.results;
    return { ...saved, verdict: { valid, reason, crashed } };
  });
  const plan = campaign.isFinished ? hidePlanSecrets({ ...campaign, runs }) : { ...campaign, runs };
  const format = (value: unknown) => JSON.stringify(value, undefined, 2) + "\n";
  const summary = summarizeCampaign(campaign);
  Deno.mkdirSync(dir, { recursive: true });
  const planPath = `${dir}/${PLAN_FILE}`;
  replaceFile(planPath, format(plan), choosePrivateMode(planPath));
  replaceFile(`${dir}/${FINDINGS_FILE}`, hidePasswords(format(summary)));
  replaceFile(`${dir}/index.html`, hidePasswords(overviewPage(campaign, dir, summary)));
}

function loadRun(dir: string, { verdict, ...run }: SavedRun): PlannedRun {
  if (run.skipped !== undefined) return run;
  // A run that held can be repeated if its report is gone, but any other verdict must stay.
  const lost = verdict === undefined || verdict.valid === true
    ? undefined
    : describeUnreportedRun(run.options, run.startedAt ?? "", verdict);
  const written = readResults(dir, run);
  // The runner may have crashed after it had written the results.
  const results = written === undefined ? lost : { ...written, ...verdict };
  return results === undefined ? run : { ...run, results };
}

/** Reads the campaign in `dir` with its results. Throws if its plan is unreadable. */
export function loadCampaign(dir: string): Campaign {
  const path = `${dir}/${PLAN_FILE}`;
  let saved: Campaign;
  try {
    saved = JSON.parse(Deno.readTextFileSync(path));
  } catch (cause) {
    throw new Error(`Cannot resume: ${path} is missing or unreadable`, { cause });
  }
  if (saved.version !== 1) {
    throw new Error(`Cannot resume ${path}: unsupported version ${saved.version}`);
  }
  // The plans of 0.9.0 and earlier have only the options of each run.
  const runs = saved.runs.map((run, step) =>
    loadRun(dir, run.step === undefined ? { ...run, step, path: runName(run.options) } : run)
  );
  const isComplete = !runs.some(isPending) && (saved.isFinished ?? saved.budgetMs === undefined);
  return { ...saved, runs, isFinished: isComplete };
}

export function listFolders(dir: string): string[] {
  return [...Deno.readDirSync(dir)].filter((entry) => entry.isDirectory).map(({ name }) => name);
}

/** Returns whether a campaign's folder has a violation, or something other than a campaign. */
function isWorthKeeping(dir: string): boolean {
  try {
    const { runs } = loadCampaign(dir);
    const canary = runs.find(({ isCanary }) => isCanary)?.path;
    return runs.some(({ isCanary, results }) => !isCanary && results?.valid === false) ||
      listFolders(dir).some((name) => name !== canary && isViolationReport(`${dir}/${name}`));
  } catch {
    return true;
  }
}

/**
 * Reserves a campaign's folder until the result is disposed of, or this process ends.
 *
 * @throws Error if another campaign is running in it
 */
export function claimFolder(dir: string): Disposable {
  const lock = lockDirectory(dir);
  if (lock !== undefined) return lock;
  throw new Error(
    `Cannot use ${dir}: another campaign is running in it. Wait for it, or give another --seed or --out`,
  );
}

/** Corrects the links and commands in the pages of a campaign that has moved from `from` to `to`. */
function relocatePages(from: string, to: string): void {
  const reported = loadCampaign(to).runs.filter((run) => readResults(to, run) !== undefined);
  for (const folder of [to, ...reported.map(({ path }) => join(to, path!))]) {
    const page = `${folder}/index.html`;
    if (!existsSync(page)) continue;
    const text = Deno.readTextFileSync(page);
    replaceFile(page, text.replaceAll(`${basename(from)}/`, `${basename(to)}/`));
  }
}

/**
 * Empties `dir` for a new campaign. A violation may not recur, so contents that have one are moved to
 * the first free name of `dir.2`, `dir.3` and so on, which is returned.
 */
export function vacateFolder(dir: string): string | undefined {
  const names = listContents(dir);
  if (names.length === 0 || !isWorthKeeping(dir)) return void clearDirectory(dir);
  let attempt = 2;
  while (existsSync(`${dir}.${attempt}`)) attempt++;
  const moved = `${dir}.${attempt}`;
  // The folder itself stays, with its lock.
  Deno.mkdirSync(moved);
  for (const name of names) Deno.renameSync(`${dir}/${name}`, `${moved}/${name}`);
  try {
    relocatePages(dir, moved);
  } catch {
    // An unreadable plan is kept as it is.
  }
  return moved;
}
