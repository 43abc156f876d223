// Renders the report of a run as one self-contained HTML page: the verdict, charts on a shared time
// axis, the checker's linearization or counterexample, the faults, and the command to repeat the
// run.

import { formatAnomalyCounts } from "../check/anomalies.ts";
import { BUGGY_SYSTEMS } from "../systems/buggy.ts";
import { counterexampleTitle } from "./counterexample.ts";
import type { ReportData } from "./data.ts";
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
} from "./html.ts";
import { formatDate, formatVersions } from "./format.ts";
import { drawLatency, quantilesOf } from "./script/latency.ts";
import { drawCalls, drawFaults, drawLeaders } from "./script/timeline.ts";
import { drawThroughput } from "./script/throughput.ts";
import { drawLine, findLeftEdge, makeFrame, niceStep, timeText } from "./script/frame.ts";
import { callNear, describeAt } from "./script/tooltips.ts";
import { startReport } from "./script/start.ts";
import { formatDuration, formatInstant, quantile } from "../base/numbers.ts";

/** Functions whose source text is embedded in the page. They may refer only to each other. */
const SCRIPTS = [
  quantile,
  niceStep,
  timeText,
  drawLine,
  findLeftEdge,
  makeFrame,
  drawFaults,
  drawLeaders,
  drawCalls,
  drawThroughput,
  quantilesOf,
  drawLatency,
  callNear,
  describeAt,
  startReport,
];

function renderBox(tone: string, title: string, content: Content): Markup {
  return markup`<div class="why ${tone}"><b>${title}</b>${content}</div>`;
}

function why(data: ReportData): Content {
  const { valid, reason, anomalies, warning, checker } = data.results;
  const caveat = warning !== undefined && !reason.includes(warning) &&
    renderBox("unknown", "Mostly unavailable", warning);
  if (valid === true) return caveat;
  if (anomalies === undefined) {
    return [renderBox("unknown", "Why this run is inconclusive", reason), caveat];
  }
  const items = (anomalies.examples ?? []).map((text) => markup`<li>${text}</li>`);
  return renderBox("violation", "Anomalies", [
    formatAnomalyCounts(anomalies),
    checker?.verdict === "illegal" && " The history cannot be linearized.",
    items.length > 0 && markup`<ul>${items}</ul>`,
  ]);
}

/** Says that the system is meant to fail, if it is. */
function renderBuggyNote({ results: { options }, campaign }: ReportData): Content {
  return BUGGY_SYSTEMS.some((name) => name === options.system) && renderBox(
    "accepted",
    `${options.system} is a deliberately buggy store`,
    campaign?.isCanary
      ? "This run is the campaign’s canary. It tests the runner, which must find a violation here."
      : "It exists to show that the runner finds its bug.",
  );
}

function charts(data: ReportData): Markup {
  const kinds = data.kinds.map((kind, i) =>
    markup`<button class="chip" aria-pressed="true" data-kind="${i}">${kind}</button>`
  );
  const key = (style: string, name: string) =>
    markup`<span class="key"><i class="${style}"></i>${name}</span>`;
  return markup`<h2>Timeline</h2>
<p class="lead">All charts share one time axis. Drag to zoom in, and double-click to reset.</p>
<div class="card" id="charts">
<div class="bar">
<span class="key"><i style="--c:var(--ok)"></i>ok</span>
<span class="key"><i style="--c:var(--fail)"></i>failed, no effect</span>
<span class="key"><i style="--c:var(--info)"></i>outcome unknown</span>
${key("shade", "active fault")}
${data.pauses.length > 0 && key("paused", "runner paused")}
${data.elections.length > 0 && key("vote", "new leader")}
${data.marks.length > 0 && key("wrong", "violation")}
<span class="grow"></span>${kinds}
<button class="chip" id="whole" hidden>Show all</button>
</div>
<div class="stack">
${data.faults.length > 0 && panel("faults", "Faults")}
${data.results.elections.length > 0 && panel("leaders", "Leaders and followers")}
${panel("throughput", "Operations per second")}
${panel("latency", "Latency")}
${panel("calls", "Clients")}
<canvas id="overlay" tabindex="0" role="img" aria-label="Charts over time: faults, leaders, throughput, latency, operations of each client. Arrow keys move, plus and minus zoom, 0 shows all."></canvas>
<div id="tip" hidden></div>
</div>
</div>`;
}

