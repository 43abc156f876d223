// Runs test files in a child process and counts their results. A file that fails to load, times
// out, crashes or declares no test counts as failed, so that silence never looks like success.

import { existsSync } from "node:fs";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import CONFIG from "../../deno.json" with { type: "json" };
import { lockFlag } from "../support/lock_file.ts";
import { type ProcessResult, runBounded } from "./bounded_process.ts";
import { parseJunit, type TestCase } from "./junit.ts";

const SIMULATOR_FLAGS = CONFIG.tasks.sim.command.split(" ")
  .filter((word) => word.startsWith("--v8-flags="));

/** The result of one test file. */
export interface FileResult {
  readonly path: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly durationMs: number;
  /** CPU time, including that of child processes. It is absent after a crash. */
  readonly cpuMs?: number;
  /** Names of the failed tests. */
  readonly failures: readonly string[];
  /** The message of the first failed test. */
  readonly error?: string | undefined;
  /** The `needs …` reason of each skipped test that printed one. */
  readonly needs: readonly string[];
  readonly output: string;
  /** The path of the log, relative to the repository root. */
  readonly log?: string;
  /** The first, failed run of a file that was retried. */
  readonly firstRun?: FileResult;
}

function testsAreRequired(): boolean {
  return Deno.env.get("PONTOON_TEST_REQUIRE") === "1";
}

function parseNeeds(output: string): string[] {
  const lines = output.matchAll(/^\s*skipped: (needs .*\S)\s*$/gm);
  return [...lines].map(([, reason]) => reason);
}

function readReport(path: URL): TestCase[] {
  try {
    return parseJunit(Deno.readTextFileSync(path));
  } catch (cause) {
    if (cause instanceof Deno.errors.NotFound) return [];
    throw cause;
  }
}

/**
 * Counts a file's tests from its JUnit report, exit code and output.
 *
 * @param required whether a missing program is a failure rather than a skip
 */
export function countResults(
  path: string,
  cases: readonly TestCase[],
  ended: { code: number; timedOut: boolean; output: string; durationMs: number },
  required: boolean,
): FileResult {
  const count = (outcome: TestCase["outcome"]) =>
    cases.filter((test) => test.outcome === outcome).length;
  const failures = cases.filter((test) => test.outcome === "failed").map((test) => test.name);
  const needs = parseNeeds(ended.output);
  // A test can be marked as ignored, print what it lacks and return, or do both.
  const said = required ? 0 : Math.max(0, needs.length - count("skipped"));
  const skipped = count("skipped") + Math.min(said, count("passed"));
  if (ended.timedOut) {
    failures.push(`(killed after ${(ended.durationMs / 1000).toFixed(0)} s)`);
  } else if (ended.code !== 0 && failures.length === 0) {
    failures.push(`(exited with code ${ended.code})`);
  } else if (required && needs.length > 0 && failures.length === 0) {
    failures.push(...needs.map((reason) => `(${reason})`));
  } else if (cases.length === 0 && needs.length === 0 && failures.length === 0) {
    failures.push("(declares no test)");
  }
  return {
    path,
    passed: count("passed") + count("skipped") - skipped,
    failed: failures.length,
    skipped: cases.length === 0 && !required ? needs.length : skipped,
    durationMs: ended.durationMs,
    failures,
    error: cases.find((test) => test.outcome === "failed")?.error,
    needs: required ? [] : [...new Set(needs)],
    output: ended.output,
  };
}

export interface RunFileOptions {
  readonly root: URL;
  /** The folder for logs and reports. Its URL ends with a slash. */
  readonly outDir: URL;
  readonly timeoutMs: number;
  /** Whether the process runs at a low priority. */
  readonly yields?: boolean;
  /** Whether the process gets the simulator's V8 flags. */
  readonly simulates?: boolean;
  /** Whether the file has failed before in this run. A retry keeps the log of the first run. */
  readonly isRetry?: boolean;
}

