// Pure functions that compute statistics from consecutive cluster samples and render `kv top`.

import { computeLoadRates, type LoadCounts, sumLoads } from "../base/views/load_view.ts";
import type { ClusterView } from "../client/mod.ts";
import { durationText, formatCount, sizeText, tableLines, truncate } from "./format.ts";
import { newestView, type NodeResponse } from "./endpoints.ts";
import { findLeaderView, findPartitionLag, type ShownLag } from "./lag.ts";
import { quantile } from "../base/quantile.ts";

/** One sample of all nodes. */
export interface Sample {
  readonly atMs: number;
  readonly nodes: readonly NodeResponse<ClusterView>[];
  /** Latency of a linearizable read, or undefined if it failed. */
  readonly readMs: number | undefined;
}

/** Statistics of one partition between two samples. */
interface PartitionStats {
  readonly partition: number;
  readonly leader: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly entriesPerSecond: number;
  /** Rates per second on all replicas. Undefined if no node has reported them. */
  readonly load: LoadCounts | undefined;
  /** Undefined if no leader has responded. */
  readonly lag: ShownLag | undefined;
  readonly health: string;
}

/** Statistics of one node between two samples. */
interface NodeStats {
  readonly name: string;
  readonly url: string;
  readonly up: boolean;
  readonly state: string;
  readonly leads: number;
  readonly holds: number;
  readonly entriesPerSecond: number;
  /** Rates per second. Undefined if the node is down or too old. */
  readonly load: LoadCounts | undefined;
  readonly answerMs: number;
}

export interface Stats {
  readonly epoch: number;
  readonly nodes: readonly NodeStats[];
  readonly partitions: readonly PartitionStats[];
  readonly entriesPerSecond: number;
  readonly load: LoadCounts | undefined;
  readonly readMs: number | undefined;
}

/** Maximum number of samples in a sparkline. */
export const HISTORY_MAX = 60;
const BARS = "▁▂▃▄▅▆▇█";

function collectViews(sample: Sample): ClusterView[] {
  return sample.nodes.flatMap(({ body }) => body ?? []);
}

/** Returns the highest commit index that any node reports for a partition. */
function highestCommitIndex(views: readonly ClusterView[], partition: number): number {
  const replicas = views.flatMap(({ partitions }) => partitions);
  return Math.max(
    0,
    ...replicas.flatMap((one) => one.partition === partition ? one.commitIndex : []),
  );
}

interface ReplicaRates {
  readonly nodeId: string;
  readonly partition: number;
  readonly rates: LoadCounts;
}

/** Returns the rates of the replicas that have reported their load in both samples. */
function listReplicaRates(before: Sample, now: Sample): ReplicaRates[] {
  const earlier = new Map(
    collectViews(before).flatMap(({ nodeId, partitions }) =>
      partitions.map(({ partition, load }) => [`${nodeId} ${partition}`, load] as const)
    ),
  );
  return collectViews(now).flatMap(({ nodeId, partitions }) =>
    partitions.flatMap(({ partition, load }) => {
      const start = earlier.get(`${nodeId} ${partition}`);
      if (start === undefined || load === undefined) return [];
      return [{ nodeId, partition, rates: computeLoadRates(start, load, now.atMs - before.atMs) }];
    })
  );
}

function sumRates(replicas: readonly ReplicaRates[]): LoadCounts | undefined {
  return replicas.length === 0 ? undefined : sumLoads(replicas.map(({ rates }) => rates));
}

