// Creates the campaign of a command line, or loads the one that it resumes.

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { print } from "../base/terminal.ts";
import { readAcceptedFindings } from "../campaign/accepted.ts";
import { loadBaseline } from "../campaign/baseline.ts";
import {
  type Campaign,
  isFinished,
  isPending,
  listWorkloads,
  nameTestedSystem,
  planCampaign,
} from "../campaign/campaign.ts";
import { isSameSystem } from "../campaign/finding_name.ts";
import { claimFolder, loadCampaign, vacateFolder } from "../campaign/folder.ts";
import { SHRINK_BUDGET_MS } from "../campaign/shrink.ts";
import { listChangesSinceRuns } from "../campaign/tested_code.ts";
import { type Flag, formatCommandLine } from "../options.ts";
import { listed } from "../report/format.ts";
import { isModulePath } from "../systems/capabilities.ts";
import { findWorkload } from "../workloads/mod.ts";
import type { Command, RunsCommand } from "./cli_options.ts";
import { parseFlags } from "./flags.ts";
import type { ShrinkRequest } from "./shrink_flags.ts";

export interface OpenCampaign {
  readonly campaign: Campaign;
  /** The campaign's folder. */
  readonly dir: string;
  /** If true, the campaign is one run, and its folder is never created. */
  readonly isSingle: boolean;
  /** Path of the JUnit XML report. */
  readonly junit: string | undefined;
  /** Keeps other campaigns out of the folder. */
  readonly lock: Disposable | undefined;
}

/** The flags that apply to a resumed campaign. */
const RESUME_FLAGS: readonly string[] = ["resume", "jobs", "junit", "against", "accept"];

/** Returns the flags whose values differ from their defaults. */
function listGivenFlags(values: Record<string, string | number | boolean | string[]>): Flag[] {
  const defaults: Record<string, unknown> = parseFlags([]);
  return Object.entries(values).filter(([name, value]) => value !== defaults[name])
    .flatMap(([name, value]) =>
      [value].flat().map((one): Flag => typeof one === "boolean" ? [name] : [name, one])
    );
}

/** Returns the command line that repeats the campaign, without its secrets. */
function formatCampaignCommand(args: readonly string[], { runs, seed }: RunsCommand): string {
  const { words: _, hasMaelstromSyntax, bin, ...given } = parseFlags(args);
  const values = { ...bin !== undefined && { system: runs[0]!.system }, ...given, seed };
  return formatCommandLine(listGivenFlags(values), hasMaelstromSyntax ? "chaos test" : "chaos");
}

/** Names the flags that `--resume` ignores. They are accepted, so that it can join any command. */
function noteIgnoredFlags(args: readonly string[]): void {
  const { words: _, hasMaelstromSyntax: __, ...given } = parseFlags(args);
  const ignored = listGivenFlags(given).filter(([name]) => !RESUME_FLAGS.includes(name));
  const names = [...new Set(ignored.map(([name]) => `--${name}`))].join(", ");
  if (names !== "") print(`A resumed campaign keeps its plan, and ignores ${names}`);
}

/** Returns the campaign of a command line. `args` are the user's own arguments. */
export function planCommand(
  command: RunsCommand,
  args: readonly string[],
  shrink?: ShrinkRequest,
): Campaign {
  const { runs, seed, canary, byOffers, offers, series, jobs, budgetMs, note } = command;
  const campaign = planCampaign(runs, seed, canary, {
    ...{ byOffers, offers, series, jobs, budgetMs },
    command: formatCampaignCommand(args, command),
    startedAt: new Date().toISOString(),
    notes: [...note?.split("\n") ?? [], ...shrink?.notes ?? []],
    ...shrink &&
      {
        shrinks: shrink.anomaly,
        shrinksIn: shrink.workload,
        budgetMs: budgetMs ?? SHRINK_BUDGET_MS,
      },
  });
  acceptFindings(campaign, command.accept);
  return campaign;
}

