// Runs test files in a child process and counts their results. A file that fails to load, times
// out, crashes or declares no test counts as failed, so that silence never looks like success.

import { fileURLToPath } from "node:url";
import { type ProcessResult, runBounded } from "./bounded_process.ts";
import { parseJunit, type TestCase } from "./junit.ts";

/** The result of one test file. */
export interface FileResult {
  readonly path: string;
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly durationMs: number;
  /** Names of the failed tests. */
  readonly failures: readonly string[];
  /** The `needs …` reason of each skipped test that printed one. */
  readonly needs: readonly string[];
  readonly output: string;
  /** The tests that failed in the first run of a file that passed when retried. */
  readonly flaky?: readonly string[];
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
}

/** Runs one module in a child process, and saves its log and JUnit report in `outDir` as `name`. */
async function runModule(
  module: string,
  name: string,
  options: RunFileOptions,
): Promise<{ ended: ProcessResult; cases: TestCase[] }> {
  const junit = new URL(`${name}.xml`, options.outDir);
  await Deno.remove(junit).catch(() => {});
  const ended = await runBounded(Deno.execPath(), {
    // `--quiet` would hide what tests print, including their reasons for skipping.
    args: [
      "test",
      "--no-check",
      // Tests start processes anyway, and opening files under /dev requires all permissions.
      "--allow-all",
      "--preload=scripts/test/orphan_guard.ts",
      `--junit-path=${fileURLToPath(junit)}`,
      module,
    ],
    cwd: options.root,
    env: { NO_COLOR: "1" },
    timeoutMs: options.timeoutMs,
    yields: options.yields,
  });
  await Deno.writeTextFile(new URL(`${name}.log`, options.outDir), ended.output);
  return { ended, cases: readReport(junit) };
}

export async function runTestFile(path: string, options: RunFileOptions): Promise<FileResult> {
  const { ended, cases } = await runModule(path, path.replaceAll("/", "__"), options);
  return countResults(path, cases, ended, testsAreRequired());
}

/**
 * Runs several files in one process, so that shared modules are loaded and compiled once. After any
 * failure or skip, the files are rerun one by one and those results count, so that each failure is
 * reported with the output of its file.
 *
 * @param name the name of the module that is generated in `outDir` to import the files
 */
export async function runTogether(
  paths: readonly string[],
  name: string,
  options: RunFileOptions,
): Promise<FileResult[]> {
  const module = new URL(`${name}.ts`, options.outDir);
  const imports = paths.map((path) =>
    `import ${JSON.stringify(new URL(path, options.root).href)};`
  );
  await Deno.writeTextFile(module, `${imports.join("\n")}\n`);
  const { ended, cases } = await runModule(module.href, name, options);
  const first = paths.map((path) => {
    const own = cases.filter((test) => test.path === path);
    const durationMs = own.reduce((sum, test) => sum + test.durationMs, 0);
    return countResults(path, own, { ...ended, durationMs }, testsAreRequired());
  });
  const cause = first.find(({ failed, needs }) => failed > 0 || needs.length > 0);
  if (cause === undefined) return first;
  const reason = [...cause.failures, ...cause.needs][0];
  console.log(`Rerunning ${paths.length} files one by one, after ${cause.path}: ${reason}`);
  const again: FileResult[] = [];
  for (const path of paths) again.push(await runTestFile(path, options));
  return again;
}
