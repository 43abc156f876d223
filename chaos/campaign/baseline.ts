// Reads the findings of the earlier campaigns that `--against` names. A campaign passes on the
// findings that it has not seen, so the latest `findings.json` remembers those of all nights.

import { existsSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { nameSystem } from "../options.ts";
import { shellSplit } from "../systems/program/shell_split.ts";
import type { Baseline, KnownFinding } from "./campaign.ts";
import { isSameFinding, isSameSystem } from "./finding_name.ts";
import { FINDINGS_FILE, listFolders, loadCampaign } from "./folder.ts";
import { type CampaignSummary, summarizeCampaign } from "./summary.ts";

/** Number of findings that are passed on. A check may put an ID into the name of its anomaly. */
const REMEMBERED_MAX = 1000;

interface EarlierCampaign extends Baseline {
  readonly system: string;
  readonly startedAt: string;
}

/** Returns the system of a runner's command line. The findings of 0.10.0 name it only there. */
function parseSystem(command: string): string {
  const { words } = shellSplit(command, () => undefined);
  const read = (flag: string) => words.includes(flag) ? words[words.indexOf(flag) + 1] : undefined;
  return nameSystem({ system: read("--system") ?? "pontoon", mutant: read("--mutant") });
}

function readCampaign(dir: string): EarlierCampaign | undefined {
  try {
    const path = `${dir}/${FINDINGS_FILE}`;
    const summary: CampaignSummary = existsSync(path)
      ? JSON.parse(Deno.readTextFileSync(path))
      : summarizeCampaign(loadCampaign(dir));
    const { findings, notSeen = [], startedAt = "", command = findings[0]?.command } = summary;
    const seen = findings.map(({ anomaly, workload, faults }) => (
      { anomaly, workload, nemeses: faults.map(({ nemeses }) => nemeses), lastSeenAt: startedAt }
    ));
    return {
      dir,
      system: String(summary.system ?? parseSystem(command!)),
      startedAt: String(startedAt),
      findings: [...seen, ...notSeen].map(({ anomaly, workload, nemeses = [], lastSeenAt }) => ({
        workload: String(workload),
        anomaly: String(anomaly),
        nemeses: nemeses.map(String),
        ...lastSeenAt && { lastSeenAt: String(lastSeenAt) },
      })),
    };
  } catch {
    return undefined;
  }
}

/**
 * Reads the findings of the campaigns of `system` in `dir` or directly below it. Returns undefined if
 * there is no such campaign.
 *
 * @param resumed the folder of the campaign that is being resumed, which is not its own baseline
 */
export function loadBaseline(dir: string, system: string, resumed?: string): Baseline | undefined {
  const isOther = (path: string) => resumed === undefined || resolve(path) !== resolve(resumed);
  const below = statSync(dir, { throwIfNoEntry: false })?.isDirectory() ? listFolders(dir) : [];
  const folders = below.filter((name) => name.startsWith("campaign-"));
  const campaigns = [dir, ...folders.map((name) => join(dir, name))].filter(isOther)
    .flatMap((path) => readCampaign(path) ?? [])
    .filter((earlier) => isSameSystem(earlier.system, system))
    .sort((a, b) => b.startedAt.localeCompare(a.startedAt));
  if (campaigns.length === 0) return undefined;
  const findings: KnownFinding[] = [];
  for (const finding of campaigns.flatMap((earlier) => earlier.findings)) {
    if (findings.length === REMEMBERED_MAX) break;
    if (!findings.some((known) => isSameFinding(known, finding))) findings.push(finding);
  }
  return { dir: campaigns[0]!.dir, findings };
}
