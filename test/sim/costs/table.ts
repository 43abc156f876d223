// The text form of the table of costs, and the comparison of two tables.

export const TABLE_FILE: URL = new URL("table.txt", import.meta.url);

const FIGURES = ["ms", "messages", "kB", "entries", "syncs"] as const;
const CELL_WIDTH = 30;
const PLACES = ["at the leader", "at a follower", "without a replica"];

export const AFTERMATH = "Ten idle seconds after each of those sections";
export const CONCURRENT =
  "Three nodes and eight partitions: mean latency, and the cost of 100 calls";
export const CATCH_UP = "A follower that restarts after missing writes";
export const LATE_CATCH_UP = "The same beyond the log cache, beside 6 MiB of data";
export const STEADY = "One second of three nodes and a read replica, whose syncs take 20 ms";
export const OVERWRITES =
  "100 overwrites on one node, whose syncs take 20 ms. The bytes are those written to disk";
export const TRAFFIC =
  "Ordinary traffic of six servers, on a schedule: latency in ms, with syncs of 3 ms";
export const ROUND_TRIPS =
  "Distant round trips of a lone call: at a read replica, and with voters in three regions";

/** Cost of one call: its latency, and the messages, bytes, entries and syncs of all nodes. */
export type Cost = Readonly<Record<typeof FIGURES[number], number>>;
/** The measurements of one cell, by name. */
export type Figures = Readonly<Record<string, number>>;

export interface Row {
  readonly section: string;
  readonly name: string;
  /** One cell for each column. */
  readonly costs: readonly Figures[];
}

/** Returns the amount by which a figure may differ from the recorded one. */
type Tolerance = (figure: string, old: number, now: number) => number;

/** Differences that never count, because the recorded values are rounded. */
const ROUNDING: Figures = { ms: 0.5, messages: 0.5, kB: 0.1, entries: 0.5, syncs: 0.5 };
/** Differences that never count in a section whose batches depend on the timing. */
const NOISE: Figures = { ms: 1, messages: 25, kB: 1, entries: 20, syncs: 20 };

const allowFifth = (least: Figures): Tolerance => (figure, old) =>
  Math.max(0.2 * old, least[figure]);
/** Batches differ by up to half between seeds. Lost batching makes a larger difference. */
const allowTiming: Tolerance = (figure, old, now) =>
  (figure === "kB" ? 0.4 : 0.6) * Math.min(old, now) + NOISE[figure];
/** A few requests decide the p99, so it varies more than the median. Every error counts. */
const allowQueueing: Tolerance = (figure, old, now) =>
  figure === "errors" ? 0 : (figure === "p99" ? 1 : 0.4) * Math.min(old, now) + 2;

interface Layout {
  readonly columns: readonly string[];
  readonly figures: readonly string[];
  readonly tolerance: Tolerance;
}

const CALL_LAYOUT: Layout = { columns: PLACES, figures: FIGURES, tolerance: allowFifth(ROUNDING) };
/** The sections that do not have `CALL_LAYOUT`. */
const LAYOUTS: Readonly<Record<string, Partial<Layout>>> = {
  [AFTERMATH]: { columns: ["seven nodes"], tolerance: allowTiming },
  [CONCURRENT]: { columns: ["3 clients", "12 clients", "48 clients"], tolerance: allowTiming },
  [CATCH_UP]: {
    columns: ["300 of 100 bytes", "50 of 16 KiB", "60 of 64 KiB"],
    tolerance: allowTiming,
  },
  [LATE_CATCH_UP]: {
    columns: ["0.5 MiB", "15 MiB", "15 MiB, and a restart"],
    tolerance: allowTiming,
  },
  [STEADY]: {
    columns: ["all running", "read replica stopped", "a voter stopped too"],
    tolerance: allowFifth(NOISE),
  },
  [OVERWRITES]: { columns: ["8 keys", "64 keys", "256 keys"], tolerance: allowTiming },
  [TRAFFIC]: {
    columns: ["three nodes", "five nodes"],
    figures: ["median", "p99", "errors"],
    tolerance: allowQueueing,
  },
  [ROUND_TRIPS]: {
    columns: ["at a read replica", "in the leader's region", "in another region"],
    figures: ["trips"],
    tolerance: () => 0.4,
  },
};

