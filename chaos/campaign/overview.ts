// Renders a campaign's overview as a self-contained HTML page: a one-sentence verdict, the findings,
// a workload-by-nemesis matrix, and a filterable table of runs that links to their reports.

import { formatDuration, number } from "../base/numbers.ts";
import { hidePasswords, hideVariables } from "../base/secrets.ts";
import { nemesesText, runName } from "../options.ts";
import { verdictWord } from "../report/format.ts";
import { escapeHtml, htmlPage, LOGO, scriptJson, sign } from "../report/html.ts";
import { type Campaign, isFinished, type PlannedRun } from "./campaign.ts";
import { formatReportLink, renderFindings } from "./overview_findings.ts";
import { type OverviewRun, startOverview } from "./overview_script.ts";
import { OVERVIEW_STYLE } from "./overview_style.ts";
import { describeUnsupportedFaults } from "./series.ts";
import { type CampaignSummary, summarizeCampaign } from "./summary.ts";

/** Number of matrix columns that fit the page width. */
const COLUMNS_MAX = 14;

const TONES: Readonly<Record<string, string>> = { caught: "held", missed: "violation" };

/** The states of a run that has no report. */
const UNREPORTED: readonly string[] = ["planned", "skipped"];

function formatState(run: PlannedRun): string {
  if (!isFinished(run)) return run.skipped === undefined ? "planned" : "skipped";
  if (run.isCanary) return run.results.valid === false ? "caught" : "missed";
  return verdictWord(run.results.valid).toLowerCase();
}

function describeRun(run: PlannedRun): OverviewRun {
  const results = isFinished(run) ? run.results : undefined;
  // A run may have chosen its workloads by the features that it detected.
  const { options } = results ?? run;
  const name = results?.name ?? runName(options);
  return {
    name,
    href: formatReportLink(run.path ?? name),
    system: hidePasswords(hideVariables(options.system)),
    workload: options.workload,
    nemesis: nemesesText(options.nemeses),
    seed: options.seed,
    state: formatState(run),
    reason: results?.reason ?? run.skipped ?? "",
    ok: results?.counts.ok ?? 0,
    fail: results?.counts.fail ?? 0,
    info: results?.counts.info ?? 0,
    faults: results?.faults.length ?? 0,
    elections: results?.elections.length ?? 0,
    elapsedMs: results?.elapsedMs ?? 0,
  };
}

/** Renders the steps of a series or a budget as rows, because each may have many runs. */
function renderSteps(campaign: Campaign): string {
  const steps = Map.groupBy(campaign.runs.filter(({ isCanary }) => !isCanary), ({ step }) => step);
  const rows = [...steps.values()].map((attempts) => {
    const runs = attempts.map(describeRun);
    const breakable = (names: string) => escapeHtml(names).replaceAll("+", "+<wbr>");
    return `<tr><td>${breakable(runs[0]!.nemesis)}</td><td>${breakable(runs[0]!.workload)}</td>` +
      `<td>${runs.map(renderCell).join("")}</td></tr>`;
  });
  return `<h2>Steps of the plan</h2>
<p class="lead">Each cell is a run, and links to its report.</p>
<div class="card scroll"><table class="steps"><thead><tr><th>Nemesis</th><th>Workload</th><th>Runs</th></tr>
</thead><tbody>${rows.join("\n")}</tbody></table></div>`;
}

function renderMatrix(campaign: Campaign): string {
  if (campaign.series !== undefined || campaign.budgetMs !== undefined) {
    return renderSteps(campaign);
  }
  const real = campaign.runs.filter(({ isCanary }) => !isCanary).map(describeRun);
  const workloads = [...new Set(real.map(({ workload }) => workload))];
  const nemeses = [...new Set(real.map(({ nemesis }) => nemesis))];
  if (workloads.length * nemeses.length < 2) return "";
  if (workloads.length === 1 || nemeses.length === 1) return renderGrid(real, workloads, nemeses);
  // Transpose the matrix if the nemeses do not fit across the page.
  const turned = nemeses.length > COLUMNS_MAX && workloads.length < nemeses.length;
  const [rows, columns] = turned ? [nemeses, workloads] : [workloads, nemeses];
  const head = columns.map((name) => `<th scope="col"><span>${escapeHtml(name)}</span></th>`);
  const body = rows.map((row) => {
    const cells = columns.map((column) => {
      const [workload, nemesis] = turned ? [column, row] : [row, column];
      const own = real.filter((one) => one.workload === workload && one.nemesis === nemesis);
      return `<td>${own.map(renderCell).join("")}</td>`;
    });
    return `<tr><th scope="row">${escapeHtml(row)}</th>${cells.join("")}</tr>`;
  });
  return `<h2>Workloads by nemesis</h2>
<p class="lead">Each cell links to its report and shows the number of successful operations.</p>
<div class="card scroll"><table class="matrix"><thead><tr><td></td>${
  head.join("")
}</tr></thead><tbody>${body.join("\n")}</tbody></table></div>`;
}

/** Renders a grid of labelled cells, for a campaign with only one workload or only one nemesis. */
function renderGrid(
  runs: readonly OverviewRun[],
  workloads: readonly string[],
  nemeses: readonly string[],
): string {
  const [title, names] = workloads.length === 1
    ? [`Workload ${workloads[0]}, by nemesis`, nemeses]
    : [`Nemesis ${nemeses[0]}, by workload`, workloads];
  const fields = names.map((name) => {
    const own = runs.filter(({ workload, nemesis }) => workload === name || nemesis === name);
    return `<div class="field">${own.map(renderCell).join("")}<div>${escapeHtml(name)}</div></div>`;
  });
  return `<h2>${escapeHtml(title)}</h2>
<p class="lead">Each cell links to its report and shows the number of successful operations.</p>
<div class="card wall">${fields.join("\n")}</div>`;
}

