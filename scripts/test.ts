// Test runner behind `deno task test`, `test:long` and `test:meta`. It runs test files in child
// processes, several at a time, and prints one line of totals. Every file has a time limit, and so
// has the whole run.

import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { bypassProxy } from "../src/bypass_proxy.ts";
import { lockFlag } from "./support/lock_file.ts";
import { buildArguments, BUILT_VARIABLE, builtFile, NODE_SCRIPTS } from "./support/node_script.ts";
import { run as runProgram } from "./support/run.ts";
import { runBounded } from "./test/bounded_process.ts";
import { runInLanes } from "./test/lanes.ts";
import { exitWithParent } from "./test/lifetime.ts";
import { measureRunnerCpuMs } from "./test/cpu_time.ts";
import { DURATIONS_PATH, estimateCost, formatDurations, parseDurations } from "./test/durations.ts";
import { digestRun, Journal } from "./test/journal.ts";
import { HELP, type Options, readOptions, SCALE_VARIABLE } from "./test/options.ts";
import { planProcesses, selectShard } from "./test/plan.ts";
import { describeFile, summarize } from "./test/report.ts";
import { type FileResult, runTestFile, runTogether } from "./test/run_file.ts";
import { mergeRetries, selectRetries } from "./test/retry_flaky.ts";
import { SEED_VARIABLE } from "./test/seed.ts";
import { findTestFiles, isSelected, type TestFile } from "./test/suites.ts";

const EXIT_USAGE = 64;
/** Time limit of the whole run. Files that have not started by then count as failed. */
const RUN_TIMEOUT_MS = 80 * 60_000;
const BUILD_TIMEOUT_MS = 60_000;
const STILL_RUNNING_MS = 30_000;
/** Time limit of a group. Beside real clusters, it may get only a quarter of a core. */
const TOGETHER_TIMEOUT_MS = 1_500_000;

/** The work of one child process: one test file, or a group of files. */
interface Job {
  readonly name: string;
  readonly alone: boolean;
  /** The files that the job reports on. */
  readonly paths: readonly string[];
  run(): Promise<FileResult[]>;
}

function selectFiles(files: readonly TestFile[], { selection, filters }: Options): TestFile[] {
  const matches = ({ path }: TestFile) =>
    filters.length === 0 || filters.some((filter) => path.includes(filter));
  return files.filter((file) => isSelected(file, selection) && matches(file));
}

/** Creates one job for each group of files. */
function createJobs(
  groups: readonly TestFile[][],
  { root, outDir, jobs }: { root: URL; outDir: URL; jobs: number },
  isRetry: boolean,
): Job[] {
  // CPU-bound files run at a lower priority than the file that waits for elections and timers.
  const hasWaiting = jobs > 1 && groups.some(([{ suite }]) => suite.alone);
  return groups.map((group) => {
    const [{ path, suite: { alone, urgent, simulates, timeoutMs } }] = group;
    const yields = hasWaiting && !alone && !urgent;
    const options = { root, outDir, timeoutMs, simulates, yields, isRetry };
    const paths = group.map(({ path }) => path);
    if (group.length === 1) {
      return { name: path, alone, paths, run: async () => [await runTestFile(path, options)] };
    }
    const module = `${path.replaceAll("/", "__")}.group`;
    const run = () => runTogether(paths, module, { ...options, timeoutMs: TOGETHER_TIMEOUT_MS });
    return { name: `${path} and ${paths.length - 1} more`, alone, paths, run };
  });
}

/** Downloads all locked packages, because some tests run without a network. */
async function downloadPackages(root: URL): Promise<void> {
  const args = ["install", "--quiet", "--frozen", lockFlag()];
  await runProgram(Deno.execPath(), args, { cwd: fileURLToPath(root) });
}

/** Bundles the node's entry points once for all tests. If that fails, tests start from source. */
async function buildNodes(root: URL, outDir: URL): Promise<void> {
  const folder = fileURLToPath(outDir);
  const built = await Promise.all(NODE_SCRIPTS.map((script) =>
    runBounded(Deno.execPath(), {
      args: buildArguments(script, builtFile(folder, script)),
      cwd: root,
      timeoutMs: BUILD_TIMEOUT_MS,
    })
  ));
  if (built.every(({ code }) => code === 0)) Deno.env.set(BUILT_VARIABLE, folder);
}

