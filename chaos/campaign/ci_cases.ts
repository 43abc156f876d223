// Turns a campaign into the test cases of its JUnit report and its GitHub summary.

import { join } from "node:path";
import { runName, stepName } from "../options.ts";
import type { TestCase } from "../report/ci.ts";
import { formatRecheckCommand } from "../report/recheck.ts";
import { type Campaign, isFinished, type PlannedRun } from "./campaign.ts";
import { type Evidence, weighRun } from "./evidence.ts";
import type { CampaignSummary } from "./summary.ts";
import { type Doubt, listDoubts } from "./verdict.ts";

type Outcome = Omit<TestCase, "name" | "elapsedMs">;

function describeRun({ run: { results, path } }: Evidence, folder: string): Omit<Outcome, "valid"> {
  const dir = join(folder, path!);
  const recheck = results.recheck?.length ? [formatRecheckCommand(dir, results.options)] : [];
  const { reason, command } = results;
  return { reason, command, details: [...recheck, `${dir}/index.html`] };
}

/** Returns the outcome of all attempts at a step, which agrees with the campaign's verdict. */
function judgeStep(
  campaign: Campaign,
  attempts: readonly PlannedRun[],
  doubts: readonly Doubt[],
  folder: string,
): Outcome {
  const weighed = attempts.filter(isFinished).map((run) => weighRun(campaign, run));
  const select = (wanted: Evidence["outcome"]) =>
    weighed.filter(({ outcome }) => outcome === wanted);
  const describeFound = (found: readonly Evidence[], valid: TestCase["valid"]): Outcome => {
    const first = describeRun(found[0]!, folder);
    const tried = weighed.filter(({ outcome }) => outcome !== "unknown").length;
    const share = tried > 1 ? `In ${found.length} of ${tried} runs: ` : "";
    return { ...first, valid, reason: share + first.reason };
  };
  if (select("violation").length > 0) return describeFound(select("violation"), false);
  const doubt = doubts.find(({ run }) => attempts.includes(run!));
  const doubted = weighed.find(({ run }) => run === doubt?.run);
  if (doubted !== undefined) {
    return { ...describeRun(doubted, folder), valid: "unknown", reason: doubt!.reason };
  }
  if (doubt !== undefined) return { valid: "skipped", reason: doubt.reason };
  if (select("accepted").length > 0) return describeFound(select("accepted"), "accepted");
  const [held] = select("held");
  if (held !== undefined) return { ...describeRun(held, folder), valid: true };
  // The step is infeasible.
  return { valid: "skipped", reason: weighed.at(-1)?.reason ?? attempts[0]!.skipped ?? "" };
}

/**
 * Returns a case for each step. The canary has none. With a budget, a name has no seed, so that CI can
 * follow the step from night to night.
 */
export function listTestCases(
  campaign: Campaign,
  { valid, sentence }: CampaignSummary,
  folder: string,
): TestCase[] {
  const doubts = listDoubts(campaign);
  const name = campaign.budgetMs === undefined ? runName : stepName;
  const steps = Map.groupBy(campaign.runs.filter(({ isCanary }) => !isCanary), ({ step }) => step);
  const named = Map.groupBy(steps.values(), ([first]) => name(first!.options));
  const cases = [...named].map(([name, groups]): TestCase => {
    const attempts = groups.flat();
    const elapsedMs = attempts.reduce((sum, { results }) => sum + (results?.elapsedMs ?? 0), 0);
    return { name, elapsedMs, ...judgeStep(campaign, attempts, doubts, folder) };
  });
  // A campaign that missed its canary, or part of its plan, must not look like a pass.
  if (valid === "unknown" && cases.every((one) => one.valid !== "unknown")) {
    cases.push({ name: "campaign", valid, reason: sentence, elapsedMs: 0 });
  }
  return cases;
}
