// Reads and rewrites `test/durations.tsv`, the recorded cost of each test file.

import type { FileResult } from "./run_file.ts";
import type { TestFile } from "./suites.ts";

export const DURATIONS_PATH = "test/durations.tsv";
const HEADER = "file\tCPU seconds\telapsed seconds, if the file starts processes";

/** The recorded times, by the path of the file. */
export type Durations = ReadonlyMap<string, { cpuSeconds: number; elapsedSeconds: number }>;

/** Assumed costs of a file that is not recorded. The table omits fast files that cost no more. */
const DEFAULT_SECONDS = { fast: 0.1, slow: 5 };

export function parseDurations(text: string): Durations {
  const rows = text.trim().split("\n").slice(1).map((line) => line.split("\t"));
  return new Map(rows.map(([path, cpu, elapsed = cpu]) => [
    path,
    { cpuSeconds: Number(cpu), elapsedSeconds: Number(elapsed) },
  ]));
}

const isFast = ({ suite }: TestFile): boolean => !suite.isLong && !suite.startsProcesses;

/** Returns the seconds for which a file occupies its lane. A file that runs alone mostly waits. */
export function estimateCost(durations: Durations, file: TestFile): number {
  const recorded = durations.get(file.path)?.[file.suite.alone ? "elapsedSeconds" : "cpuSeconds"];
  return recorded ?? DEFAULT_SECONDS[isFast(file) ? "fast" : "slow"];
}

/** Formats the table for `files`. A file keeps its row unless it has run and passed whole. */
export function formatDurations(
  files: readonly TestFile[],
  recorded: Durations,
  results: readonly FileResult[],
): string {
  const durations = new Map(recorded);
  for (const { path, failed, needs, cpuMs, durationMs } of results) {
    if (failed > 0 || needs.length > 0 || cpuMs === undefined) continue;
    durations.set(path, { cpuSeconds: cpuMs / 1000, elapsedSeconds: durationMs / 1000 });
  }
  const rows = files.flatMap((file) => {
    const times = durations.get(file.path);
    if (times === undefined || isFast(file) && times.cpuSeconds <= DEFAULT_SECONDS.fast) return [];
    const elapsed = file.suite.startsProcesses ? [Math.ceil(times.elapsedSeconds)] : [];
    return [file.path, times.cpuSeconds.toFixed(1), ...elapsed].join("\t");
  });
  return `${[HEADER, ...rows].join("\n")}\n`;
}
