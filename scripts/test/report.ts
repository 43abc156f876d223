// Formats test results: one line per file, the slowest folders and files, the skipped tests with
// their reasons, and the totals. The functions return lines and print nothing.

import type { FileResult } from "./run_file.ts";
import { SEED_VARIABLE } from "./seed.ts";

const SLOWEST_SHOWN = 10;
const FAILED_OUTPUT_LINES_MAX = 200;
const ERROR_LINES_MAX = 20;

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`.padStart(8);
}

/** Prefers CPU time, because the elapsed time mostly reflects the other lanes. */
function readCostMs({ cpuMs, durationMs }: FileResult): number {
  return cpuMs ?? durationMs;
}

function sumByFolder(results: readonly FileResult[]): [string, number, number][] {
  const folders = new Map<string, [string, number, number]>();
  for (const result of results) {
    const { path } = result;
    const folder = path.includes("/") ? path.slice(0, path.lastIndexOf("/")) : path;
    const [, totalMs, files] = folders.get(folder) ?? [folder, 0, 0];
    folders.set(folder, [folder, totalMs + readCostMs(result), files + 1]);
  }
  return [...folders.values()].sort((a, b) => b[1] - a[1]);
}

/** Returns the result line of a file, followed by its output if it failed. */
export function describeFile(result: FileResult): string[] {
  const parts = [`${result.passed} passed`];
  if (result.failed > 0) parts.push(`${result.failed} failed`);
  if (result.skipped > 0) parts.push(`${result.skipped} skipped`);
  const verdict = result.failed > 0 ? "FAILED" : "ok";
  const line = `${verdict.padEnd(6)} ${seconds(result.durationMs)}  ${result.path}  ${
    parts.join(", ")
  }`;
  if (result.failed === 0) return [line];
  const output = result.output.trimEnd().split("\n");
  const cut = Math.max(0, output.length - FAILED_OUTPUT_LINES_MAX);
  const shown = output.slice(cut).map((text) => `    ${text}`);
  return [line, ...(cut > 0 ? [`    … ${cut} earlier lines omitted`] : []), ...shown];
}

/** Returns the final summary. Its last line is `N passed, N failed, N skipped`. */
export function summarize(
  results: readonly FileResult[],
  { wallMs, processorMs, seed }: { wallMs: number; processorMs?: number; seed: number },
): string[] {
  const sum = (pick: (result: FileResult) => number) =>
    results.reduce((total, result) => total + pick(result), 0);
  const slowest = results.toSorted((a, b) => readCostMs(b) - readCostMs(a)).slice(0, SLOWEST_SHOWN);
  const wall = `${seconds(wallMs).trim()} wall-clock time`;
  const busy = processorMs === undefined ? "" : `, ${seconds(processorMs).trim()} CPU time`;
  const lines = ["", `Time by folder (${wall}${busy})`];
  for (const [folder, totalMs, files] of sumByFolder(results)) {
    lines.push(`  ${seconds(totalMs)}  ${folder}${files > 1 ? `  ${files} files` : ""}`);
  }
  lines.push("", "Slowest files, by CPU time");
  for (const result of slowest) lines.push(`  ${seconds(readCostMs(result))}  ${result.path}`);
  const failed = results.filter((result) => result.failed > 0);
  if (failed.length > 0) lines.push("", "Failed");
  for (const { path, failures, error = "" } of failed) {
    for (const name of failures) lines.push(`  ${path}: ${name}`);
    const errorLines = error.split("\n").filter((text) => text.trim() !== "");
    for (const text of errorLines.slice(0, ERROR_LINES_MAX)) lines.push(`    ${text}`);
  }
  if (results.some(({ firstRun }) => firstRun !== undefined)) lines.push("", "Retried");
  for (const { path, failed, log, firstRun } of results) {
    if (firstRun === undefined) continue;
    lines.push(`  ${path}: ${failed > 0 ? "failed twice" : "flaky, passed when run again"}`);
    for (const name of firstRun.failures) lines.push(`    first failure: ${name}`);
    lines.push(`    logs: ${firstRun.log} and ${log}`);
  }
  const needs = new Set(results.flatMap((result) => result.needs));
  if (needs.size > 0) lines.push("");
  for (const reason of [...needs].sort()) lines.push(`skipped: ${reason}`);
  const [passed, bad, skipped] = [
    sum((result) => result.passed),
    sum((result) => result.failed),
    sum((result) => result.skipped),
  ];
  const replay = `${SEED_VARIABLE}=${seed} repeats this run.`;
  return [...lines, "", replay, `${passed} passed, ${bad} failed, ${skipped} skipped`];
}
