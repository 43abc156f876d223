/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Heat map of the load, with one strip per node that shows the hash slots that it leads or serves.

import { useState } from "hono/jsx/dom";
import { type LoadCounts, sumLoads } from "../../base/views/load_view.ts";
import type { DashboardView, PartitionRow } from "../view.ts";
import { bytes, counted, number, short } from "../format.ts";
import type { Live } from "./live.ts";
import { dataPartitions, isUnreachable } from "../finding.ts";
import { colour, prepare, Section, useCanvas } from "./ui.tsx";

const SLOTS = 16384;
const ROWS_TALL_MAX = 12;
/** Number of colour steps above idle. */
const HEATS = 5;
/** Rate per second below which a partition is idle. */
const IDLE_BELOW = 0.5;
/** Lower bound of the scale's maximum per second, so that light load does not look hot. */
const SCALE_TOP_MIN = 100;

/**
 * Maps a load to 0 (idle) or 1 to `HEATS`. The square root keeps light load visible, and still
 * sets apart a partition that has twice the load of the others.
 */
function heatOf(load: number, hottest: number): number {
  if (load < IDLE_BELOW || hottest <= 0) return 0;
  return Math.max(1, Math.ceil(HEATS * Math.sqrt(load / hottest)));
}

interface StripProps {
  readonly served: readonly PartitionRow[];
  readonly loads: ReadonlyMap<number, number>;
  readonly hottest: number;
  /** Whether the strip is thin, and has the busiest partitions first instead of slot positions. */
  readonly packed: boolean;
  /** Number of slots that fills a packed strip. */
  readonly slotsMax: number;
  readonly label: string;
}

function Strip({ served, loads, hottest, label, packed, slotsMax }: StripProps) {
  const height = packed ? 7 : 18;
  const ref = useCanvas((canvas, width) => {
    const context = prepare(canvas, width, height);
    context.fillStyle = colour("track");
    context.fillRect(0, 0, width, height);
    const heats = Array.from({ length: HEATS + 1 }, (_, i) => colour(`heat${i}`));
    const loadOf = ({ partition }: PartitionRow) => loads.get(partition) ?? 0;
    const whole = packed ? slotsMax : SLOTS;
    let filled = 0;
    for (const row of packed ? served.toSorted((a, b) => loadOf(b) - loadOf(a)) : served) {
      context.fillStyle = heats[heatOf(loadOf(row), hottest)];
      for (const [start, end] of row.slots) {
        const x = width * (packed ? filled : start) / whole;
        const wide = width * (end - start) / whole;
        context.fillRect(x, 0, Math.max(1, wide - (wide > 4 ? 1 : 0)), height);
        filled += end - start;
      }
    }
  });
  return (
    <div class="strip">
      <canvas ref={ref} role="img" aria-label={label} />
    </div>
  );
}

function slotCount(rows: readonly PartitionRow[]): number {
  return rows.flatMap(({ slots }) => slots).reduce((sum, [start, end]) => sum + end - start, 0);
}

/** The quantities that the heat map can show. */
const MEASURES = {
  requests: ({ reads, writes }: LoadCounts) => reads + writes,
  reads: ({ reads }: LoadCounts) => reads,
  writes: ({ writes }: LoadCounts) => writes,
  bytes: ({ readBytes, writtenBytes }: LoadCounts) => readBytes + writtenBytes,
} as const;
type Measure = keyof typeof MEASURES;

export function SlotStrips({ live, view }: { live: Live; view: DashboardView }) {
  const [measure, setMeasure] = useState<Measure>("requests");
  const { members } = view;
  const data = dataPartitions(view);
  const strips = members.map((member, index) => {
    const rates = data.flatMap(({ partition }) => {
      const found = live.loads.findReplica(partition, index);
      return found === undefined ? [] : [[partition, found] as const];
    });
    const loads = new Map(rates.map(([partition, found]) => [partition, MEASURES[measure](found)]));
    return {
      member,
      loads,
      total: rates.length === 0 ? undefined : sumLoads(rates.map(([, found]) => found)),
      led: data.filter(({ leader }) => leader === index),
      // A follower serves stale reads.
      served: data.filter(({ leader, partition }) =>
        leader === index || (loads.get(partition) ?? 0) >= IDLE_BELOW
      ),
    };
  });
  const hottest = Math.max(SCALE_TOP_MIN, ...strips.flatMap(({ loads }) => [...loads.values()]));
  const tall = members.length <= ROWS_TALL_MAX;
  const slotsMax = Math.max(1, ...strips.map(({ served }) => slotCount(served)));
  const orphans = data.filter(({ leader }) => leader === undefined);
  return (
    <Section
      id="load"
      title="Leaders and load"
      note={tall
        ? "The 16,384 hash slots from left to right, on the nodes that lead or serve them"
        : "The hash slots that each node leads or serves, one segment per partition"}
      side={
        <span class="legend">
          <span class="segments">
            {(Object.keys(MEASURES) as Measure[]).map((name) => (
              <button
                type="button"
                key={name}
                aria-pressed={String(name === measure)}
                onClick={() => setMeasure(name)}
              >
                {name}
              </button>
            ))}
          </span>
          <span>idle</span>
          <span class="scale">
            {Array.from({ length: HEATS + 1 }, (_, i) => <i key={`h${i}`} class={`heat${i}`} />)}
          </span>
          <span>{measure === "bytes" ? bytes(hottest) : short(hottest)}/s</span>
        </span>
      }
    >
      <div class={`card strips${tall ? "" : " dense"}`}>
        {strips.map(({ member, loads, total, led, served }) => {
          const [reads, writes] = total ? [short(total.reads), short(total.writes)] : ["–", "–"];
          const words = `${counted(led.length, "leader")}, ${number(slotCount(led))} slots, ${
            total ? `${reads} reads and ${writes} writes per second` : "unknown load"
          }`;
          return (
            <div key={member.nodeId} class={`strip-row${isUnreachable(member) ? " silent" : ""}`}>
              <span class="name">{member.name}</span>
              <Strip
                served={served}
                loads={loads}
                hottest={hottest}
                packed={!tall}
                slotsMax={slotsMax}
                label={`${member.name}: ${words}`}
              />
              <span class="figures">
                <span class="wide-only">
                  <b>{led.length}</b> {led.length === 1 ? "leader" : "leaders"}
                </span>
                <span>
                  <b>{reads}</b> reads/s
                </span>
                <span>
                  <b>{writes}</b> writes/s
                </span>
              </span>
            </div>
          );
        })}
        {view.soleLeader === undefined ? null : (
          <p class="under">
            {view.soleLeader} leads every partition, as intended: the leaders are gathered.
          </p>
        )}
        {orphans.length === 0 ? null : (
          <p class="under bad">
            {number(slotCount(orphans))} slots have no leader: requests for their keys fail.
          </p>
        )}
      </div>
    </Section>
  );
}