function acceptFindings(campaign: Campaign, file: string | undefined): void {
  if (file === undefined) return;
  const tested = nameTestedSystem(campaign);
  const entries = readAcceptedFindings(file);
  const findings = entries.filter(({ system }) => isSameSystem(system, tested));
  if (entries.length > 0 && findings.length === 0) {
    print(`No entry of ${file} has this system, which is ${JSON.stringify(tested)}.`);
  }
  // An entry may spell the system's command with its secrets.
  campaign.accepted = { file, findings: findings.map((entry) => ({ ...entry, system: tested })) };
}

/** Loads the user's workloads, so that one which cannot be loaded ends the command at once. */
async function loadWorkloads(campaign: Campaign): Promise<void> {
  if (campaign.isFinished) return;
  const needed = campaign.runs.filter((run) => isPending(run) || campaign.budgetMs !== undefined);
  for (const name of listWorkloads(needed.map(({ options }) => options)).filter(isModulePath)) {
    await findWorkload(name).load!();
  }
}

function compareWith(campaign: Campaign, against: string | undefined, resumed?: string): void {
  if (against === undefined) return;
  const baseline = loadBaseline(against, nameTestedSystem(campaign), resumed);
  if (baseline !== undefined) campaign.baseline = baseline;
  else print(`There is no earlier campaign of this system in ${against}, so nothing is compared.`);
}

async function requireSameCode(campaign: Campaign, dir: string): Promise<void> {
  const changed = await listChangesSinceRuns(campaign);
  if (changed.length === 0) return;
  throw new Error(
    `Cannot resume ${dir}: ${listed(changed)} changed since its runs, whose results say nothing ` +
      "about other code. Undo the change, or start the campaign again",
  );
}

async function resumeCampaign(
  { dir, jobs, junit, against, accept }: Extract<Command, { kind: "resume" }>,
  args: readonly string[],
): Promise<OpenCampaign> {
  using cleanup = new DisposableStack();
  if (existsSync(dir)) cleanup.use(claimFolder(dir));
  const campaign = loadCampaign(dir);
  noteIgnoredFlags(args);
  campaign.jobs = jobs ?? campaign.jobs;
  acceptFindings(campaign, accept);
  await loadWorkloads(campaign);
  await requireSameCode(campaign, dir);
  compareWith(campaign, against, dir);
  const planned = campaign.runs.filter(({ skipped }) => skipped === undefined);
  const done = planned.filter(isFinished).length;
  if (done > 0) print(`${done} of ${planned.length} runs are already complete`);
  return { campaign, dir, isSingle: false, junit, lock: cleanup.move() };
}

/** @throws Error if the folder is in use, a workload cannot be loaded, or a resumption is refused */
export async function openCampaign(
  command: Exclude<Command, { kind: "help" }>,
  args: readonly string[],
  shrink: ShrinkRequest | undefined,
): Promise<OpenCampaign> {
  if (command.kind === "resume") return await resumeCampaign(command, args);
  const { out, seed, isSingle, junit, against } = command;
  const campaign = planCommand(command, args, shrink);
  campaign.notes!.forEach(print);
  if (shrink) print(`Searching for the fewest faults that repeat: ${shrink.anomaly}`);
  await loadWorkloads(campaign);
  const dir = `${out}/${shrink ? "shrink" : "campaign"}-${seed}`;
  const lock = isSingle ? undefined : claimFolder(dir);
  // The earlier campaign may be the one whose folder is replaced.
  compareWith(campaign, against);
  const moved = isSingle ? undefined : vacateFolder(dir);
  if (moved !== undefined) print(`The earlier contents of ${dir} are now in ${moved}`);
  if (moved !== undefined && campaign.baseline && resolve(campaign.baseline.dir) === resolve(dir)) {
    campaign.baseline = { ...campaign.baseline, dir: moved };
  }
  return { campaign, dir, isSingle, junit, lock };
}
