// Renders a history and its verdict as a self-contained HTML page with no external resources.

import type { Operation } from "../history/types.ts";
import type { AnyModel, AnyNondeterministicModel } from "../models/model.ts";
import type { Verdict } from "../verdict/types.ts";
import { startPage } from "./client.ts";
import { pageData, type PageOptions } from "./data.ts";
import { STYLE } from "./style.ts";

export type { PageOptions };

/** Returns the HTML report for a history and its verdict. */
export function renderPage(
  history: readonly Operation[],
  model: AnyModel | AnyNondeterministicModel,
  verdict: Verdict,
  options: PageOptions = {},
): string {
  const title = options.title ?? "History";
  const data = pageData(history, model, verdict, title, options);
  // An unescaped "<" could close the script element.
  const json = JSON.stringify(data).replaceAll("<", "\\u003c");
  const verdictText: Readonly<Record<string, string>> = {
    linearizable: "Linearizable",
    illegal: "Not linearizable",
    unknown: "Undecided",
  };
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(verdictText[data.verdict]!)}: ${escapeHtml(title)}</title>
<style>${STYLE}</style>
</head>
<body>
<header>
<h1><span class="badge ${data.verdict}">${verdictText[data.verdict]}</span> ${
  escapeHtml(title)
}</h1>
${
  data.headline === undefined
    ? ""
    : `<div class="why"><b>${escapeHtml(data.headline)}</b>${
      data.counts === undefined ? "" : `<br>${escapeHtml(data.counts)}`
    }${
      data.explanation === undefined
        ? ""
        : `<details><summary>Why no order exists</summary>${escapeHtml(data.explanation)}</details>`
    }</div>`
}
<p class="summary">${escapeHtml(data.summary)}${
  data.omitted === undefined ? "" : ` ${escapeHtml(data.omitted)}`
}</p>
${data.reason === undefined ? "" : `<p class="why">${escapeHtml(data.reason)}</p>`}
</header>
<nav>
<label>${
  escapeHtml(data.noun[0]!.toUpperCase() + data.noun.slice(1))
} <select id="part"></select></label>
<label class="choice"><input type="checkbox" id="only"> only the counterexample</label>
<label>Search <input type="search" id="search" placeholder="key, value, client…"></label>
<button id="previous" title="previous match">‹</button><button id="next" title="next match">›</button>
<span id="hits"></span>
<span class="grow"></span>
<button id="blocked">Blocked operation</button>
<button id="in" title="zoom in">+</button><button id="out" title="zoom out">−</button>
<button id="all">All</button>
</nav>
<main>
<canvas id="chart" tabindex="0" role="img" aria-label="Timeline with one row per client and one bar per operation"></canvas>
<div id="tip" hidden></div>
</main>
<p class="legend">
<span><i class="done"></i>linearized (dots mark the linearization points)</span>
<span><i class="left"></i>not linearized</span>
<span><i class="open"></i>outcome unknown</span>
<span><i class="blocked"></i>cannot be linearized</span>
<span><i class="part-of"></i>part of the counterexample</span>
<span class="keys">drag or arrows: pan · wheel, + and −: zoom · 0: fit all</span>
</p>
<section id="tables"></section>
<script type="application/json" id="data">${json}</script>
<script>(${startPage.toString()})();</script>
</body>
</html>
`;
}

export function escapeHtml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll('"', "&quot;");
}
