// Static sections of a run's report: outcomes per node over time, counts per operation and error,
// and plots of clock offsets and bank totals. The charts are SVG and need no script.

import type { TxnOutput } from "../../checker/mod.ts";
import type { Period } from "../check/outages.ts";
import type { RunRecord } from "../check/run_record.ts";
import { BANK_TOTAL } from "../workloads/bank.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { formatDuration, number } from "../base/numbers.ts";
import { labelPauses } from "./figures.ts";
import { type Content, type Markup, markup } from "./html.ts";

const WIDTH = 1180;
/** Space for the labels on the left. */
const LEFT = 110;
const BUCKETS = 120;
const LANE_HEIGHT = 44;
const PLOT_HEIGHT = 130;
const AXIS_HEIGHT = 24;
const ERRORS_MAX = 40;
const POINTS_MAX = 4000;
const OUTCOMES = ["ok", "fail", "info"] as const;
const NODE_COLOURS = 7;

type Point = readonly [atMs: number, value: number];

function typeOf({ outcome }: RecordedCall): typeof OUTCOMES[number] {
  return outcome?.type ?? "info";
}

function label(x: number, y: number, text: string, anchor = "end"): Markup {
  return markup`<text x="${x}" y="${y}" text-anchor="${anchor}" font-size="12" fill="var(--dim)">${text}</text>`;
}

function xOf({ elapsedMs }: RunRecord, atMs: number): number {
  const share = Math.min(1, Math.max(0, atMs / Math.max(elapsedMs, 1)));
  return Math.round(10 * (LEFT + share * (WIDTH - LEFT - 20))) / 10;
}

/** Frames a chart with its heading, a time axis, the faults and the runner's pauses. */
function chart(
  record: RunRecord,
  id: string,
  title: string,
  lead: string,
  height: number,
  body: Content,
): Markup {
  const shade = ({ atMs, untilMs }: Period, colour: string, opacity: number, name?: string) => {
    const [left, right] = [xOf(record, atMs), xOf(record, untilMs)];
    return markup`<rect x="${left}" width="${
      right - left
    }" height="${height}" fill="var(--${colour})"
opacity="${opacity}">${name && markup`<title>${name}</title>`}</rect>`;
  };
  const shades = record.faults.map((fault) => shade(fault, "shade", 0.08));
  const pauses = labelPauses(record).map((pause) => shade(pause, "dim", 0.14, pause.label));
  const ticks = [0, 0.25, 0.5, 0.75, 1].map((share) => share * record.elapsedMs)
    .map((atMs) => label(xOf(record, atMs), height + 16, formatDuration(atMs), "middle"));
  return markup`<h2>${title}</h2>
<p class="lead">${lead}</p>
<div class="card"><svg id="${id}" role="img" aria-label="${title}"
viewBox="0 0 ${WIDTH} ${height + AXIS_HEIGHT}">${[shades, pauses, body, ticks]}</svg></div>`;
}

function nodeOutcomes(record: RunRecord): Markup {
  const bucketMs = Math.max(record.elapsedMs, 1) / BUCKETS;
  const lanes = [...Map.groupBy(record.calls, ({ node }) => node)]
    .sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }))
    .map(([node, calls]) => ({
      node,
      buckets: Map.groupBy(calls, ({ atMs }) => Math.min(BUCKETS - 1, Math.floor(atMs / bucketMs))),
    }));
  const most = Math.max(
    1,
    ...lanes.flatMap(({ buckets }) => [...buckets.values()].map((calls) => calls.length)),
  );
  const body = lanes.map(({ node, buckets }, lane) => {
    const bottom = (lane + 1) * LANE_HEIGHT;
    const bars = [...buckets].flatMap(([bucket, calls]) => {
      let top = bottom;
      return OUTCOMES.flatMap((type) => {
        const count = calls.filter((call) => typeOf(call) === type).length;
        if (count === 0) return [];
        const height = Math.max(2, Math.round((LANE_HEIGHT - 10) * count / most));
        return markup`<rect x="${xOf(record, bucket * bucketMs)}" y="${top -= height}" width="7"
height="${height}" fill="var(--${type})"><title>${count} ${type}</title></rect>`;
      });
    });
    return [label(LEFT - 12, bottom - 4, node), bars];
  });
  const lead = "Calls by the node that received them and by their start: green succeeded, grey " +
    "failed, and amber has an unknown outcome.";
  return chart(record, "nodes", "Outcomes per node", lead, lanes.length * LANE_HEIGHT, body);
}

function table(
  id: string,
  heads: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): Markup {
  const align = (column: number) => typeof rows[0]?.[column] === "number" && markup` class="num"`;
  const head = heads.map((name, i) => markup`<th${align(i)}>${name}</th>`);
  const body = rows.map((row) => {
    const cells = row.map((cell, i) =>
      markup`<td${align(i)}>${typeof cell === "number" ? number(cell) : cell}</td>`
    );
    return markup`<tr>${cells}</tr>`;
  });
  return markup`<div class="card scroll"><table id="${id}"><thead><tr>${head}</tr></thead><tbody>${body}</tbody></table></div>`;
}

