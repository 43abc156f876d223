// Renders the transactions of a report's headline: their dependency cycle as a graph, and a table
// with the statements that the module ran for each.

import {
  type Anomaly,
  CYCLE_STYLE,
  type Dependency,
  describeSteps,
  drawCycle,
} from "../../checker/mod.ts";
import type { AnomalySummary } from "../check/anomalies.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { shortInput, shortOutput } from "./format_call.ts";
import { type Content, markup, raw } from "./html.ts";

/** Maps the colours of the checker's page to those of the report. */
const STYLE = `${CYCLE_STYLE}
#cycle { padding: 16px 16px 0; --stripe: var(--track); --mark: var(--accent); --bad: var(--violation);
  --done: var(--ok); --open: var(--info); }
#transactions td:has(pre) { width: 58%; }
#transactions pre { margin: 0; white-space: pre-wrap; overflow-wrap: anywhere; font-size: 12.5px; }`;

const OUTCOMES = { ok: "committed", fail: "reported as failed", info: "outcome unknown" };

/** Returns the cycle of an anomaly. The two transactions of a lost update form one. */
function findCycle(anomaly: Anomaly): Parameters<typeof drawCycle>[0] | undefined {
  const { type, cycle, transactions, key } = anomaly;
  if (cycle !== undefined) return { ...anomaly, cycle };
  if (type !== "lost-update") return undefined;
  const edges = transactions.map(({ id }, i): Dependency => ({
    type: "rw",
    from: id,
    to: transactions[1 - i]!.id,
    text: `T${i + 1} read ${key} without the write of T${2 - i}`,
  }));
  return { ...anomaly, cycle: edges };
}

/** Returns the section, or "" if the headline cites no transaction. */
export function renderTransactions(
  anomalies: AnomalySummary | undefined,
  calls: readonly RecordedCall[],
): Content {
  const { calls: places = [], evidence } = anomalies ?? {};
  const cited = places.flatMap((place) => calls.find(({ call }) => call === place) ?? []);
  const hasStatements = cited.some(({ statements }) => statements !== undefined);
  if (cited.length === 0 || (evidence === undefined && !hasStatements)) return "";
  const rows = cited.map((call, i) => {
    const { node, atMs, doneMs, outcome, statements = [] } = call;
    const steps = evidence === undefined
      ? `${shortInput(call.input)} → ${shortOutput(call)}`
      : describeSteps(evidence.transactions[i]!);
    const times = [atMs, doneMs].map((ms) => ms === undefined ? "…" : (ms / 1000).toFixed(3));
    return markup`<tr><td><b>T${i + 1}</b></td><td>${node}</td><td class="num">${
      times.join("–")
    } s</td>
<td>${OUTCOMES[outcome?.type ?? "info"]}</td><td>${steps}</td>
${hasStatements && markup`<td><pre>${statements.join("\n")}</pre></td>`}</tr>`;
  });
  const cycle = evidence && findCycle(evidence);
  const lead = cycle &&
    "Each arrow says which transaction must come first, and the arrows form a cycle.";
  return markup`<style>${raw(STYLE)}</style><h2>The transactions of the anomaly</h2>
<p class="lead">${lead}</p>
<div class="card scroll">${cycle && markup`<div id="cycle">${raw(drawCycle(cycle))}</div>`}
<table id="transactions"><thead><tr><th></th><th>Node</th><th class="num">Time</th><th>Outcome</th>
<th>Steps</th>${
  hasStatements && markup`<th>Statements</th>`
}</tr></thead><tbody>${rows}</tbody></table></div>`;
}
