// Renders the findings and the canary at the top of a campaign's overview.

import { join } from "node:path";
import { type Flag, formatCommandLine, listFlags } from "../options.ts";
import { formatDate } from "../report/format.ts";
import { type Content, type Markup, markup } from "../report/html.ts";
import { isModulePath } from "../systems/capabilities.ts";
import { type Campaign, listFinished } from "./campaign.ts";
import { isNamed, isSameFinding } from "./finding_name.ts";
import {
  type AbsentFinding,
  type Finding,
  formatAbsentFinding,
  formatFaults,
  formatFinding,
} from "./findings.ts";
import { chooseAnomaly } from "./shrink.ts";
import { type CampaignSummary, type CanarySummary, listMarks } from "./summary.ts";

/** The flags that `--shrink` does not take from a report. */
const USER_FLAGS: readonly string[] = ["system", "mutant", "workload", "set", "fault", "hosts"];

/** Returns the URL of the report in `path`, relative to the overview. */
export function formatReportLink(path: string): string {
  return `${path}/index.html`;
}

export function renderCommand(command: string): Markup {
  return markup`<pre class="command"><code>${command}</code></pre>`;
}

function renderReportLink(path: string): Markup {
  return markup`<a href="${formatReportLink(path)}">${path.replace("../", "")}</a>`;
}

/** Returns the command that shrinks a finding, unless it would search for another anomaly. */
function formatShrinkCommand(
  campaign: Campaign,
  finding: Finding,
  dir: string,
): string | undefined {
  const { accepted, shrinks } = campaign;
  // A run may have chosen its workloads, so only its results have the options that it ran with.
  const { results } = listFinished(campaign).find(({ path }) => path === finding.report)!;
  const used = finding.isAccepted ? undefined : accepted;
  if (shrinks !== undefined || !isSameFinding(chooseAnomaly(results, used?.findings), finding)) {
    return undefined;
  }
  const given = listFlags(results.options).filter(([name]) => USER_FLAGS.includes(name));
  const accept: Flag[] = used === undefined ? [] : [["accept", used.file]];
  return formatCommandLine([["shrink", join(dir, finding.report)], ...given, ...accept]);
}

function renderDetails(rows: Readonly<Record<string, Content>>): Markup {
  const items = Object.entries(rows).filter(([, content]) => content)
    .map(([name, content]) => markup`<dt>${name}</dt><dd>${content}</dd>`);
  return markup`<dl>${items}</dl>`;
}

function renderFinding(campaign: Campaign, finding: Finding, dir: string): Markup {
  const { system, workload, anomaly, isAccepted, example, report, reports, command } = finding;
  const shrink = formatShrinkCommand(campaign, finding, dir);
  const entry = isNamed(anomaly)
    ? renderCommand(JSON.stringify({ system, workload, anomaly }))
    : "None, until the workload’s check names this anomaly.";
  const details = renderDetails({
    "System": system,
    "Workload": isModulePath(workload)
      ? `${workload}, a workload of your own. The cause may be in its code or in the system.`
      : workload,
    "Faults": formatFaults(finding),
    "Clearest report": renderReportLink(report),
    "Nodes’ data": campaign.budgetMs !== undefined && renderReportLink(reports[0]!),
    "Repeat": renderCommand(command),
    "Shrink": shrink && renderCommand(shrink),
    "Entry for --accept": !isAccepted && entry,
  });
  const marks = listMarks(finding).map((mark) => markup` <span class="chip">${mark}</span>`);
  return markup`<section class="card finding ${isAccepted ? "accepted" : "violation"}">
<h3>${formatFinding(finding)}${marks}</h3><p>${example}</p>
${details}</section>`;
}

function renderAbsentFinding(absent: AbsentFinding): Markup {
  const { workload, lastSeenAt } = absent;
  const finder = lastSeenAt ? `The campaign of ${formatDate(lastSeenAt)}` : "An earlier campaign";
  return markup`<section class="card finding skipped"><h3>${formatAbsentFinding(absent)}</h3>
<p>${finder} found it with the workload ${workload}. A rare bug can stay hidden for many runs.</p></section>`;
}

export function renderFindings(
  campaign: Campaign,
  { findings, notSeen, against, shrunk }: CampaignSummary,
  dir: string,
): Content {
  if (findings.length + notSeen.length === 0 && against === undefined) return "";
  const comparison = against !== undefined && ` Compared with ${against}.`;
  const lead = findings.length + notSeen.length === 0
    ? "There are none."
    : "One for each anomaly and workload. One bug may cause several.";
  return [
    shrunk && markup`<h2>The fewest faults</h2>${renderCommand(shrunk.command)}`,
    markup`<h2>Findings</h2>\n<p class="lead">${lead}${comparison}</p>`,
    findings.map((finding) => renderFinding(campaign, finding, dir)),
    notSeen.map(renderAbsentFinding),
  ];
}

export function renderCanary(
  { system, isCaught, anomaly, example, report }: CanarySummary,
): Markup {
  const title = isCaught ? `Caught: ${anomaly} in ${system}` : `Missed: the bug of ${system}`;
  return markup`<h2>Canary</h2>
<p class="lead">The canary is a deliberately buggy store. It tests the runner, which must find its bug.</p>
<section class="card finding ${
  isCaught ? "held" : "violation"
}" id="canary"><h3>${title}</h3><p>${example}</p>
${renderDetails({ Report: renderReportLink(report) })}</section>`;
}