/** Computes the statistics between two samples. `before` is undefined for the first sample. */
export function computeStats(before: Sample | undefined, now: Sample): Stats {
  const views = collectViews(now);
  const newest = newestView(now.nodes);
  const earlier = before === undefined ? [] : collectViews(before);
  const seconds = before === undefined ? 0 : (now.atMs - before.atMs) / 1000;
  const rates = before === undefined ? [] : listReplicaRates(before, now);
  const names = new Map((newest?.members ?? []).map(({ nodeId, name }) => [nodeId, name]));
  const partitions = (newest?.routing ?? []).map(({ partition }): PartitionStats => {
    // Among the replicas that know a leader, trust the one with the highest term.
    const seen = views.flatMap((view) =>
      view.partitions.filter((replica) => replica.partition === partition)
    )
      .toSorted((a, b) => b.term - a.term);
    const leaderId = seen.find(({ leaderNodeId }) => leaderNodeId !== undefined)?.leaderNodeId;
    const leading = findLeaderView(views, partition);
    const commitIndex = highestCommitIndex(views, partition);
    const commitBefore = highestCommitIndex(earlier, partition);
    const entries = seconds > 0 && commitBefore > 0 ? (commitIndex - commitBefore) / seconds : 0;
    return {
      partition,
      leader: leaderId === undefined ? "none" : names.get(leaderId) ?? leaderId,
      term: seen[0]?.term ?? 0,
      commitIndex,
      entriesPerSecond: Math.max(0, entries),
      load: sumRates(rates.filter((replica) => replica.partition === partition)),
      lag: findPartitionLag(leading),
      health: leading?.health ?? seen[0]?.health ?? "unknown",
    };
  });
  const nodes = now.nodes.map(({ endpoint, body, durationMs }): NodeStats => {
    const member = newest?.members.find(({ name }) => name === endpoint.name);
    const led = partitions.filter(({ leader }) => leader === endpoint.name);
    return {
      name: endpoint.name,
      url: endpoint.url,
      up: body !== undefined,
      state: member?.state ?? "-",
      leads: led.length,
      holds:
        (newest?.routing ?? []).filter(({ replicas, readers = [] }) =>
          member !== undefined && [...replicas, ...readers].includes(member.nodeId)
        ).length,
      entriesPerSecond: led.reduce((sum, row) => sum + row.entriesPerSecond, 0),
      load: sumRates(rates.filter(({ nodeId }) => nodeId === body?.nodeId)),
      answerMs: durationMs,
    };
  });
  return {
    epoch: newest?.epoch ?? 0,
    nodes,
    partitions,
    entriesPerSecond: partitions.reduce((sum, row) => sum + row.entriesPerSecond, 0),
    load: sumRates(rates),
    readMs: now.readMs,
  };
}

/** Renders a sparkline with one character per value, scaled to the maximum. */
function sparkline(values: readonly number[]): string {
  const highest = Math.max(...values, 0);
  return values.map((value) =>
    highest === 0
      ? BARS[0]
      : BARS[Math.min(BARS.length - 1, Math.floor(value / highest * BARS.length))]
  ).join("");
}

interface ScreenOptions {
  readonly columns: number;
  readonly rows: number;
  readonly colour: boolean;
  readonly clock: string;
}

const BOLD = "1";
const DIM = "2";
const RED = "31";
const GREEN = "32";
const YELLOW = "33";

/** Renders the lines that fit on the screen. `history` is ordered oldest first. */
export function screenLines(history: readonly Stats[], options: ScreenOptions): string[] {
  const { columns, rows, colour } = options;
  const paint = (code: string, text: string) => colour ? `\x1b[${code}m${text}\x1b[0m` : text;
  const now = history.at(-1)!;
  const down = now.nodes.filter(({ up }) => !up).length;
  const sick = now.partitions.filter(({ health }) => health !== "ok").length;
  const well = down === 0 && sick === 0;
  const state = well ? paint(GREEN, "● healthy") : paint(
    RED,
    `● ${down} of ${now.nodes.length} nodes unreachable, ${sick} partitions unhealthy`,
  );
  const title = `${paint(BOLD, "pontoon")}  epoch ${now.epoch}`;
  const lines = [`${title}  ${state}  ${paint(DIM, options.clock)}`, ""];
  const width = Math.min(HISTORY_MAX, Math.max(10, columns - 44));
  const recent = history.slice(-width);
  const rates = recent.map(({ entriesPerSecond }) => entriesPerSecond);
  const reads = recent.flatMap(({ readMs }) => readMs === undefined ? [] : [readMs]);
  const figure = (title: string, value: string, more: string, values: readonly number[]) =>
    truncate(`${title.padEnd(9)}${value.padStart(10)}  ${more.padEnd(20)}`, columns) +
    (columns > 56 ? ` ${sparkline(values)}` : "");
  const loadFigure = (count: "reads" | "writes", size: "readBytes" | "writtenBytes") =>
    figure(
      count,
      now.load === undefined ? "-" : `${formatCount(now.load[count])}/s`,
      now.load === undefined ? "" : `${sizeText(now.load[size])}/s`,
      recent.map(({ load }) => load?.[count] ?? 0),
    );
  lines.push(
    loadFigure("reads", "readBytes"),
    loadFigure("writes", "writtenBytes"),
    figure(
      "entries",
      `${formatCount(now.entriesPerSecond)}/s`,
      `peak ${formatCount(Math.max(...rates))}/s`,
      rates,
    ),
    figure(
      "latency",
      now.readMs === undefined ? "failed" : `${now.readMs.toFixed(1)} ms`,
      reads.length === 0
        ? ""
        : `p50 ${quantile(reads, 0.5).toFixed(1)} p99 ${quantile(reads, 0.99).toFixed(1)}`,
      reads,
    ),
    "",
  );
  lines.push(...nodeLines(now, columns, paint), "");
  const room = rows - lines.length - 1;
  const partitions = partitionLines(now, columns, paint);
  if (partitions.length <= room) lines.push(...partitions);
  else {
    const shown = partitions.slice(0, Math.max(1, room - 1));
    lines.push(...shown, paint(DIM, `… ${partitions.length - shown.length} more partitions`));
  }
  return lines.slice(0, Math.max(1, rows - 1));
}

