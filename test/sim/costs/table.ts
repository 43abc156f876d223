// The text form of the table of costs, and the comparison of two tables.

export const TABLE_FILE: URL = new URL("table.txt", import.meta.url);

const FIGURES = ["ms", "messages", "kB", "entries", "syncs"] as const;
const PLACES = ["at the leader", "at a follower", "without a replica"];

export const AFTERMATH = "Ten idle seconds after each of those sections";
export const CONCURRENT =
  "Three nodes and eight partitions: mean latency, and the cost of 100 calls";
export const CATCH_UP = "A follower that restarts after missing writes";
export const LATE_CATCH_UP = "The same beyond the log cache, beside 6 MiB of data";
export const STEADY = "One second of three nodes and a read replica, whose syncs take 20 ms";
export const OVERWRITES =
  "100 overwrites on one node, whose syncs take 20 ms. The bytes are those written to disk";
/** The columns of the sections that do not have `PLACES`. */
const COLUMNS: Readonly<Record<string, readonly string[]>> = {
  [AFTERMATH]: ["seven nodes"],
  [CONCURRENT]: ["3 clients", "12 clients", "48 clients"],
  [CATCH_UP]: ["300 of 100 bytes", "50 of 16 KiB", "60 of 64 KiB"],
  [LATE_CATCH_UP]: ["0.5 MiB", "15 MiB", "15 MiB, and a restart"],
  [STEADY]: ["all running", "read replica stopped", "a voter stopped too"],
  [OVERWRITES]: ["8 keys", "64 keys", "256 keys"],
};

/** Cost of one call: its latency, and what all nodes together send, commit and sync for it. */
export type Cost = Readonly<Record<typeof FIGURES[number], number>>;

export interface Row {
  readonly section: string;
  readonly name: string;
  /** One cost for each column. */
  readonly costs: readonly Cost[];
}

/** Share by which a figure may differ from the recorded one. */
const TOLERANCE = 0.2;
/** Difference that never counts, because the recorded figures are rounded. */
const ROUNDING: Cost = { ms: 0.5, messages: 0.5, kB: 0.1, entries: 0.5, syncs: 0.5 };
/**
 * The same for the sections whose batches depend on the timing. They differ by up to
 * half between seeds, so only a larger difference, such as that of lost batching, counts.
 */
const NOISY_TOLERANCE: Cost = { ms: 0.6, messages: 0.6, kB: 0.4, entries: 0.6, syncs: 0.6 };
const NOISE: Cost = { ms: 1, messages: 25, kB: 1, entries: 20, syncs: 20 };

function hasMoved(figure: keyof Cost, old: number, now: number, section?: string): boolean {
  const allowed = section !== undefined && section !== STEADY
    ? NOISY_TOLERANCE[figure] * Math.min(old, now) + NOISE[figure]
    : Math.max(TOLERANCE * old, (section === STEADY ? NOISE : ROUNDING)[figure]);
  return Math.abs(now - old) > allowed;
}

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

function formatColumns(names: readonly string[]): string {
  return formatLine("", names.map((name) => [`    ${name}`]));
}

function formatLine(name: string, groups: readonly (readonly string[])[]): string {
  const cells = groups.map((group) => group.map((text) => text.padStart(6)).join("").padEnd(30));
  return [name.padEnd(30), ...cells].join(" |").trimEnd();
}

export function formatTable(rows: readonly Row[]): string {
  const lines = [HEADER, formatColumns(PLACES)];
  lines.push(formatLine("", PLACES.map(() => ["ms", "msgs", "kB", "log", "syncs"])));
  for (const [section, members] of Map.groupBy(rows, ({ section }) => section)) {
    lines.push("", `# ${section}`);
    if (section in COLUMNS) lines.push(formatColumns(COLUMNS[section]));
    for (const { name, costs } of members) {
      const format = (cost: Cost) =>
        FIGURES.map((figure) => cost[figure].toFixed(figure === "kB" && cost.kB < 100 ? 1 : 0));
      lines.push(formatLine(name, costs.map(format)));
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
        const [ms, messages, kB, entries, syncs] = group.split(/ +/).map(Number);
        return { ms, messages, kB, entries, syncs };
      });
      return { section, name, costs };
    });
  });
}

/** Describes each row that only one table has, and each figure that has moved too far. */
export function listChanges(recorded: readonly Row[], measured: readonly Row[]): string[] {
  const index = (rows: readonly Row[]) =>
    new Map(rows.map(({ section, name, costs }) => [`${section}: ${name}`, costs]));
  const [before, after] = [index(recorded), index(measured)];
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((name) => {
    const [old, now] = [before.get(name), after.get(name)];
    if (old === undefined || now === undefined) return [`${name}: ${old ? "removed" : "added"}`];
    const section = Object.keys(COLUMNS).find((one) => name.startsWith(one));
    return (section ? COLUMNS[section] : PLACES).flatMap((place, i) =>
      FIGURES.filter((figure) => hasMoved(figure, old[i][figure], now[i][figure], section)).map((
        figure,
      ) => `${name}, ${place}: ${figure} from ${old[i][figure]} to ${+now[i][figure].toFixed(1)}`)
    );
  });
}
