// Renders a campaign's overview as a self-contained HTML page: a one-sentence verdict, the findings,
// a workload-by-nemesis matrix, and a filterable table of runs that links to their reports.

import { formatDuration, number } from "../base/numbers.ts";
import { nameSystem, nemesesText, runName } from "../options.ts";
import { formatDate, formatVersions, verdictWord } from "../report/format.ts";
import {
  type Content,
  embedJson,
  htmlPage,
  type Markup,
  markup,
  raw,
  renderMark,
  renderMasthead,
  sign,
} from "../report/html.ts";
import { type Campaign, isFinished, type PlannedRun } from "./campaign.ts";
import { weighRun } from "./evidence.ts";
import {
  formatReportLink,
  renderCanary,
  renderCommand,
  renderFindings,
} from "./overview_findings.ts";
import { type OverviewRun, startOverview } from "./overview_script.ts";
import { OVERVIEW_STYLE } from "./overview_style.ts";
import { describeUnsupportedFaults } from "./series.ts";
import { type CampaignSummary, summarizeCampaign } from "./summary.ts";

/** Number of matrix columns that fit the page width. */
const COLUMNS_MAX = 14;

const TONES: Readonly<Record<string, string>> = { caught: "held", missed: "violation" };

/** The states of a run that has no report. */
const UNREPORTED: readonly string[] = ["planned", "skipped"];

/** Length at which the table of runs cuts a reason. */
const REASON_CHARACTERS_MAX = 300;

function describeState(campaign: Campaign, run: PlannedRun): Pick<OverviewRun, "state" | "reason"> {
  if (!isFinished(run)) {
    return { state: run.skipped === undefined ? "planned" : "skipped", reason: run.skipped ?? "" };
  }
  const { outcome, isPass, reason } = weighRun(campaign, run);
  if (!run.isCanary) return { state: outcome, reason };
  return {
    state: isPass ? "caught" : "missed",
    reason: `The canary, a deliberately buggy store. ${run.results.sentence}`,
  };
}

function describeRun(campaign: Campaign, run: PlannedRun): OverviewRun {
  const results = isFinished(run) ? run.results : undefined;
  // A run may have chosen its workloads by the features that it detected.
  const { options } = results ?? run;
  const name = results?.name ?? runName(options);
  return {
    name,
    href: formatReportLink(run.path ?? name),
    system: nameSystem(options),
    workload: options.workload,
    nemesis: nemesesText(options.nemeses),
    seed: options.seed,
    ...describeState(campaign, run),
    ok: results?.counts.ok ?? 0,
    fail: results?.counts.fail ?? 0,
    info: results?.counts.info ?? 0,
    faults: results?.faults.length ?? 0,
    elections: results?.elections.length ?? 0,
    elapsedMs: results?.elapsedMs ?? 0,
  };
}

/** Lets a long combination of names wrap after each plus. */
function breakAtPlus(names: string): Content {
  return names.split(/(?<=\+)/).map((name, i) => [i > 0 && markup`<wbr>`, name]);
}

/** Renders the steps of a series or a budget as rows, because each may have many runs. */
function renderSteps(campaign: Campaign): Markup {
  const steps = Map.groupBy(campaign.runs.filter(({ isCanary }) => !isCanary), ({ step }) => step);
  const rows = [...steps.values()].map((attempts) => {
    const runs = attempts.map((run) => describeRun(campaign, run));
    const { nemesis, workload } =
      runs[Math.max(0, attempts.findIndex((run) => !run.isSuperseded))]!;
    return markup`<tr><td>${breakAtPlus(nemesis)}</td><td>${breakAtPlus(workload)}</td>
<td>${runs.map(renderCell)}</td></tr>`;
  });
  return markup`<h2>Steps of the plan</h2>
<p class="lead">Each cell is a run, and links to its report.</p>
<div class="card scroll"><table class="steps"><thead><tr><th>Nemesis</th><th>Workload</th><th>Runs</th></tr>
</thead><tbody>${rows}</tbody></table></div>`;
}

function renderMatrix(campaign: Campaign): Content {
  if (campaign.series !== undefined || campaign.budgetMs !== undefined) {
    return renderSteps(campaign);
  }
  const real = campaign.runs.filter(({ isCanary }) => !isCanary)
    .map((run) => describeRun(campaign, run));
  const workloads = [...new Set(real.map(({ workload }) => workload))];
  const nemeses = [...new Set(real.map(({ nemesis }) => nemesis))];
  if (workloads.length * nemeses.length < 2) return "";
  if (workloads.length === 1 || nemeses.length === 1) return renderGrid(real, workloads, nemeses);
  // Transpose the matrix if the nemeses do not fit across the page.
  const turned = nemeses.length > COLUMNS_MAX && workloads.length < nemeses.length;
  const [rows, columns] = turned ? [nemeses, workloads] : [workloads, nemeses];
  const head = columns.map((name) => markup`<th scope="col"><span>${name}</span></th>`);
  const body = rows.map((row) => {
    const cells = columns.map((column) => {
      const [workload, nemesis] = turned ? [column, row] : [row, column];
      const own = real.filter((one) => one.workload === workload && one.nemesis === nemesis);
      return markup`<td>${own.map(renderCell)}</td>`;
    });
    return markup`<tr><th scope="row">${row}</th>${cells}</tr>`;
  });
  return markup`<h2>Workloads by nemesis</h2>
<p class="lead">Each cell links to its report and shows the number of successful operations.</p>
<div class="card scroll"><table class="matrix"><thead><tr><td></td>${head}</tr></thead>
<tbody>${body}</tbody></table></div>`;
}