type Paint = (code: string, text: string) => string;

function nodeLines(stats: Stats, columns: number, paint: Paint): string[] {
  const [title, ...rows] = tableLines(
    stats.nodes.map((node) => ({
      node: node.name,
      url: node.url,
      state: node.up ? node.state : "unreachable",
      leads: node.leads,
      holds: node.holds,
      "reads/s": node.load?.reads,
      "writes/s": node.load?.writes,
      "entries/s": node.entriesPerSecond,
      answersIn: node.up ? durationText(node.answerMs) : "-",
    })),
    formatCount,
    columns,
  );
  return [
    paint(DIM, title),
    ...rows.map((row, i) => stats.nodes[i].up ? row : paint(RED, row)),
  ];
}

/** Renders the partition table, sorted with unhealthy partitions first and then by throughput. */
function partitionLines(stats: Stats, columns: number, paint: Paint): string[] {
  const countRequests = ({ load }: PartitionStats) => load ? load.reads + load.writes : 0;
  const sorted = stats.partitions.toSorted((a, b) =>
    Number(a.health === "ok") - Number(b.health === "ok") || countRequests(b) - countRequests(a) ||
    b.entriesPerSecond - a.entriesPerSecond || a.partition - b.partition
  );
  const [title, ...rows] = tableLines(
    sorted.map(({ partition, leader, term, commitIndex, entriesPerSecond, load, lag, health }) => ({
      partition,
      leader,
      term,
      commit: commitIndex,
      "reads/s": load?.reads,
      "writes/s": load?.writes,
      "bytes/s": load && load.readBytes + load.writtenBytes,
      "entries/s": entriesPerSecond,
      lag: lag?.isLagMinimum ? `≥${formatCount(lag.lag)}` : lag?.lag,
      health,
    })),
    formatCount,
    columns,
  );
  return [
    paint(DIM, title),
    ...rows.map((row, i) =>
      sorted[i].health === "ok" ? row : paint(sorted[i].leader === "none" ? RED : YELLOW, row)
    ),
  ];
}

/** Formats a sample as one line, for output that is not a terminal. */
export function plainLine(stats: Stats): string {
  const down = stats.nodes.filter(({ up }) => !up).map(({ name }) => name);
  const leads = stats.nodes.map(({ name, leads }) => `${name}:${leads}`).join(" ");
  const lag = Math.max(0, ...stats.partitions.map(({ lag }) => lag?.lag ?? 0));
  const unknownCount = stats.partitions.filter(({ lag }) => lag?.isLagMinimum ?? true).length;
  const { load } = stats;
  const read = stats.readMs === undefined ? "failed" : `${stats.readMs.toFixed(1)} ms`;
  return `${
    formatCount(stats.entriesPerSecond)
  } entries/s  read ${read}  leads ${leads}  lag ${lag}` +
    (load ? `  ${formatCount(load.reads)} reads/s  ${formatCount(load.writes)} writes/s` : "") +
    (unknownCount === 0 ? "" : `  ${unknownCount} lags unknown`) +
    (down.length === 0 ? "" : `  down ${down.join(" ")}`);
}
