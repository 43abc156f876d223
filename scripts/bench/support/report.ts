// Prints benchmark results as tables and saves them as JSON in `out/bench`.

import { fileURLToPath } from "node:url";

/** Prints the rows as an aligned table with one column per field. */
export function printTable(rows: readonly Record<string, unknown>[]): void {
  if (rows.length === 0) return;
  const names = [...new Set(rows.flatMap((row) => Object.keys(row)))];
  const cells = [names, ...rows.map((row) => names.map((name) => String(row[name] ?? "")))];
  const widths = names.map((_, i) => Math.max(...cells.map((line) => line[i].length)));
  for (const [i, line] of cells.entries()) {
    console.log(line.map((cell, column) => cell.padEnd(widths[column])).join("  ").trimEnd());
    if (i === 0) console.log(widths.map((width) => "-".repeat(width)).join("  "));
  }
}

/** Writes the rows to `out/bench/NAME.json`, with the time and a description of the machine. */
export function writeJson(name: string, rows: unknown): void {
  const dir = fileURLToPath(new URL("../../../out/bench", import.meta.url));
  Deno.mkdirSync(dir, { recursive: true });
  const machine = { cpus: navigator.hardwareConcurrency, deno: Deno.version.deno };
  const measuredAt = new Date().toISOString();
  Deno.writeTextFileSync(
    `${dir}/${name}.json`,
    `${JSON.stringify({ measuredAt, machine, rows }, null, 2)}\n`,
  );
}
