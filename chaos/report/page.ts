// Renders the report of a run as one self-contained HTML page: the verdict, charts on a shared time
// axis, the checker's linearization or counterexample, the faults, and the command to repeat the
// run.

import { formatAnomalyCounts } from "../check/anomalies.ts";
import { counterexampleTitle } from "./counterexample.ts";
import type { ReportData } from "./data.ts";
import { escapeHtml, htmlPage, LOGO, scriptJson, sign } from "./html.ts";
import { drawLatency, quantilesOf } from "./script/latency.ts";
import { drawCalls, drawFaults, drawLeaders } from "./script/timeline.ts";
import { drawThroughput } from "./script/throughput.ts";
import { drawLine, findLeftEdge, makeFrame, niceStep, timeText } from "./script/frame.ts";
import { callNear, describeAt } from "./script/tooltips.ts";
import { startReport } from "./script/start.ts";
import { formatDuration, quantile } from "../base/numbers.ts";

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

function why(data: ReportData): string {
  const { valid, reason, anomalies, warning, checker } = data.results;
  const box = (tone: string, title: string, html: string) =>
    `<div class="why ${tone}"><b>${title}</b>${html}</div>`;
  const caveat = warning === undefined || reason.includes(warning)
    ? ""
    : box("unknown", "Mostly unavailable", escapeHtml(warning));
  if (valid === true) return caveat;
  if (anomalies === undefined) {
    return box("unknown", "Why this run is inconclusive", escapeHtml(reason)) + caveat;
  }
  const items = (anomalies.examples ?? []).map((text) => `<li>${escapeHtml(text)}</li>`);
  const illegal = checker?.verdict === "illegal" ? " The history cannot be linearized." : "";
  return box(
    "violation",
    "Anomalies",
    escapeHtml(formatAnomalyCounts(anomalies) + illegal) +
      (items.length === 0 ? "" : `<ul>${items.join("")}</ul>`),
  );
}

function charts(data: ReportData): string {
  const kinds = data.kinds.map((kind, i) =>
    `<button class="chip" aria-pressed="true" data-kind="${i}">${escapeHtml(kind)}</button>`
  ).join("");
  return `<h2>Timeline</h2>
<p class="lead">All charts share one time axis. Drag to zoom in, and double-click to reset.</p>
<div class="card" id="charts">
<div class="bar">
<span class="key"><i style="--c:var(--ok)"></i>ok</span>
<span class="key"><i style="--c:var(--fail)"></i>failed, no effect</span>
<span class="key"><i style="--c:var(--info)"></i>outcome unknown</span>
<span class="key"><i class="shade"></i>active fault</span>
${data.pauses.length > 0 ? `<span class="key"><i class="paused"></i>runner paused</span>` : ""}
${data.elections.length > 0 ? `<span class="key"><i class="vote"></i>new leader</span>` : ""}
${data.marks.length > 0 ? `<span class="key"><i class="wrong"></i>violation</span>` : ""}
<span class="grow"></span>${kinds}
<button class="chip" id="whole" hidden>Show all</button>
</div>
<div class="stack">
${data.faults.length > 0 ? panel("faults", "Faults") : ""}
${data.results.elections.length > 0 ? panel("leaders", "Leaders and followers") : ""}
${panel("throughput", "Operations per second")}
${panel("latency", "Latency")}
${panel("calls", "Clients")}
<canvas id="overlay" tabindex="0" role="img" aria-label="Charts over time: faults, leaders, throughput, latency, operations of each client. Arrow keys move, plus and minus zoom, 0 shows all."></canvas>
<div id="tip" hidden></div>
</div>
</div>`;
}

function panel(id: string, name: string): string {
  return `<div class="panel"><div class="name">${name}</div><canvas id="${id}"></canvas></div>`;
}

function account({ account }: ReportData): string {
  if (account === undefined) return "";
  const rows = account.rows.map(({ atMs, node, client, did, answered, note, impossible }) =>
    `<tr${impossible ? ` class="impossible"` : ""}><td class="num">${
      (atMs / 1000).toFixed(3)
    } s</td><td><b>${escapeHtml(node)}</b></td><td class="num">${client + 1}</td><td>${
      escapeHtml(did)
    }</td><td>${escapeHtml(answered)}</td><td>${escapeHtml(note)}</td></tr>`
  ).join("\n");
  return `<h2>${escapeHtml(counterexampleTitle(account))}</h2>
<p class="lead">${
  account.omitted
    ? `The last calls of the counterexample. The checker’s chart has all ${
      account.rows.length + account.omitted
    }.`
    : "Minimal counterexample: these calls alone contradict each other."
}</p>
<div class="card scroll"><table id="account"><thead><tr><th class="num">At</th><th>Node</th><th class="num">Client</th>
<th>Request</th><th>Response</th><th>Explanation</th></tr></thead><tbody>${rows}</tbody></table></div>`;
}

/** Hides the parts of the checker's page that the report already shows. */
function framed(checkerPage: string): string {
  return checkerPage.replace("</head>", "<style>h1, .why { display: none }</style></head>");
}

function proof(data: ReportData, checkerPage: string | undefined): string {
  if (checkerPage === undefined) return "";
  const { valid } = data.results;
  const violated = data.results.checker?.verdict === "illegal";
  return `<h2>${
    violated
      ? "Counterexample from the checker"
      : valid === true
      ? "Linearization"
      : "Checker result"
  }</h2>
<p class="lead">${
  violated
    ? "The part of the history that cannot be linearized, as found by knossos-ts."
    : valid === false
    ? "The line through the dots is an order that the model accepts. The violation was found by another check and is described at the top of this page."
    : "Each row shows one client’s operations on the selected key. The line through the dots is an order that explains every response. " +
      "Hover to see the state after each operation."
}</p>
<div class="card"><iframe class="proof" id="proof" title="The checker’s page"></iframe></div>
<script type="application/json" id="proof-page">${scriptJson(framed(checkerPage))}</script>`;
}

