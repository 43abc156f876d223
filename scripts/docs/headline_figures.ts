// Renders the README's table of figures, as the ranges of columns in `benchmarks.md`.

import { table } from "./markdown.ts";

const BENCHMARKS = new URL("../../docs/reference/benchmarks.md", import.meta.url);

/** A table of `benchmarks.md`, and the rows of the README that summarize it. */
interface Comparison {
  readonly heading: string;
  readonly rival: string;
  /** Headers of the columns for the default and for one partition. */
  readonly columns: readonly string[];
  /** The README's label for each workload of the table's first column. */
  readonly labels: Readonly<Record<string, string>>;
}

const COMPARISONS: readonly Comparison[] = [{
  heading: "Throughput against etcd",
  rival: "Three etcd nodes",
  columns: ["Plain HTTP", "Plain HTTP, one partition"],
  labels: { Get: "Plain HTTP gets", Put: "Plain HTTP puts" },
}, {
  heading: "Throughput against etcd",
  rival: "Three etcd nodes",
  columns: ["SDK", "SDK, one partition"],
  labels: { Get: "SDK gets", Put: "SDK puts", Transaction: "SDK transactions of three keys" },
}, {
  heading: "Throughput against Redis",
  rival: "One Redis that syncs",
  columns: ["Leader", "One partition"],
  labels: { "`GET`": "Redis `GET`", "`SET`": "Redis `SET`" },
}];

/** Returns the cells of the first table under a heading. An empty first cell repeats the last. */
function readTable(page: string, heading: string): string[][] {
  const text = page.split(`## ${heading}\n`)[1]?.match(/(^\|.*\n)+/m)?.[0];
  if (text === undefined) throw new Error(`Cannot find a table under "${heading}"`);
  const rows = text.trim().split("\n")
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
  rows.forEach((cells, i) => cells[0] ||= rows[i - 1][0]);
  return rows;
}

function formatRange([header, ...rows]: string[][], workload: string, column: string): string {
  const ratios = rows.filter(([first]) => first === workload)
    .map((cells) => parseFloat(cells[header.indexOf(column)]));
  const ends = [Math.min(...ratios), Math.max(...ratios)];
  if (!ends.every(Number.isFinite)) throw new Error(`Cannot find ${workload} under "${column}"`);
  return [...new Set(ends)].map((ratio) => ratio.toFixed(2)).join(" to ");
}

export function renderHeadlineFigures(): string {
  const page = Deno.readTextFileSync(BENCHMARKS);
  const rows = COMPARISONS.flatMap(({ heading, rival, columns, labels }) => {
    const cells = readTable(page, heading);
    return Object.entries(labels).map(([workload, label]) => {
      return [label, rival, ...columns.map((column) => formatRange(cells, workload, column))];
    });
  });
  return table(["Workload", "Compared with", "Eight partitions (default)", "One partition"], rows);
}
