/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Cluster-wide throughput and latency charts. Each operation type has a row with two charts on a
// shared time axis, next to the current values. Failed requests have a separate row.

import { useEffect, useRef, useState } from "hono/jsx/dom";
import uPlot from "uplot";
import { clockTime, latency, short } from "../format.ts";
import type { Live } from "./live.ts";
import { orDash } from "./node_table.tsx";
import { colour, onColours, Section } from "./ui.tsx";
import type { Sample, Series } from "./metrics_history.ts";

const ROWS: readonly { readonly line: Series; readonly name: string; readonly unit: string }[] = [
  { line: "put", name: "Puts", unit: "request to response" },
  { line: "get", name: "Gets", unit: "request to response" },
  { line: "scan", name: "Scans", unit: "request to response" },
  { line: "other", name: "Transactions, batches, deletes", unit: "request to response" },
  { line: "sync", name: "Disk syncs", unit: "writing a batch to disk" },
  { line: "apply", name: "Applies", unit: "applying committed entries" },
];
const FAILURES = [
  { field: "rejectedPerSecond", name: "503, not applied" },
  { field: "unknownPerSecond", name: "504, unknown" },
] as const;
const HEIGHT = 72;
const FONT = "10.5px ui-sans-serif, system-ui, sans-serif";
const MINUTES = [2, 10] as const;
/** Minimum time span of a chart, so that the first few samples are not stretched across it. */
const SPAN_MIN_SECONDS = 30;
const SYNC_KEY = "pontoon";

/** The contents of one chart. */
interface Plot {
  /** Name that identifies the chart, and describes it to a screen reader. */
  readonly label: string;
  readonly kind: "rate" | "failures" | "latency";
  /** One function per curve. */
  readonly curves: readonly ((sample: Sample) => number | undefined)[];
}

function seriesOf(samples: readonly Sample[], { curves }: Plot): uPlot.AlignedData {
  const at = samples.map(({ atMs }) => atMs / 1000);
  return [at, ...curves.map((read) => samples.map((sample) => read(sample) ?? null))];
}

function optionsOf(
  kind: Plot["kind"],
  width: number,
  range: () => [number, number],
  onPoint: (index: number | null) => void,
): uPlot.Options {
  const text = kind === "latency" ? latency : short;
  const line = (stroke: string, fill?: string): uPlot.Series => ({
    stroke: colour(stroke),
    width: 1.5,
    points: { show: false },
    ...(fill === undefined ? {} : { fill: colour(fill) }),
  });
  return {
    width,
    height: HEIGHT,
    padding: [6, 24, 0, 0],
    legend: { show: false },
    cursor: { sync: { key: SYNC_KEY }, drag: { x: false, y: false }, points: { size: 5 } },
    scales: {
      x: { range },
      y: { range: (_, __, high) => [0, Math.max(high ?? 0, kind === "latency" ? 0.4 : 4) * 1.15] },
    },
    axes: [
      {
        size: 20,
        gap: 2,
        space: 76,
        stroke: colour("dim"),
        font: FONT,
        ticks: { size: 3, width: 1, stroke: colour("faint") },
        grid: { show: false },
        values: (_, values) => values.map((seconds) => clockTime(1000 * seconds)),
      },
      {
        size: 50,
        gap: 3,
        stroke: colour("dim"),
        font: FONT,
        ticks: { show: false },
        grid: { stroke: colour("line"), width: 1 },
        splits: (_u, _axis, _low, high) => [0, niceBelow(high / 1.15)],
        values: (_, values) => values.map((value) => value === 0 ? "0" : text(value)),
      },
    ],
    series: kind === "rate"
      ? [{}, line("accent", "accent-soft")]
      : kind === "failures"
      ? [{}, line("bad", "broken-soft")]
      : [{}, line("accent"), line("warm")],
    hooks: { setCursor: [(plot) => onPoint(plot.cursor.idx ?? null)] },
  };
}

/** Rounds down to 1, 2 or 5 times a power of ten. */
function niceBelow(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  const step = [5, 2, 1].find((factor) => factor * power <= value) ?? 1;
  return step * power;
}

interface ChartProps extends Plot {
  readonly live: Live;
  readonly minutes: number;
  readonly onPoint: (index: number | null) => void;
}