function notRun(path: string): FileResult {
  const failures = ["(not run: the time limit of the whole run was reached)"];
  const none = { passed: 0, skipped: 0, durationMs: 0, needs: [], output: "" };
  return { path, failed: 1, failures, ...none };
}

/** Runs the jobs, and prints the result of each as it ends. */
async function runAll(
  jobs: readonly Job[],
  width: number,
  endsAtMs: number,
  journal: Journal,
): Promise<FileResult[]> {
  const results: FileResult[] = [];
  const running = new Map<string, number>();
  const watch = setInterval(() => {
    for (const [name, startedMs] of running) {
      const ranMs = performance.now() - startedMs;
      if (ranMs > STILL_RUNNING_MS) console.log(`…      ${(ranMs / 1000).toFixed(0)} s  ${name}`);
    }
  }, STILL_RUNNING_MS);
  await runInLanes(jobs, width, async (job) => {
    running.set(job.name, performance.now());
    const ended = performance.now() > endsAtMs ? job.paths.map(notRun) : await job.run();
    running.delete(job.name);
    results.push(...ended);
    journal.append(ended);
    for (const line of ended.flatMap(describeFile)) console.log(line);
  });
  clearInterval(watch);
  return results;
}

async function main(args: string[]): Promise<number> {
  let options: Options | undefined;
  try {
    options = readOptions(args.filter((arg) => arg !== "--"));
  } catch (cause) {
    console.error(`${cause instanceof Error ? cause.message : cause} (--help)`);
    return EXIT_USAGE;
  }
  if (options === undefined) {
    console.log(HELP);
    return 0;
  }
  const root = new URL("../", import.meta.url);
  const outDir = new URL("out/test/", root);
  const all = findTestFiles(root);
  const durationsFile = new URL(DURATIONS_PATH, root);
  const durations = parseDurations(
    existsSync(durationsFile) ? Deno.readTextFileSync(durationsFile) : "",
  );
  const estimate = (file: TestFile) => estimateCost(durations, file);
  const selected = selectFiles(all, options);
  const files = selectShard(selected, options.shard, estimate);
  if (options.list) {
    for (const { path } of files) console.log(path);
    return 0;
  }
  if (selected.length === 0) {
    console.error(`no test file matches ${options.filters.join(" ")}`);
    return 1;
  }
  await Deno.mkdir(outDir, { recursive: true });
  exitWithParent();
  Deno.env.set(SEED_VARIABLE, String(options.seed));
  console.log(`${SEED_VARIABLE}=${options.seed}`);
  Deno.env.set(SCALE_VARIABLE, options.scale);
  const digest = digestRun(root, [options.seed, options.scale, Deno.env.get("PONTOON_SHARED")]);
  const journal = new Journal(new URL("journals/", outDir), digest);
  const passes = options.resume ? journal.readPasses() : new Map<string, FileResult>();
  const resumed = files.flatMap(({ path }) => passes.get(path) ?? []);
  const remaining = files.filter(({ path }) => !passes.has(path));
  if (options.resume) {
    console.log(`${resumed.length} of ${files.length} files have already passed.`);
  }
  await downloadPackages(root);
  const startedMs = performance.now();
  if (remaining.some(({ suite }) => suite.alone)) await buildNodes(root, outDir);
  const endsAtMs = startedMs + RUN_TIMEOUT_MS;
  const places = { root, outDir, jobs: options.jobs };
  const jobs = createJobs(planProcesses(remaining, estimate), places, false);
  let results = [...resumed, ...await runAll(jobs, options.jobs, endsAtMs, journal)];
  const retried = selectRetries(files, results);
  if (retried.length > 0) {
    console.log(`\nRetrying: ${retried.map(({ path }) => path).join(", ")}`);
    const retries = createJobs(retried.map((file) => [file]), places, true);
    results = mergeRetries(results, await runAll(retries, 1, endsAtMs, journal));
  }
  if (options.record) {
    Deno.writeTextFileSync(durationsFile, formatDurations(all, durations, results));
  }
  const times = { wallMs: performance.now() - startedMs, processorMs: await measureRunnerCpuMs() };
  for (const line of summarize(results, { ...times, seed: options.seed })) console.log(line);
  return results.some((result) => result.failed > 0) ? 1 : 0;
}

if (import.meta.main) {
  bypassProxy();
  Deno.exit(await main([...Deno.args]));
}
