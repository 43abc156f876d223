// Renders a campaign's overview as a self-contained HTML page: a one-sentence verdict, a
// workload-by-nemesis matrix, and a filterable table of runs that links to their reports.

import { runName } from "../options.ts";
import { nemesesText } from "../options.ts";
import { escapeHtml, htmlPage, LOGO, scriptJson, sign } from "../report/html.ts";
import { counted, number, seconds } from "../base/numbers.ts";
import { hidePasswords, hideVariables } from "../base/secrets.ts";
import { listed, systemTitle, verdictWord } from "../report/format.ts";
import type { Valid } from "../check/verdict.ts";
import {
  type CampaignPlan,
  campaignVerdict,
  type FinishedRun,
  hadExpectedResult,
} from "./campaign.ts";
import { type OverviewRun, startOverview } from "./overview_script.ts";
import { OVERVIEW_STYLE } from "./overview_style.ts";

/** Number of matrix columns that fit the page width. */
const COLUMNS_MAX = 14;

const TONES: Readonly<Record<string, string>> = { caught: "held", missed: "violation" };

function formatState({ planned, results }: FinishedRun): string {
  if (planned.isCanary) return results.valid === false ? "caught" : "missed";
  return verdictWord(results.valid).toLowerCase();
}

export function overviewRuns(plan: CampaignPlan, finished: readonly FinishedRun[]): OverviewRun[] {
  return plan.runs.map((planned) => {
    const { options } = planned;
    const done = finished.find((one) => one.planned === planned);
    return {
      name: runName(options),
      href: `${runName(options)}/index.html`,
      system: hidePasswords(hideVariables(options.system)),
      workload: options.workload,
      nemesis: nemesesText(options.nemeses),
      seed: options.seed,
      state: done === undefined ? "planned" : formatState(done),
      reason: done?.results.reason ?? "",
      ok: done?.results.counts.ok ?? 0,
      fail: done?.results.counts.fail ?? 0,
      info: done?.results.counts.info ?? 0,
      faults: done?.results.faults.length ?? 0,
      elections: done?.results.elections.length ?? 0,
      elapsedMs: done?.results.elapsedMs ?? 0,
    };
  });
}

function formatVerdict(plan: CampaignPlan, finished: readonly FinishedRun[], valid: Valid): string {
  const real = finished.filter(({ planned }) => !planned.isCanary);
  const systems = [...new Set(real.map(({ results }) => systemTitle(results.options.system)))];
  const operations = real.reduce((sum, { results }) => {
    return sum + results.counts.ok + results.counts.fail + results.counts.info;
  }, 0);
  const faults = real.reduce((sum, { results }) => sum + results.faults.length, 0);
  const left = plan.runs.length - finished.length;
  const rest = left === 0 ? "" : ` ${counted(left, "run")} of ${plan.runs.length} remaining.`;
  const scale = `${counted(real.length, "run")}, ${number(operations)} operations and ` +
    `${counted(faults, "fault")}`;
  const who = listed(systems) || "Nothing";
  const bad = real.filter(({ results }) => results.valid === false).length;
  if (bad > 0) {
    return `${who} violated its guarantees in ${counted(bad, "run")} of ${real.length}.${rest}`;
  }
  const canary = finished.find(({ planned }) => planned.isCanary);
  if (canary !== undefined && !hadExpectedResult(canary)) {
    return `The canary was missed: ${canary.results.options.system} is deliberately buggy, but its ` +
      `verdict was ${String(canary.results.valid)}. These results are not reliable.${rest}`;
  }
  const unknown = real.filter(({ results }) => results.valid === "unknown").length;
  if (unknown > 0) {
    return `${who} showed no violation in ${scale}, but ${
      counted(unknown, "run is", "runs are")
    } inconclusive.${rest}`;
  }
  const caught = canary === undefined
    ? ""
    : " The canary, a deliberately buggy system, was caught.";
  return valid === true || left > 0
    ? `${who} held in ${scale}.${caught}${rest}`
    : `Nothing was checked.${rest}`;
}

function renderMatrix(runs: readonly OverviewRun[]): string {
  const real = runs.filter(({ state }) => state !== "caught" && state !== "missed");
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
  const title = `${name}: ${state}${state === "held" ? "" : `; ${reason}`}`;
  return `<a class="cell ${state}" href="${escapeHtml(href)}" title="${escapeHtml(title)}">${
    sign(state)
  }<span>${number(ok)}</span></a>`;
}

function renderRow(run: OverviewRun): string {
  const tone = TONES[run.state] ?? run.state;
  const name = run.state === "planned"
    ? escapeHtml(run.name)
    : `<a href="${escapeHtml(run.href)}">${escapeHtml(run.name)}</a>`;
  const planned = run.state === "planned";
  return `<tr data-name="${escapeHtml(run.name)}"><td><span class="mark ${tone}">${
    planned ? "" : sign(tone)
  }${run.state}</span></td><td>${name}${
    run.state === "held" || run.state === "caught" || planned
      ? ""
      : `<div class="reason">${escapeHtml(run.reason.slice(0, 300))}</div>`
  }</td><td>${escapeHtml(run.workload)}</td><td>${escapeHtml(run.nemesis)}</td>${
    [run.ok, run.fail, run.info, run.faults, Math.max(0, run.elections - 1)]
      .map((value) => `<td class="num">${planned ? "" : number(value)}</td>`).join("")
  }<td class="num">${planned ? "" : seconds(run.elapsedMs)}</td></tr>`;
}

/** Returns the HTML of the overview page. */
export function overviewPage(plan: CampaignPlan, finished: readonly FinishedRun[]): string {
  const valid = campaignVerdict(finished, plan.runs.length);
  const tone = verdictWord(valid).toLowerCase();
  const word = finished.length < plan.runs.length && valid !== false
    ? "In progress"
    : verdictWord(valid);
  const runs = overviewRuns(plan, finished);
  const options = (values: readonly string[]) =>
    [...new Set(values)].map((value) => `<option>${escapeHtml(value)}</option>`).join("");
  return htmlPage(
    `${word}: campaign ${plan.seed}`,
    `<style>${OVERVIEW_STYLE}</style>
<header>
<div class="over">${LOGO}<span>Pontoon chaos runner</span><span class="right">campaign ${plan.seed}</span></div>
<div class="verdict ${tone}">${sign(tone)}${word}</div>
<h1>${escapeHtml(formatVerdict(plan, finished, valid))}</h1>
</header>
${renderMatrix(runs)}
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

export function writeOverview(
  dir: string,
  plan: CampaignPlan,
  finished: readonly FinishedRun[],
): void {
  Deno.writeTextFileSync(`${dir}/index.html`, overviewPage(plan, finished));
}
