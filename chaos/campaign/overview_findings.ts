// Renders the findings at the top of a campaign's overview.

import { join } from "node:path";
import { formatCommandLine, listFlags } from "../options.ts";
import { escapeHtml } from "../report/html.ts";
import { isModulePath } from "../systems/capabilities.ts";
import type { Campaign } from "./campaign.ts";
import {
  type AbsentFinding,
  type Finding,
  formatAbsentFinding,
  formatFaults,
  formatFinding,
} from "./findings.ts";
import type { CampaignSummary } from "./summary.ts";

/** The flags that `--shrink` does not take from a report. */
const USER_FLAGS: readonly string[] = ["system", "mutant", "workload", "set", "fault", "hosts"];

/** Returns the URL of the report in `path`, relative to the overview. */
export function formatReportLink(path: string): string {
  return `${path}/index.html`;
}

function renderCommand(command: string): string {
  return `<pre class="command"><code>${escapeHtml(command)}</code></pre>`;
}

function renderReportLink(path: string): string {
  const name = path.replace("../", "");
  return `<a href="${escapeHtml(formatReportLink(path))}">${escapeHtml(name)}</a>`;
}

function formatShrinkCommand({ runs }: Campaign, report: string, dir: string): string {
  const { options } = runs.find(({ path }) => path === report)!;
  const given = listFlags(options).filter(([name]) => USER_FLAGS.includes(name));
  return formatCommandLine([["shrink", join(dir, report)], ...given]);
}

function renderFinding(campaign: Campaign, finding: Finding, dir: string): string {
  const { workload, status, example, report, reports, command } = finding;
  const origin = isModulePath(workload)
    ? ", a workload of your own. The cause may be in its code or in the system."
    : "";
  const rows = [
    ["Workload", escapeHtml(workload + origin)],
    ["Faults", escapeHtml(formatFaults(finding))],
    ["Clearest report", renderReportLink(report)],
    ...campaign.budgetMs === undefined ? [] : [["Nodes' data", renderReportLink(reports[0]!)]],
    ["Repeat", renderCommand(command)],
    ...campaign.shrinks === undefined
      ? [["Shrink", renderCommand(formatShrinkCommand(campaign, report, dir))]]
      : [],
  ];
  return `<section class="card finding violation"><h3>${escapeHtml(formatFinding(finding))}${
    status === undefined ? "" : ` <span class="chip">${status}</span>`
  }</h3><p>${escapeHtml(example)}</p>
<dl>${rows.map(([name, html]) => `<dt>${name}</dt><dd>${html}</dd>`).join("")}</dl></section>`;
}

function renderAbsentFinding(absent: AbsentFinding): string {
  return `<section class="card finding skipped"><h3>${escapeHtml(formatAbsentFinding(absent))}</h3>
<p>The earlier campaign found it with the workload ${escapeHtml(absent.workload)}. A rare bug can
stay hidden for many runs.</p></section>`;
}

export function renderFindings(
  campaign: Campaign,
  { findings, notSeen, against, shrunk }: CampaignSummary,
  dir: string,
): string {
  if (findings.length + notSeen.length === 0 && against === undefined) return "";
  const comparison = against === undefined ? "" : ` Compared with ${escapeHtml(against)}.`;
  const lead = findings.length + notSeen.length === 0
    ? "There are none."
    : "One for each anomaly and workload. One bug may cause several.";
  return [
    ...shrunk === undefined ? [] : ["<h2>The fewest faults</h2>", renderCommand(shrunk.command)],
    `<h2>Findings</h2>\n<p class="lead">${lead}${comparison}</p>`,
    ...findings.map((finding) => renderFinding(campaign, finding, dir)),
    ...notSeen.map(renderAbsentFinding),
  ].join("\n");
}