/** Renders a grid of labelled cells, for a campaign with only one workload or only one nemesis. */
function renderGrid(
  runs: readonly OverviewRun[],
  workloads: readonly string[],
  nemeses: readonly string[],
): Markup {
  const [title, names] = workloads.length === 1
    ? [`Workload ${workloads[0]}, by nemesis`, nemeses]
    : [`Nemesis ${nemeses[0]}, by workload`, workloads];
  const fields = names.map((name) => {
    const own = runs.filter(({ workload, nemesis }) => workload === name || nemesis === name);
    return markup`<div class="field">${own.map(renderCell)}<div>${name}</div></div>`;
  });
  return markup`<h2>${title}</h2>
<p class="lead">Each cell links to its report and shows the number of successful operations.</p>
<div class="card wall">${fields}</div>`;
}

function renderCell({ href, state, ok, reason, name }: OverviewRun): Markup {
  if (state === "planned") return markup`<i class="cell planned" title="not run yet"></i>`;
  if (state === "skipped") {
    return markup`<i class="cell skipped" title="skipped: ${reason}">skipped</i>`;
  }
  const title = `${name}: ${state}${state === "held" ? "" : `; ${reason}`}`;
  const content = markup`${sign(state)}<span>${number(ok)}</span>`;
  return markup`<a class="cell ${state}" href="${href}" title="${title}">${content}</a>`;
}

function renderRow(run: OverviewRun): Markup {
  const { name, href, state, reason, workload, nemesis } = run;
  const hasReport = !UNREPORTED.includes(state);
  const mark = hasReport
    ? renderMark(TONES[state] ?? state, state)
    : markup`<span class="mark ${state}">${state}</span>`;
  const label = [
    hasReport ? markup`<a href="${href}">${name}</a>` : name,
    state !== "held" && reason !== "" &&
    markup`<div class="reason">${reason.slice(0, REASON_CHARACTERS_MAX)}</div>`,
  ];
  const figures = [
    ...[run.ok, run.fail, run.info, run.faults, Math.max(0, run.elections - 1)].map(number),
    formatDuration(run.elapsedMs),
  ].map((figure) => markup`<td class="num">${hasReport && figure}</td>`);
  return markup`<tr data-name="${name}"><td>${mark}</td><td>${label}</td>
<td>${breakAtPlus(workload)}</td><td>${breakAtPlus(nemesis)}</td>${figures}</tr>`;
}

function renderList(title: string, lines: readonly string[], tone: string): Content {
  const items = lines.map((line) => markup`<li>${line}</li>`);
  return lines.length > 0 &&
    markup`<div class="why ${tone}"><b>${title}</b><ul>${items}</ul></div>`;
}

/** Renders the date, the duration, the versions and the command. */
function renderContext(summary: CampaignSummary): Content {
  const { startedAt, elapsedMs, budgetMs, versions, command } = summary;
  const budget = budgetMs === undefined ? "" : ` of a budget of ${formatDuration(budgetMs)}`;
  const facts = [
    ...startedAt ? [formatDate(startedAt)] : [],
    `${formatDuration(elapsedMs)}${budget}`,
    ...formatVersions(versions),
  ];
  return [markup`<p class="sub">${facts.join(" · ")}</p>`, command && renderCommand(command)];
}

function renderFilter(label: string, id: keyof OverviewRun, runs: readonly OverviewRun[]): Markup {
  const options = [...new Set(runs.map((run) => run[id]))]
    .map((value) => markup`<option>${value}</option>`);
  return markup`<label>${label} <select id="${id}"><option value="">all</option>${options}</select></label>`;
}

/** Returns the HTML of the overview page in the folder `dir`. */
export function overviewPage(
  campaign: Campaign,
  dir: string,
  summary: CampaignSummary = summarizeCampaign(campaign),
): string {
  const { valid, doubts, notes, sentence, canary } = summary;
  const { seed, series } = campaign;
  const tone = verdictWord(valid).toLowerCase();
  const word = campaign.isFinished || valid === false ? verdictWord(valid) : "In progress";
  const runs = campaign.runs.map((run) => describeRun(campaign, run));
  const omissions = [...series ? describeUnsupportedFaults(series) : [], ...notes];
  return htmlPage(
    `${word}: campaign ${seed}`,
    markup`<style>${raw(OVERVIEW_STYLE)}</style>
<header>
${renderMasthead(`campaign ${seed}`)}
<div class="verdict ${tone}">${sign(tone)}${word}</div>
<h1>${sentence}</h1>
${renderContext(summary)}
${renderList("Why the verdict is unknown", doubts, "unknown")}
</header>
${renderFindings(campaign, summary, dir)}
${canary && renderCanary(canary)}
${renderMatrix(campaign)}
${renderList("Not tested", omissions, "skipped")}
<h2>All runs</h2>
<div class="card">
<div class="bar">
${renderFilter("Verdict", "state", runs)}
${renderFilter("Workload", "workload", runs)}
${renderFilter("Nemesis", "nemesis", runs)}
<label>Search <input type="search" id="search" placeholder="system, seed, reason…"></label>
<span class="grow"></span><span id="shown"></span>
</div>
<div class="scroll"><table id="runs"><thead><tr><th>Verdict</th><th>Run</th><th>Workload</th><th>Nemesis</th>
<th class="num">OK</th><th class="num">Failed</th><th class="num">Unknown</th><th class="num">Faults</th>
<th class="num">Leader changes</th><th class="num">Time</th></tr></thead><tbody>
${runs.map(renderRow)}
</tbody></table></div></div>
${embedJson("data", runs)}
<script>${raw(startOverview.toString())}
startOverview();</script>`,
  );
}
