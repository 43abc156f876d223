// Renders the README's sentences on performance from the tables of `benchmarks.md`.

const BENCHMARKS = new URL("../../docs/reference/benchmarks.md", import.meta.url);

/** Returns the cells of the first table under a heading. An empty first cell repeats the last. */
function readTable(page: string, heading: string): string[][] {
  const text = page.split(`## ${heading}\n`)[1]?.match(/(^\|.*\n)+/m)?.[0];
  if (text === undefined) throw new Error(`Cannot find a table under "${heading}"`);
  const rows = text.trim().split("\n")
    .map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()));
  rows.forEach((cells, i) => cells[0] ||= rows[i - 1][0]);
  return rows;
}

/** Returns the figures in `columns` of the rows whose first cell matches `label`. */
function findFigures(
  [header, _rule, ...rows]: string[][],
  label: RegExp,
  columns: string[],
): number[] {
  const figures = rows.filter(([first]) => label.test(first)).flatMap((cells) =>
    columns.map((column) => parseFloat(cells[header.indexOf(column)]?.replaceAll(",", "")))
  );
  if (figures.length > 0 && figures.every(Number.isFinite)) return figures;
  throw new Error(`Cannot find ${label} under "${columns.join('", "')}"`);
}

/** Formats the lowest and the highest figure, to two significant digits. */
function formatRange(figures: number[]): string {
  const ends = [Math.min(...figures), Math.max(...figures)];
  return [...new Set(ends.map((figure) => Number(figure.toPrecision(2))))].join(" to ");
}

export function renderHeadlineFigures(): string {
  const page = Deno.readTextFileSync(BENCHMARKS);
  const [etcd, redis, jobs, failover] = [
    "Throughput against etcd",
    "Throughput against Redis",
    "Job queues",
    "Failover",
  ].map((heading) => readTable(page, heading));
  const overEtcd = (label: RegExp) => formatRange(findFigures(etcd, label, ["Plain HTTP", "SDK"]));
  const underRedis = (table: string[][], label: RegExp, column: string) =>
    formatRange(findFigures(table, label, [column]).map((ratio) => 1 / ratio));
  const resumesMs = (label: RegExp) => formatRange(findFigures(failover, label, ["Median ms"]));
  return [
    `- Depending on client and concurrency, Pontoon serves ${overEtcd(/^Get$/)} times as many ` +
    `gets as etcd, ${overEtcd(/^Put$/)} times as many puts, and ${overEtcd(/^Transaction$/)} ` +
    "times as many transactions.",
    `- One Redis server that syncs is much faster: ${underRedis(redis, /^`GET`$/, "Leader")} ` +
    `times for \`GET\`, ${underRedis(redis, /^`SET`$/, "Leader")} for \`SET\`, and ` +
    `${underRedis(jobs, /./, "÷ Redis")} for job queues.`,
    `- Writes resume about ${resumesMs(/^Killed$/)} ms after a leader is killed, and ` +
    `${resumesMs(/^Hung$/)} ms after it hangs.`,
  ].join("\n");
}
