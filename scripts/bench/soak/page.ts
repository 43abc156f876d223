// Renders a soak run as one self-contained page: the verdict, each part's rate, p99 and errors, and
// each node's CPU time, requests, memory, disk use and open files.

import { quantile } from "../support/measure.ts";
import { drawChart, escapeMarkup, type Series } from "../support/plot.ts";
import type { Arrival } from "./application.ts";
import type { NodeSample } from "./sampler.ts";
import type { SoakRecord } from "./verdict.ts";

const BUCKETS = 180;
const MiB = 1024 * 1024;

/** Returns a figure from a sample and an earlier one of the same node, or NaN. */
type NodeFigure = (sample: NodeSample, earlier: NodeSample) => number;

/** Number of samples over which a rate is averaged. */
const RATE_SAMPLES = 10;

const perSecond = (counter: "cpuMs" | "executed"): NodeFigure => (sample, earlier) =>
  sample.pid === earlier.pid
    ? 1000 * (sample[counter] - earlier[counter]) / (sample.atMs - earlier.atMs)
    : NaN;

const NODE_FIGURES: Readonly<Record<string, NodeFigure>> = {
  "CPU time, ms per second": perSecond("cpuMs"),
  "Requests executed per second": perSecond("executed"),
  "Memory, MiB": ({ residentBytes }) => residentBytes / MiB,
  "Disk use, MiB": ({ diskBytes }) => diskBytes / MiB,
  "Open files": ({ openFiles }) => openFiles,
};

/** Returns one part's series over time, by the time at which each arrival was due. */
function summarizePart(arrivals: readonly Arrival[], bucketMs: number): Series[] {
  const buckets = [...Map.groupBy(arrivals, ({ dueMs }) => Math.floor(dueMs / bucketMs))]
    .sort(([a], [b]) => a - b);
  const draw = (name: string, measure: (bucket: readonly Arrival[]) => number): Series => (
    { name, points: buckets.map(([n, bucket]) => [n * bucketMs / 60_000, measure(bucket)]) }
  );
  const countErrors = (bucket: readonly Arrival[]) => bucket.filter(({ error }) => error).length;
  return [
    draw(
      "successes per second",
      (bucket) => (bucket.length - countErrors(bucket)) * 1000 / bucketMs,
    ),
    draw("errors", countErrors),
    draw("p99, ms", (bucket) => quantile(bucket.map(({ latencyMs }) => latencyMs), 0.99)),
  ];
}

export function renderPage(
  { arrivals, samples, events }: SoakRecord,
  failures: readonly string[],
  remarks: readonly string[],
): string {
  const bands = events.map(({ name, from, to }) => ({
    name,
    from: from / 60_000,
    to: to / 60_000,
  }));
  const common = { xLabel: "minutes", bands };
  const bucketMs = Math.max(2000, (samples.at(-1)?.atMs ?? 0) / BUCKETS);
  const parts = [...Map.groupBy(arrivals, ({ part }) => part)].sort(([a], [b]) =>
    a.localeCompare(b)
  )
    .map(([title, own]) =>
      drawChart({ ...common, title, series: summarizePart(own, bucketMs), isLog: true })
    );
  const nodes = Object.entries(NODE_FIGURES).map(([title, measure]) => {
    const series = [...Map.groupBy(samples, ({ node }) => node)].map(([name, own]): Series => {
      const points = own.map((
        sample,
        i,
      ): [number, number] => [
        sample.atMs / 60_000,
        measure(sample, own[Math.max(0, i - RATE_SAMPLES)]),
      ]);
      return { name, points: points.filter(([, value]) => !Number.isNaN(value)) };
    });
    return drawChart({ ...common, title, series });
  });
  const list = (lines: readonly string[]) =>
    `<ul>${lines.map((line) => `<li>${escapeMarkup(line)}</li>`).join("")}</ul>`;
  const times = bands.map(({ name, from, to }) =>
    `${name}: ${from.toFixed(1)} to ${to.toFixed(1)} min`
  );
  return `<!doctype html>
<meta charset="utf-8">
<title>Pontoon soak run</title>
<body style="font-family: sans-serif; margin: 2em">
<h1>The soak run ${failures.length === 0 ? "passed" : "failed"}</h1>
${list([...failures, ...remarks])}
<h2>Events, shaded in the charts</h2>
${list(times)}
<h2>Nodes</h2>
${nodes.join("\n")}
<h2>Parts of the application</h2>
${parts.join("\n")}
`;
}
