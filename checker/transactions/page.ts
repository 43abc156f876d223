// Renders a transaction verdict as a self-contained HTML page with no scripts or external
// resources.

import { escapeHtml } from "../html/page.ts";
import { STYLE } from "../html/style.ts";
import { type AnomalyType, ruledOut, weakestOf } from "./consistency.ts";
import { drawCycle, PICTURE_STYLE } from "./cycle_svg.ts";
import type { Anomaly, TransactionVerdict } from "./types.ts";
import { describePass, describePlace, describeSteps } from "./format.ts";

const PAGE_STYLE = `
tbody tr { cursor: auto; } h2 { font-size: 17px; margin: 28px 0 4px; }
.badge.legal { background: var(--done); } .where { color: var(--dim); }
ul.steps { padding-left: 20px; margin: 6px 0 18px; overflow-wrap: anywhere; }
`;

/** Returns the HTML report for a verdict. */
export function renderTransactionsPage(verdict: TransactionVerdict, title = "History"): string {
  const heading = {
    legal: `Consistent with ${verdict.consistency}`,
    illegal: `Not ${verdict.consistency}`,
    unknown: `Undecided: ${verdict.consistency}`,
  }[verdict.verdict];
  const { transactionCount, failedCount, unknownOutcomeCount, strongest, remarks } = verdict;
  const types = [...verdict.anomalyTypes, ...verdict.allowedTypes];
  const first = verdict.anomalies.find(({ type }) => verdict.anomalyTypes.includes(type));
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(heading)}: ${escapeHtml(title)}</title>
<style>${STYLE}${PAGE_STYLE}${PICTURE_STYLE}</style>
</head>
<body>
<header>
<h1><span class="badge ${verdict.verdict}">${escapeHtml(heading)}</span> ${escapeHtml(title)}</h1>
<p class="summary">${transactionCount} transactions, ${failedCount} failed, ${unknownOutcomeCount} of unknown outcome, model ${verdict.model}. Strongest models not ruled out: ${
  strongest.join(", ") || "none"
}.</p>
${verdict.verdict === "legal" ? `<p>${escapeHtml(describePass(verdict))}</p>` : ""}
${first === undefined ? "" : `<p class="why"><b>${first.type}:</b> ${escapeHtml(first.text)}</p>`}
${remarks.map(({ text }) => `<p class="why">${escapeHtml(text)}</p>`).join("\n")}
</header>
${types.length === 0 ? "" : typesTable(types, verdict)}
${verdict.anomalies.map((anomaly, i) => section(anomaly, verdict, i)).join("\n")}
</body>
</html>
`;
}

function typesTable(types: readonly AnomalyType[], { counts, anomalyTypes }: TransactionVerdict) {
  const rows = types.map((type) => {
    const weakest = weakestOf(ruledOut([type])).join(", ");
    const isBad = anomalyTypes.includes(type);
    return `<tr${isBad ? ' class="bad"' : ""}><td><a href="#${type}">${type}</a></td>` +
      `<td class="number">${counts[type]}</td><td>${weakest}</td></tr>`;
  });
  return `<table><thead><tr><th>Anomaly</th><th>Found</th><th>Weakest models ruled out</th></tr></thead>
<tbody>${rows.join("\n")}</tbody></table>`;
}

function section(anomaly: Anomaly, { anomalies, counts }: TransactionVerdict, at: number): string {
  const { type, text, transactions, cycle, smallest } = anomaly;
  const before = anomalies.slice(0, at).filter((other) => other.type === type).length;
  const id = before === 0 ? ` id="${type}"` : "";
  const ofAll = counts[type]! > 1
    ? ` <span class="where">${before + 1} of ${counts[type]}</span>`
    : "";
  const cut = smallest === false
    ? " A smaller example may exist: the search reached its limit."
    : "";
  const list = transactions.map((transaction, i) =>
    `<li>T${i + 1}: ${escapeHtml(describeSteps(transaction))} <span class="where">(${
      escapeHtml(describePlace(transaction))
    })</span></li>`
  );
  return `<section><h2${id}>${type}${ofAll}</h2><p>${escapeHtml(text)}${cut}</p>
${
  cycle === undefined
    ? `<ul class="steps">${list.join("\n")}</ul>`
    : drawCycle({ ...anomaly, cycle })
}</section>`;
}