/** Runs one module in a child process, and saves its log and JUnit report in `outDir` as `name`. */
async function runModule(
  module: string,
  name: string,
  options: RunFileOptions,
): Promise<{ ended: ProcessResult; cases: TestCase[]; log: string; cpuMarksMs: number[] }> {
  const junit = new URL(`${name}.xml`, options.outDir);
  const marks = new URL(`${name}.cpu`, options.outDir);
  for (const file of [junit, marks]) await Deno.remove(file).catch(() => {});
  const ended = await runBounded(Deno.execPath(), {
    // `--quiet` would hide what tests print, including their reasons for skipping.
    args: [
      "test",
      "--no-check",
      lockFlag("."),
      ...options.simulates ? SIMULATOR_FLAGS : [],
      // Tests start processes anyway, and opening files under /dev requires all permissions.
      "--allow-all",
      "--preload=scripts/test/orphan_guard.ts",
      "--preload=scripts/test/cpu_marks.ts",
      `--junit-path=${fileURLToPath(junit)}`,
      module,
    ],
    cwd: options.root,
    env: { NO_COLOR: "1", PONTOON_TEST_CPU_MARKS: fileURLToPath(marks) },
    timeoutMs: options.timeoutMs,
    yields: options.yields,
  });
  const log = new URL(`${name}.log`, options.outDir);
  await Deno.writeTextFile(log, ended.output);
  const path = relative(fileURLToPath(options.root), fileURLToPath(log));
  const cpuMarksMs = existsSync(marks)
    ? Deno.readTextFileSync(marks).trim().split("\n").map(Number)
    : [];
  return { ended, cases: readReport(junit), log: path, cpuMarksMs };
}

/** Runs one test file in a process of its own. */
export async function runTestFile(path: string, options: RunFileOptions): Promise<FileResult> {
  const name = path.replaceAll("/", "__") + (options.isRetry ? ".retry" : "");
  const { ended, cases, log, cpuMarksMs } = await runModule(path, name, options);
  return { ...countResults(path, cases, ended, testsAreRequired()), log, cpuMs: cpuMarksMs.at(-1) };
}

/**
 * Runs several files in one process, so that shared modules are loaded and compiled once. A test
 * that fails there stays failed. If the process crashes, times out or reports a missing program,
 * the other files are run one by one to find the file that caused it. If none of them does, the
 * failure of the process counts against the first file.
 *
 * @param name the name of the module that is generated in `outDir` to import the files
 */
export async function runTogether(
  paths: readonly string[],
  name: string,
  options: RunFileOptions,
): Promise<FileResult[]> {
  const module = new URL(`${name}.ts`, options.outDir);
  const quote = (path: string) => JSON.stringify(new URL(path, options.root).href);
  const lines = [
    `import { markCpuTime } from ${quote("scripts/test/cpu_marks.ts")};`,
    ...paths.map((path) =>
      `Deno.test(${JSON.stringify(path)}, markCpuTime); await import(${quote(path)});`
    ),
  ];
  await Deno.writeTextFile(module, `${lines.join("\n")}\n`);
  const { ended, cases, log, cpuMarksMs } = await runModule(module.href, name, options);
  const isExplained = !ended.timedOut && cases.some((test) => test.outcome === "failed");
  const hasCrashed = !isExplained && (ended.timedOut || ended.code !== 0);
  const results: FileResult[] = [];
  for (const [i, path] of paths.entries()) {
    const own = cases.filter((test) => test.path === path);
    const durationMs = own.reduce((sum, test) => sum + test.durationMs, 0);
    const share = { ...ended, code: 0, timedOut: false, durationMs };
    const cpuMs = i + 1 < cpuMarksMs.length ? cpuMarksMs[i + 1] - cpuMarksMs[i] : undefined;
    const result = { ...countResults(path, own, share, testsAreRequired()), log, cpuMs };
    const hasFailedTest = own.some((test) => test.outcome === "failed");
    const isUnclear = hasCrashed || result.failed > 0 || result.needs.length > 0;
    results.push(isUnclear && !hasFailedTest ? await runTestFile(path, options) : result);
  }
  if (hasCrashed && results.every(({ failed }) => failed === 0)) {
    const { failures } = countResults(paths[0], [], ended, false);
    const together = failures.map((failure) => `${failure} with ${paths.length - 1} other files`);
    results[0] = { ...results[0], failed: 1, failures: together, output: ended.output, log };
  }
  return results;
}
