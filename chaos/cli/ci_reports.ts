// Writes the JUnit file and the GitHub step summary of a command.

import { dirname } from "node:path";
import { listTestCases } from "../campaign/ci_cases.ts";
import { formatCampaignVerdict, listFindingLines, summarizeCampaign } from "../campaign/summary.ts";
import { junitXml, summaryTable, type TestCase } from "../report/ci.ts";
import type { OpenCampaign } from "./open_campaign.ts";

function writeCases(path: string | undefined, cases: readonly TestCase[]): void {
  if (path === undefined) return;
  Deno.mkdirSync(dirname(path), { recursive: true });
  Deno.writeTextFileSync(path, junitXml(cases));
}

/** Replaces the JUnit file with an error, so that an earlier result cannot pass for this one. */
export function writeJunitError(path: string | undefined, reason: string): void {
  writeCases(path, [{ name: "campaign", valid: "unknown", reason, elapsedMs: 0 }]);
}

export function writeJunit({ campaign, dir, junit }: OpenCampaign): void {
  if (junit === undefined) return;
  writeCases(junit, listTestCases(campaign, summarizeCampaign(campaign), dir));
}

export function appendGithubSummary({ campaign, dir, isSingle }: OpenCampaign): void {
  const path = Deno.env.get("GITHUB_STEP_SUMMARY");
  if (!path) return;
  const summary = summarizeCampaign(campaign);
  const conclusions = isSingle
    ? []
    : [formatCampaignVerdict(summary), ...listFindingLines(summary), ...summary.notes];
  const text = summaryTable(listTestCases(campaign, summary, dir), conclusions);
  Deno.writeTextFileSync(path, text, { append: true });
}