function Chart(props: ChartProps) {
  const { live, kind, minutes, label, onPoint } = props;
  const ref = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const holder = ref.current;
    // An effect can run after the user has left the page.
    if (holder === null) return;
    const range = (): [number, number] => {
      const { samples } = live.history;
      const last = samples.at(-1)?.atMs ?? Date.now();
      const known = Math.max(SPAN_MIN_SECONDS, (last - (samples[0]?.atMs ?? last)) / 1000);
      return [last / 1000 - Math.min(60 * minutes, known), last / 1000];
    };
    let plot: uPlot | undefined;
    const data = () => seriesOf(live.history.samples, props);
    const build = () => {
      plot?.destroy();
      plot = new uPlot(optionsOf(kind, holder.clientWidth, range, onPoint), data(), holder);
    };
    build();
    const observer = new ResizeObserver(() =>
      plot?.setSize({ width: holder.clientWidth, height: HEIGHT })
    );
    observer.observe(holder);
    const stopColours = onColours(build);
    let drawn: Sample | undefined;
    const stopLive = live.subscribe(() => {
      const last = live.history.samples.at(-1);
      if (last === drawn) return;
      drawn = last;
      plot?.setData(data());
    });
    return () => {
      stopLive();
      stopColours();
      observer.disconnect();
      plot?.destroy();
    };
  }, [label, minutes]);
  return <div ref={ref} class="chart" role="img" aria-label={label} />;
}

export function Charts({ live }: { live: Live }) {
  const [minutes, setMinutes] = useState<number>(MINUTES[0]);
  const [point, setPoint] = useState<number | null>(null);
  const { samples } = live.history;
  const sample = point === null ? samples.at(-1) : samples[point] ?? samples.at(-1);
  const busy = (line: Series) => samples.some(({ lines }) => lines[line].perSecond > 0);
  const rows = ROWS.filter(({ line }) => line !== "other" || busy(line));
  return (
    <Section
      id="work"
      title="Throughput and latency"
      note="All reachable nodes, since this page was opened"
      side={
        <span class="legend">
          <span>
            <i class="line accent" />p50
          </span>
          <span>
            <i class="line warm" />p99
          </span>
          <span class="segments" role="group" aria-label="Time range">
            {MINUTES.map((count) => (
              <button
                type="button"
                key={`min${count}`}
                aria-pressed={String(count === minutes)}
                onClick={() => setMinutes(count)}
              >
                {count} min
              </button>
            ))}
          </span>
        </span>
      }
    >
      <div class="card work">
        <div class="work-row failures">
          <div class="what">
            <b>Failed requests</b>
            <small>per second</small>
          </div>
          {FAILURES.flatMap(({ field, name }) => [
            <div key={field} class="figure">
              <b class={sample?.[field] ? "bad" : ""}>{orDash(sample?.[field], short)}</b>
              <small>{name}</small>
            </div>,
            <Chart
              key={name}
              live={live}
              kind="failures"
              curves={[(one) => one[field]]}
              minutes={minutes}
              label={`Requests per second with ${name}`}
              onPoint={setPoint}
            />,
          ])}
        </div>
        {rows.map(({ line, name, unit }) => {
          const now = sample?.lines[line];
          return (
            <div key={line} class="work-row">
              <div class="what">
                <b>{name}</b>
                <small>{unit}</small>
              </div>
              <div class="figure">
                <b>{orDash(now?.perSecond, short)}</b>
                <small>per second</small>
              </div>
              <Chart
                live={live}
                kind="rate"
                curves={[({ lines }) => lines[line].perSecond]}
                minutes={minutes}
                label={`${name} per second`}
                onPoint={setPoint}
              />
              <div class="figure">
                <b>
                  {orDash(now?.p99Ms, latency)} <small>p99</small>
                </b>
                <small>{orDash(now?.p50Ms, latency)} p50</small>
              </div>
              <Chart
                live={live}
                kind="latency"
                curves={[({ lines }) => lines[line].p50Ms, ({ lines }) => lines[line].p99Ms]}
                minutes={minutes}
                label={`Latency of ${name}`}
                onPoint={setPoint}
              />
            </div>
          );
        })}
      </div>
    </Section>
  );
}
