// Turns a campaign into the test cases of its JUnit report and its GitHub summary.

import { join } from "node:path";
import { runName, stepName } from "../options.ts";
import type { TestCase } from "../report/ci.ts";
import { formatRecheckCommand } from "../report/recheck.ts";
import { type Campaign, hadExpectedResult, listDoubts, type PlannedRun } from "./campaign.ts";
import type { CampaignSummary } from "./summary.ts";

function describeRun({ options, results, skipped, path }: PlannedRun, folder: string): TestCase {
  if (results === undefined) {
    const reason = skipped ?? "the campaign was interrupted";
    return { name: runName(options), valid: "skipped", reason, elapsedMs: 0 };
  }
  const { name, valid, reason, elapsedMs, command } = results;
  const dir = join(folder, path!);
  const details = [formatRecheckCommand(dir, results.options), `${dir}/index.html`];
  return { name, valid, reason, elapsedMs, command, details };
}

/** Returns one case for all attempts at a step, so that CI can follow it from night to night. */
function describeStep(
  name: string,
  attempts: readonly PlannedRun[],
  doubts: readonly PlannedRun[],
  folder: string,
): TestCase {
  const failed = attempts.filter(({ results }) => results?.valid === false);
  const doubt = attempts.find((run) => doubts.includes(run));
  const shown = failed[0] ?? doubt ?? attempts.find(hadExpectedResult);
  const elapsedMs = attempts.reduce((sum, { results }) => sum + (results?.elapsedMs ?? 0), 0);
  const one = { ...describeRun(shown ?? attempts.at(-1)!, folder), name, elapsedMs };
  if (shown === undefined) return { ...one, valid: "skipped" };
  if (failed.length === 0) return one;
  const tried = attempts.filter(({ results }) => results !== undefined);
  return { ...one, reason: `In ${failed.length} of ${tried.length} runs: ${one.reason}` };
}

/** Returns a case for each run, or with a budget for each step. The canary has none. */
export function listTestCases(
  campaign: Campaign,
  { valid, sentence }: CampaignSummary,
  folder: string,
): TestCase[] {
  const runs = campaign.runs.filter(({ isCanary }) => !isCanary);
  const doubts = listDoubts(campaign);
  const cases = campaign.budgetMs === undefined
    ? runs.map((run) => describeRun(run, folder))
    : [...Map.groupBy(runs, ({ step }) => stepName(runs.find((r) => r.step === step)!.options))]
      .map(([name, attempts]) => describeStep(name, attempts, doubts, folder));
  // A campaign that missed its canary, or part of its plan, must not look like a pass.
  if (valid === "unknown" && cases.every((one) => one.valid !== "unknown")) {
    cases.push({ name: "campaign", valid, reason: sentence, elapsedMs: 0 });
  }
  return cases;
}