function renderCell({ href, state, ok, reason, name }: OverviewRun): string {
  if (state === "planned") return `<i class="cell planned" title="not run yet"></i>`;
  if (state === "skipped") {
    return `<i class="cell skipped" title="skipped: ${escapeHtml(reason)}">skipped</i>`;
  }
  const title = `${name}: ${state}${state === "held" ? "" : `; ${reason}`}`;
  return `<a class="cell ${state}" href="${escapeHtml(href)}" title="${escapeHtml(title)}">${
    sign(state)
  }<span>${number(ok)}</span></a>`;
}

function renderRow(run: OverviewRun): string {
  const tone = TONES[run.state] ?? run.state;
  const planned = UNREPORTED.includes(run.state);
  const name = planned
    ? escapeHtml(run.name)
    : `<a href="${escapeHtml(run.href)}">${escapeHtml(run.name)}</a>`;
  return `<tr data-name="${escapeHtml(run.name)}"><td><span class="mark ${tone}">${
    planned ? "" : sign(tone)
  }${run.state}</span></td><td>${name}${
    run.state === "held" || run.state === "caught" || run.reason === ""
      ? ""
      : `<div class="reason">${escapeHtml(run.reason.slice(0, 300))}</div>`
  }</td><td>${escapeHtml(run.workload)}</td><td>${escapeHtml(run.nemesis)}</td>${
    [run.ok, run.fail, run.info, run.faults, Math.max(0, run.elections - 1)]
      .map((value) => `<td class="num">${planned ? "" : number(value)}</td>`).join("")
  }<td class="num">${planned ? "" : formatDuration(run.elapsedMs)}</td></tr>`;
}

function renderList(title: string, lines: readonly string[], tone: string): string {
  const items = lines.map((line) => `<li>${escapeHtml(line)}</li>`).join("");
  return lines.length === 0
    ? ""
    : `<div class="why ${tone}"><b>${title}</b><ul>${items}</ul></div>`;
}

/** Renders the date, the duration, the versions and the command. */
function renderContext(summary: CampaignSummary): string {
  const { startedAt, elapsedMs, budgetMs, versions, command } = summary;
  const budget = budgetMs === undefined ? "" : ` of a budget of ${formatDuration(budgetMs)}`;
  const facts = [
    ...startedAt ? [`${startedAt.slice(0, 16).replace("T", " ")} UTC`] : [],
    `${formatDuration(elapsedMs)}${budget}`,
    ...Object.entries(versions).map(([name, version]) => `${name} ${version}`),
  ];
  return `<p class="sub">${escapeHtml(facts.join(" · "))}</p>` +
    (command === undefined
      ? ""
      : `\n<pre class="command"><code>${escapeHtml(command)}</code></pre>`);
}

/** Returns the HTML of the overview page in the folder `dir`. */
export function overviewPage(
  campaign: Campaign,
  dir: string,
  summary: CampaignSummary = summarizeCampaign(campaign),
): string {
  const { valid, doubts, notes, sentence } = summary;
  const { seed, series } = campaign;
  const tone = verdictWord(valid).toLowerCase();
  const word = campaign.isFinished || valid === false ? verdictWord(valid) : "In progress";
  const runs = campaign.runs.map(describeRun);
  const omissions = [...series ? describeUnsupportedFaults(series) : [], ...notes];
  const options = (values: readonly string[]) =>
    [...new Set(values)].map((value) => `<option>${escapeHtml(value)}</option>`).join("");
  return htmlPage(
    `${word}: campaign ${seed}`,
    `<style>${OVERVIEW_STYLE}</style>
<header>
<div class="over">${LOGO}<span>Pontoon chaos runner</span><span class="right">campaign ${seed}</span></div>
<div class="verdict ${tone}">${sign(tone)}${word}</div>
<h1>${escapeHtml(sentence)}</h1>
${renderContext(summary)}
${renderList("Why the campaign does not hold", doubts, "unknown")}
</header>
${renderFindings(campaign, summary, dir)}
${renderMatrix(campaign)}
${renderList("Not tested", omissions, "skipped")}
<h2>All runs</h2>
<div class="card">
<div class="bar">
<label>Verdict <select id="state"><option value="">all</option>${
  options(runs.map(({ state }) => state))
}</select></label>
<label>Workload <select id="workload"><option value="">all</option>${
  options(runs.map(({ workload }) => workload))
}</select></label>
<label>Nemesis <select id="nemesis"><option value="">all</option>${
  options(runs.map(({ nemesis }) => nemesis))
}</select></label>
<label>Search <input type="search" id="search" placeholder="system, seed, reason…"></label>
<span class="grow"></span><span id="shown"></span>
</div>
<div class="scroll"><table id="runs"><thead><tr><th>Verdict</th><th>Run</th><th>Workload</th><th>Nemesis</th>
<th class="num">OK</th><th class="num">Failed</th><th class="num">Unknown</th><th class="num">Faults</th>
<th class="num">Leader changes</th><th class="num">Time</th></tr></thead><tbody>
${runs.map(renderRow).join("\n")}
</tbody></table></div></div>
<script type="application/json" id="data">${scriptJson(runs)}</script>
<script>${startOverview.toString()}
startOverview();</script>`,
  );
}