function counts({ calls, waived = {} }: RunRecord): Content {
  const nameOf = ({ workload, kind }: RecordedCall) => workload ? `${workload}: ${kind}` : kind;
  const operations = [...Map.groupBy(calls, nameOf)].sort(([a], [b]) => a.localeCompare(b))
    .map(([name, own]) => [
      name,
      ...OUTCOMES.map((type) => own.filter((call) => typeOf(call) === type).length),
    ]);
  const errorOf = ({ outcome }: RecordedCall) =>
    outcome === undefined || outcome.type === "ok" ? "no response" : outcome.error;
  const errors = [...Map.groupBy(calls.filter((call) => typeOf(call) !== "ok"), errorOf)]
    .sort(([, a], [, b]) => b.length - a.length);
  const rows = errors.slice(0, ERRORS_MAX).map(([error, own]) => [
    error,
    [...new Set(own.map(({ node }) => node))].sort().join(", "),
    ...OUTCOMES.slice(1).map((type) => own.filter((call) => typeOf(call) === type).length),
  ]);
  const section = (title: string, lead: string, content: Markup) =>
    markup`<h2>${title}</h2>\n<p class="lead">${lead}</p>\n${content}\n`;
  const waivers = Object.entries(waived);
  return [
    section(
      "Operations",
      "A failed call had no effect. A call of unknown outcome may have had one.",
      table("operations", ["Operation", "Ok", "Failed", "Unknown"], operations),
    ),
    rows.length > 0 && section(
      "Errors",
      errors.length > ERRORS_MAX
        ? `The ${ERRORS_MAX} most frequent of ${errors.length}.`
        : "Most frequent first.",
      table("errors", ["Error", "Nodes", "Failed", "Unknown"], rows),
    ),
    waivers.length > 0 && section(
      "Waived checks",
      "The run says nothing about these cases.",
      table("waived", ["Check", "Count"], waivers),
    ),
  ];
}

/** Returns the vertical position of a value, and the labels of the axis. */
function scale(
  points: readonly Point[],
  format: (value: number) => string,
  transform: (value: number) => number = (value) => value,
): { readonly yOf: (value: number) => number; readonly labels: Content } {
  const values = points.map(([, value]) => value);
  const [low, high] = [Math.min(...values), Math.max(...values)];
  const span = transform(high) - transform(low);
  const yOf = (value: number) =>
    Math.round(
      15 + (PLOT_HEIGHT - 30) * (span === 0 ? 0.5 : (transform(high) - transform(value)) / span),
    );
  const labels = [...new Set([low, high])].map((value) =>
    label(LEFT - 12, yOf(value) + 4, format(value))
  );
  return { yOf, labels };
}

function clockOffsets(record: RunRecord): Content {
  const faults = record.faults.filter(({ clocks }) => clocks !== undefined);
  if (faults.length === 0) return "";
  const lines = record.nodes.map((node): Point[] => [
    [0, 0],
    ...faults.flatMap(({ clocks, atMs, untilMs }): Point[] => {
      const { wallOffsetMs = 0, clockRate = 1 } = clocks![node] ?? {};
      const endMs = wallOffsetMs + (clockRate - 1) * (untilMs - atMs);
      return [[atMs, 0], [atMs, wallOffsetMs], [untilMs, endMs], [untilMs, 0]];
    }),
    [record.elapsedMs, 0],
  ]);
  const { yOf, labels } = scale(
    lines.flat(),
    (ms) => `${number(ms)} ms`,
    (ms) => Math.asinh(ms / 100),
  );
  const body = lines.map((points, i) => {
    const colour = `var(--node${i % NODE_COLOURS})`;
    const path = points.map(([atMs, value]) => `${xOf(record, atMs)},${yOf(value)}`).join(" ");
    return markup`<polyline points="${path}" fill="none" stroke="${colour}" stroke-width="2"/>
<text x="${LEFT + 8 + 32 * i}" y="12" font-size="12" fill="${colour}">${record.nodes[i]}</text>`;
  });
  const lead = "The error that the faults gave each wall clock, on a logarithmic scale. A strobe " +
    "alternates between the error shown and none.";
  return chart(record, "clocks", "Clock offsets", lead, PLOT_HEIGHT, [labels, body]);
}

function bankTotals(record: RunRecord): Content {
  const all = record.calls.flatMap(({ kind, input, outcome, doneMs }): Point[] => {
    const { group } = input as { readonly group?: string };
    if (kind !== "read" || outcome?.type !== "ok" || !/^bank/.test(group ?? "")) return [];
    const { results } = Object(outcome.output) as TxnOutput;
    if (!Array.isArray(results)) return [];
    if (results.some(({ found, value }) => found === true && value === undefined)) return [];
    return [[doneMs!, results.reduce((sum, { value }) => sum + Number(value ?? 0), 0)]];
  });
  if (all.length === 0) return "";
  // Thin out the correct totals only.
  const step = Math.ceil(all.length / POINTS_MAX);
  const points = all.filter(([, total], i) => total !== BANK_TOTAL || i % step === 0).slice(
    0,
    2 * POINTS_MAX,
  );
  const { yOf, labels } = scale([[0, BANK_TOTAL], ...points], number);
  const dots = points.map(([atMs, total]) =>
    markup`<circle cx="${xOf(record, atMs)}" cy="${yOf(total)}" r="2.5" fill="var(--${
      total === BANK_TOTAL ? "ok" : "violation"
    })"/>`
  );
  const lead = `The sum of the balances in each read. It must be ${BANK_TOTAL}.`;
  return chart(record, "totals", "Bank totals", lead, PLOT_HEIGHT, [labels, dots]);
}

/** Renders the sections that apply to the run. */
export function renderBreakdown(record: RunRecord): Content {
  if (record.calls.length === 0) return "";
  return [nodeOutcomes, clockOffsets, bankTotals, counts].map((section) => section(record));
}