function panel(id: string, name: string): Markup {
  return markup`<div class="panel"><div class="name">${name}</div><canvas id="${id}"></canvas></div>`;
}

function account({ account }: ReportData): Content {
  if (account === undefined) return "";
  const rows = account.rows.map((
    { atMs, node, client, did, answered, note, impossible },
  ) => markup`<tr${impossible && markup` class="impossible"`}><td class="num">${
    formatInstant(atMs)
  }</td>
<td><b>${node}</b></td><td class="num">${
  client + 1
}</td><td>${did}</td><td>${answered}</td><td>${note}</td></tr>`
  );
  const total = account.rows.length + (account.omitted ?? 0);
  const lead = account.omitted
    ? `The last calls of the counterexample. The checker’s chart has all ${total}.`
    : "Minimal counterexample: these calls alone contradict each other.";
  return markup`<h2>${counterexampleTitle(account)}</h2>
<p class="lead">${lead}</p>
<div class="card scroll"><table id="account"><thead><tr><th class="num">At</th><th>Node</th><th class="num">Client</th>
<th>Request</th><th>Response</th><th>Explanation</th></tr></thead><tbody>${rows}</tbody></table></div>`;
}

/** Hides the parts of the checker's page that the report already shows. */
function framed(checkerPage: string): string {
  return checkerPage.replace("</head>", "<style>h1, .why { display: none }</style></head>");
}

function proof(data: ReportData, checkerPage: string | undefined): Content {
  if (checkerPage === undefined) return "";
  const { valid } = data.results;
  const violated = data.results.checker?.verdict === "illegal";
  const title = violated
    ? "Counterexample from the checker"
    : valid === true
    ? "Linearization"
    : "Checker result";
  const lead = violated
    ? "The part of the history that cannot be linearized, as found by knossos-ts."
    : valid === false
    ? "The line through the dots is an order that the model accepts. The violation was found by another check and is described at the top of this page."
    : "Each row shows one client’s operations on the selected key. The line through the dots is an order that explains every response. " +
      "Hover to see the state after each operation.";
  return markup`<h2>${title}</h2>
<p class="lead">${lead}</p>
<div class="card"><iframe class="proof" id="proof" title="The checker’s page"></iframe></div>
${embedJson("proof-page", framed(checkerPage))}`;
}

function faults(data: ReportData): Content {
  if (data.faults.length === 0) return "";
  const rows = data.faults.map((
    { kind, targets, from, to, bit, detail },
  ) => markup`<tr><td class="num">${formatInstant(from)}</td><td class="nowrap"><b>${kind}</b></td>
<td>${targets.join(", ")}</td><td class="num">${formatDuration(to - from)}</td>
<td>${
  bit ? renderMark("held", "took effect") : renderMark("unknown", "had no effect")
}</td><td>${detail}</td></tr>`
  );
  return markup`<h2>Injected faults</h2>
<p class="lead">Each fault was checked for an effect before it was healed. A fault without an effect tests nothing.</p>
<div class="card scroll"><table><thead><tr><th class="num">At</th><th>Nemesis</th><th>Targets</th><th class="num">Duration</th>
<th>Effect</th><th>Evidence</th></tr></thead><tbody>${rows}</tbody></table></div>`;
}