function faults(data: ReportData): string {
  if (data.faults.length === 0) return "";
  const rows = data.faults.map(({ kind, targets, from, to, bit, detail }) =>
    `<tr><td class="num">${formatDuration(from)}</td><td class="nowrap"><b>${
      escapeHtml(kind)
    }</b></td><td>${escapeHtml(targets.join(", "))}</td><td class="num">${
      formatDuration(to - from)
    }</td><td><span class="mark ${bit ? "held" : "unknown"}">${sign(bit ? "held" : "unknown")}${
      bit ? "took effect" : "had no effect"
    }</span></td><td>${escapeHtml(detail)}</td></tr>`
  ).join("\n");
  return `<h2>Injected faults</h2>
<p class="lead">Each fault was checked for an effect before it was healed. A fault without an effect tests nothing.</p>
<div class="card scroll"><table><thead><tr><th class="num">At</th><th>Nemesis</th><th>Targets</th><th class="num">Duration</th>
<th>Effect</th><th>Evidence</th></tr></thead><tbody>${rows}</tbody></table></div>`;
}

function gates(data: ReportData): string {
  const rows = data.results.gates.map(({ name, passed, detail }) =>
    `<tr><td><span class="mark ${passed ? "held" : "unknown"}">${
      sign(passed ? "held" : "unknown")
    }${passed ? "passed" : "failed"}</span></td><td>${escapeHtml(name)}</td><td>${
      escapeHtml(detail)
    }</td></tr>`
  ).join("\n");
  return `<h2>Coverage checks</h2>
<p class="lead">A run holds only if all of these checks pass. Otherwise its verdict is “unknown”, unless it found a violation.</p>
<div class="card scroll"><table><tbody>${rows}</tbody></table></div>`;
}

/** Lists the code of the user's workloads, so that a reader can tell whether theirs is the same. */
function workloadCode({ results: { workloads = [] } }: ReportData): string {
  if (workloads.length === 0) return "";
  const files = workloads.flatMap(({ files }) => files);
  const libraries = Object.entries(Object.assign({}, ...workloads.map((one) => one.libraries)));
  const rows = [
    ...files.map(({ file, sha256 }) => [file, `SHA-256 ${sha256}`]),
    ...libraries.map(([name, version]) => [name, `version ${version}`]),
  ].map(([name, id]) => `<tr><td><b>${escapeHtml(name!)}</b></td><td>${escapeHtml(id!)}</td></tr>`);
  const sources = files.flatMap(({ file, source }) =>
    source === undefined
      ? []
      : `<details><summary>${escapeHtml(file)}</summary><pre>${escapeHtml(source)}</pre></details>`
  );
  return `<h2>The workload’s code</h2>
<p class="lead">Its files and libraries.${
  sources.length > 0 ? "" : " --include-source adds the source."
}</p>
<div class="card scroll" id="code"><table><tbody>${rows.join("\n")}</tbody></table>${
  sources.join("")
}</div>
`;
}

function again(data: ReportData): string {
  const { command, versions } = data.results;
  const files = data.files.map((file) =>
    `<a href="${escapeHtml(file)}">${escapeHtml(file.replace("nodes/", ""))}</a>`
  ).join("");
  const reported = Object.entries(versions).map(([name, version]) => `${name} ${version}`).join(
    " · ",
  );
  const recheck = data.recheckCommand === undefined || !data.results.recheck?.length
    ? ""
    : `<h2>Check this history again</h2>
<p class="lead">This needs only the report’s directory, and no cluster.</p>
<div class="card"><div class="again"><code>${escapeHtml(data.recheckCommand)}</code></div></div>
`;
  return `<h2>Repeat this run</h2>
<p class="lead">The seed determines the random choices of clients and nemeses, but not the operating system’s scheduling.</p>
<div class="card"><div class="again"><code>${escapeHtml(command)}</code>
<button class="chip" id="copy">Copy</button></div>
<div class="files">${files}</div></div>
${workloadCode(data)}${recheck}<footer>${escapeHtml(reported)}${reported === "" ? "" : " · "}${
  escapeHtml(data.results.startedAt)
}</footer>`;
}

/**
 * Returns the report's HTML.
 *
 * @param checkerPage the checker's own page, which is embedded in an iframe
 * @param breakdown further sections, as HTML
 * @param transactions the section on the headline's transactions, as HTML
 */
export function reportPage(
  data: ReportData,
  checkerPage: string | undefined,
  breakdown = "",
  transactions = "",
): string {
  const tone = data.word.toLowerCase();
  const stats = data.figures.map(({ label, value, note }) =>
    `<div class="figure"><div class="label">${escapeHtml(label)}</div><div class="value">${
      escapeHtml(value)
    }</div><div class="note">${escapeHtml(note)}</div></div>`
  ).join("\n");
  const { results: _results, figures: _figures, ...shown } = data;
  return htmlPage(
    `${data.word}: ${data.title}`,
    `<header>
<div class="over">${LOGO}<span>Pontoon chaos runner</span><span class="right">${
  escapeHtml(data.results.startedAt.slice(0, 16).replace("T", " "))
} UTC</span></div>
<div class="verdict ${tone}">${sign(tone)}${data.word}</div>
<h1>${escapeHtml(data.headline).replaceAll(" × ", "&nbsp;×&nbsp;")}</h1>
<p class="sub">${escapeHtml(data.subtitle)}</p>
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
<script type="application/json" id="data">${scriptJson(shown)}</script>
<script>${SCRIPTS.map(String).join("\n")}
startReport();</script>`,
  );
}
