// Creates the campaign of a command line, or loads the one that it resumes.

import { escapeControls } from "../../checker/mod.ts";
import {
  type Campaign,
  isFinished,
  isPending,
  listWorkloads,
  planCampaign,
} from "../campaign/campaign.ts";
import { loadBaseline, loadCampaign, vacateFolder } from "../campaign/folder.ts";
import { SHRINK_BUDGET_MS } from "../campaign/shrink.ts";
import { type Flag, formatCommandLine } from "../options.ts";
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
}

/** The flags that apply to a resumed campaign. */
const RESUME_FLAGS: readonly string[] = ["resume", "jobs", "junit", "against"];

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
  if (names !== "") console.log(`A resumed campaign keeps its plan, and ignores ${names}`);
}

/** Returns the campaign of a command line. `args` are the user's own arguments. */
export function planCommand(
  command: RunsCommand,
  args: readonly string[],
  shrink?: ShrinkRequest,
): Campaign {
  const { runs, seed, canary, byOffers, offers, series, jobs, budgetMs, note } = command;
  return planCampaign(runs, seed, canary, {
    ...{ byOffers, offers, series, jobs, budgetMs },
    command: formatCampaignCommand(args, command),
    startedAt: new Date().toISOString(),
    notes: [...note?.split("\n") ?? [], ...shrink?.notes ?? []],
    ...shrink && { shrinks: shrink.anomaly, budgetMs: budgetMs ?? SHRINK_BUDGET_MS },
  });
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
  const baseline = loadBaseline(against, resumed);
  if (baseline !== undefined) campaign.baseline = baseline;
  else console.log(`There is no earlier campaign in ${against}, so nothing is compared.`);
}

/** @throws Error if the campaign cannot be resumed, or a workload cannot be loaded */
export async function openCampaign(
  command: Exclude<Command, { kind: "help" }>,
  args: readonly string[],
  shrink: ShrinkRequest | undefined,
): Promise<OpenCampaign> {
  const { junit, against } = command;
  if (command.kind === "resume") {
    const { dir } = command;
    const campaign = loadCampaign(dir);
    noteIgnoredFlags(args);
    campaign.jobs = command.jobs ?? campaign.jobs;
    await loadWorkloads(campaign);
    compareWith(campaign, against, dir);
    const planned = campaign.runs.filter(({ skipped }) => skipped === undefined);
    const done = planned.filter(isFinished).length;
    if (done > 0) console.log(`${done} of ${planned.length} runs are already complete`);
    return { campaign, dir, isSingle: false, junit };
  }
  const { out, seed, isSingle } = command;
  const campaign = planCommand(command, args, shrink);
  for (const note of campaign.notes!) console.log(note);
  if (shrink) {
    console.log(`Searching for the fewest faults that repeat: ${escapeControls(shrink.anomaly)}`);
  }
  await loadWorkloads(campaign);
  // The earlier campaign may be the one whose folder is replaced.
  compareWith(campaign, against);
  const dir = `${out}/${shrink ? "shrink" : "campaign"}-${seed}`;
  const moved = isSingle ? undefined : vacateFolder(dir);
  if (moved !== undefined) console.log(`The earlier contents of ${dir} are now in ${moved}`);
  return { campaign, dir, isSingle, junit };
}