const findLayout = (section: string): Layout => ({ ...CALL_LAYOUT, ...LAYOUTS[section] });

const HEADER = `\
What one call costs in the simulator, where each message and each sync takes 1 ms. The latency is
the client's. Messages and bytes are those between nodes, and "log" counts entries.
\`deno task build:costs\` rewrites this file.
`;

/** Returns what was used between two readings of the totals, multiplied by `scale`. */
export function scaleDifference(before: Cost, after: Cost, scale: number): Cost {
  const figures = FIGURES.map((figure) => [figure, scale * (after[figure] - before[figure])]);
  return Object.fromEntries(figures);
}

function formatColumns(names: readonly string[], nameWidth: number): string {
  return formatLine("".padEnd(nameWidth), names.map((name) => [`    ${name}`.padEnd(CELL_WIDTH)]));
}

function formatLine(name: string, groups: readonly (readonly string[])[]): string {
  const cells = groups.map((group) =>
    group.map((text) => text.padStart(CELL_WIDTH / group.length)).join("")
  );
  return [name.padEnd(CELL_WIDTH), ...cells].join(" |").trimEnd();
}

function countDecimals(figure: string, value: number): number {
  return Number(figure === "trips" || figure === "kB" && value < 100);
}

export function formatTable(rows: readonly Row[]): string {
  const lines = [HEADER, formatColumns(PLACES, CELL_WIDTH)];
  lines.push(formatLine("", PLACES.map(() => ["ms", "msgs", "kB", "log", "syncs"])));
  for (const [section, members] of Map.groupBy(rows, ({ section }) => section)) {
    lines.push("", `# ${section}`);
    const { columns, figures } = findLayout(section);
    const width = Math.max(...members.map(({ name }) => name.length));
    if (columns !== PLACES) lines.push(formatColumns(columns, width));
    if (figures !== FIGURES) lines.push(formatLine("".padEnd(width), columns.map(() => figures)));
    for (const { name, costs } of members) {
      const format = (cost: Figures) =>
        figures.map((figure) => cost[figure].toFixed(countDecimals(figure, cost[figure])));
      lines.push(formatLine(name.padEnd(width), costs.map(format)));
    }
  }
  return `${lines.join("\n")}\n`;
}

export function parseTable(text: string): Row[] {
  return text.split("\n# ").slice(1).flatMap((block) => {
    const [section, ...lines] = block.trim().split("\n");
    return lines.filter((line) => !line.startsWith(" ")).map((line) => {
      const [name, ...groups] = line.split("|").map((cell) => cell.trim());
      const costs = groups.map((group) => {
        const values = group.split(/ +/).map(Number);
        return Object.fromEntries(findLayout(section).figures.map((name, i) => [name, values[i]]));
      });
      return { section, name, costs };
    });
  });
}

/** Describes each row that only one table has, and each figure that has moved too far. */
export function listChanges(recorded: readonly Row[], measured: readonly Row[]): string[] {
  const index = (rows: readonly Row[]) =>
    new Map(rows.map((row) => [`${row.section}: ${row.name}`, row]));
  const [before, after] = [index(recorded), index(measured)];
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((name) => {
    const [old, now] = [before.get(name), after.get(name)];
    if (old === undefined || now === undefined) return [`${name}: ${old ? "removed" : "added"}`];
    const { columns, figures, tolerance } = findLayout(old.section);
    return columns.flatMap((column, i) =>
      figures.flatMap((figure) => {
        const [from, to] = [old.costs[i][figure], now.costs[i][figure]];
        if (Math.abs(to - from) <= tolerance(figure, from, to)) return [];
        return `${name}, ${column}: ${figure} from ${from} to ${+to.toFixed(1)}`;
      })
    );
  });
}