function gates(data: ReportData): Markup {
  const rows = data.results.gates.map(({ name, passed, detail }) => {
    const mark = passed ? renderMark("held", "passed") : renderMark("unknown", "failed");
    return markup`<tr><td>${mark}</td><td>${name}</td><td>${detail}</td></tr>`;
  });
  return markup`<h2>Coverage checks</h2>
<p class="lead">A run holds only if all of these checks pass. Otherwise its verdict is “unknown”, unless it found a violation.</p>
<div class="card scroll"><table><tbody>${rows}</tbody></table></div>`;
}

/** Lists the code of the user's workloads, so that a reader can tell whether theirs is the same. */
function workloadCode({ results: { workloads = [] } }: ReportData): Content {
  if (workloads.length === 0) return "";
  const files = workloads.flatMap(({ files }) => files);
  const libraries = Object.entries(Object.assign({}, ...workloads.map((one) => one.libraries)));
  const rows = [
    ...files.map(({ file, sha256 }) => [file, `SHA-256 ${sha256}`]),
    ...libraries.map(([name, version]) => [name, `version ${version}`]),
  ].map(([name, id]) => markup`<tr><td><b>${name}</b></td><td>${id}</td></tr>`);
  const sources = files.filter(({ source }) => source !== undefined).map(({ file, source }) =>
    markup`<details><summary>${file}</summary><pre>${source}</pre></details>`
  );
  const hint = sources.length === 0 && " --include-source adds the source.";
  return markup`<h2>The workload’s code</h2>
<p class="lead">Its files and libraries.${hint}</p>
<div class="card scroll" id="code"><table><tbody>${rows}</tbody></table>${sources}</div>
`;
}

function again(data: ReportData): Markup {
  const { command, versions, recheck = [], startedAt } = data.results;
  const files = data.files.map((file) =>
    markup`<a href="${file}">${file.replace("nodes/", "")}</a>`
  );
  const recheckSection = data.recheckCommand !== undefined && recheck.length > 0 &&
    markup`<h2>Check this history again</h2>
<p class="lead">This needs only the report’s directory, and no cluster.</p>
<div class="card"><div class="again"><code>${data.recheckCommand}</code></div></div>
`;
  return markup`<h2>Repeat this run</h2>
<p class="lead">The seed determines the random choices of clients and nemeses, but not the operating system’s scheduling.</p>
<div class="card"><div class="again"><code>${command}</code>
<button class="chip" id="copy">Copy</button></div>
<div class="files">${files}</div></div>
${workloadCode(data)}${recheckSection}
<footer>${[...formatVersions(versions), startedAt].join(" · ")}</footer>`;
}

/**
 * Returns the report's HTML.
 *
 * @param checkerPage the checker's own page, which is embedded in an iframe
 * @param breakdown further sections
 * @param transactions the section on the headline's transactions
 */
export function reportPage(
  data: ReportData,
  checkerPage: string | undefined,
  breakdown: Content,
  transactions: Content,
): string {
  const { results, figures, campaign, ...shown } = data;
  const tone = data.word.toLowerCase();
  const stats = figures.map((
    { label, value, note },
  ) => markup`<div class="figure"><div class="label">${label}</div><div class="value">${value}</div>
<div class="note">${note}</div></div>`);
  const overview = campaign &&
    markup`<a id="overview" href="${campaign.overviewUrl}">Campaign overview</a> · `;
  return htmlPage(
    `${data.word}: ${data.title}`,
    markup`<header>
${renderMasthead([overview, formatDate(results.startedAt)])}
${renderBuggyNote(data)}
<div class="verdict ${tone}">${sign(tone)}${data.word}</div>
<h1>${data.headline.replaceAll(" × ", "\u00a0×\u00a0")}</h1>
<p class="sub">${data.subtitle}</p>
</header>
${transactions}
<div class="${tone}">${why(data)}</div>
<div class="figures">${stats}</div>
${account(data)}
${charts(data)}
${proof(data, checkerPage)}
${breakdown}
${faults(data)}
${gates(data)}
${again(data)}
${embedJson("data", shown)}
<script>${raw(SCRIPTS.join("\n"))}
startReport();</script>`,
  );
}
