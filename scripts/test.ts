// Test runner behind `deno task test`, `test:long` and `test:meta`. It runs test files in child
// processes, several at a time, and prints one line of totals. Every file has a time limit, and so
// has the whole run.

import { parseArgs } from "node:util";
import { fileURLToPath } from "node:url";
import { bypassProxy } from "../src/bypass_proxy.ts";
import { lockFlag } from "./support/lock_file.ts";
import { buildArguments, BUILT_VARIABLE, builtFile, NODE_SCRIPTS } from "./support/node_script.ts";
import { run as runProgram } from "./support/run.ts";
import { runBounded } from "./test/bounded_process.ts";
import { runInLanes } from "./test/lanes.ts";
import { exitWithParent } from "./test/lifetime.ts";
import { childrenMs } from "./test/cpu_time.ts";
import { describeFile, summarize } from "./test/report.ts";
import { type FileResult, runTestFile, runTogether } from "./test/run_file.ts";
import { mergeRetries, RETRIED_FILES_MAX, selectRetries } from "./test/retry_flaky.ts";
import { chooseRunSeed, SEED_VARIABLE } from "./test/seed.ts";
import {
  findTestFiles,
  isSelected,
  QUICK_TIMEOUT_MS,
  type Selection,
  type TestFile,
} from "./test/suites.ts";

const HELP = `Usage: deno task test [options] [FILTER…]

Runs the *_test.ts files under test, checker, src and chaos. By default it runs the short suite,
which needs nothing but Node. With filters it runs every file whose path contains one of them.

  --long        run the long suite (deno task test:long)
  --meta        run the tests of the tests (deno task test:meta)
  --all         run all three suites
  --gate        run only the fast tests of deno task ok
  --new-seed    draw a new seed for the random tests, instead of the fixed one
  --jobs N      number of CPU-bound files that run concurrently   [2]
  --list        print the files that would run
  --help

Up to ${RETRIED_FILES_MAX} failed files that start real processes are retried once, and listed with both logs.
Any other failure is final.
PONTOON_TEST_REQUIRE=1 turns a test that is skipped for lack of a program into a failure.
PONTOON_TEST_SEED=N sets the seed of every random test, also with --new-seed. Each run prints its seed.
Exit codes: 0 all passed, 1 a test failed, 64 usage. Logs are saved in out/test.`;

const EXIT_USAGE = 64;
/** Time limit of the whole run. Files that have not started by then count as failed. */
const RUN_TIMEOUT_MS = 80 * 60_000;
const BUILD_TIMEOUT_MS = 60_000;
const STILL_RUNNING_MS = 30_000;
/**
 * Maximum number of files that share a process, and thus its compiled code. Larger groups would
 * leave a core idle at the end.
 */
const FILES_TOGETHER_MAX = { fast: 32, slow: 18 };
/** Time limit of a group. Beside real clusters, it may get only a quarter of a core. */
const TOGETHER_TIMEOUT_MS = 1_500_000;

interface Options {
  readonly selection: Selection;
  readonly list: boolean;
  readonly jobs: number;
  readonly filters: readonly string[];
  readonly seed: number;
}

/** The work of one child process: one test file, or a group of files. */
interface Job {
  readonly name: string;
  readonly alone: boolean;
  /** The files that the job reports on. */
  readonly paths: readonly string[];
  run(): Promise<FileResult[]>;
}

function readOptions(args: string[]): Options | undefined {
  const { values, positionals } = parseArgs({
    args,
    strict: true,
    allowPositionals: true,
    options: {
      gate: { type: "boolean", default: false },
      long: { type: "boolean", default: false },
      meta: { type: "boolean", default: false },
      all: { type: "boolean", default: false },
      "new-seed": { type: "boolean", default: false },
      list: { type: "boolean", default: false },
      jobs: { type: "string", default: "2" },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  if (values.help) return undefined;
  const jobs = Number(values.jobs);
  if (!Number.isInteger(jobs) || jobs < 1 || jobs > 64) {
    throw new Error(`--jobs must be an integer from 1 to 64: got ${values.jobs}`);
  }
  const chosen = (["gate", "long", "meta", "all"] as const).filter((name) => values[name]);
  if (chosen.length > 1) throw new Error(`Cannot combine --${chosen.join(" and --")}`);
  const selection = chosen.at(0) ?? (positionals.length > 0 ? "all" : "short");
  const seed = chooseRunSeed(values["new-seed"], Deno.env.get(SEED_VARIABLE));
  return { selection, list: values.list, jobs, filters: positionals, seed };
}

function selectFiles(root: URL, { selection, filters }: Options): TestFile[] {
  const matches = ({ path }: TestFile) =>
    filters.length === 0 || filters.some((filter) => path.includes(filter));
  return findTestFiles(root).filter((file) => isSelected(file, selection) && matches(file));
}

/** Plans one job per file. In the first pass, files that may share a process are grouped. */
function planFiles(
  files: readonly TestFile[],
  { root, outDir, jobs }: { root: URL; outDir: URL; jobs: number },
  pass: "first" | "retry",
): Job[] {
  const together = pass === "first";
  // CPU-bound files run at a lower priority than the file that waits for elections and timers.
  const yields = jobs > 1 && files.some(({ suite }) => suite.alone);
  const optionsOf = ({ alone, urgent = false, simulates, timeoutMs }: TestFile["suite"]) => {
    return {
      root,
      outDir,
      timeoutMs,
      simulates,
      yields: yields && !alone && !urgent,
      isRetry: !together,
    };
  };
  const sharing = Map.groupBy(
    files.filter(({ suite }) => together && suite.shares),
    ({ suite }) => suite.timeoutMs <= QUICK_TIMEOUT_MS ? "fast" : suite.path,
  );
  const planned: Job[] = files.filter(({ suite }) => !together || !suite.shares)
    .map(({ path, suite }) => ({
      name: path,
      alone: suite.alone,
      paths: [path],
      run: async () => [await runTestFile(path, optionsOf(suite))],
    }));
  for (const [kind, group] of sharing) {
    const max = kind === "fast" ? FILES_TOGETHER_MAX.fast : FILES_TOGETHER_MAX.slow;
    const count = Math.ceil(group.length / max);
    for (let i = 0; i < count; i++) {
      const [from, to] = [i, i + 1].map((part) => Math.floor(part * group.length / count));
      const paths = group.slice(from, to).map(({ path }) => path);
      const module = `${kind.replaceAll("/", "__")}_${i + 1}`;
      const options = { ...optionsOf(group[0].suite), timeoutMs: TOGETHER_TIMEOUT_MS };
      const run = () => runTogether(paths, module, options);
      planned.push({ name: `${paths[0]} and ${paths.length - 1} more`, alone: false, paths, run });
    }
  }
  // Keep the order of the files, in which the slowest come first.
  const place = new Map(files.map(({ path }, i) => [path, i]));
  planned.sort((a, b) => place.get(a.paths[0])! - place.get(b.paths[0])!);
  return planned;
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
  const files = selectFiles(root, options);
  if (options.list) {
    for (const { path } of files) console.log(path);
    return 0;
  }
  if (files.length === 0) {
    console.error(`no test file matches ${options.filters.join(" ")}`);
    return 1;
  }
  await Deno.mkdir(outDir, { recursive: true });
  exitWithParent();
  Deno.env.set(SEED_VARIABLE, String(options.seed));
  console.log(`${SEED_VARIABLE}=${options.seed}`);
  await downloadPackages(root);
  const startedMs = performance.now();
  if (files.some(({ suite }) => suite.alone)) await buildNodes(root, outDir);
  const endsAtMs = startedMs + RUN_TIMEOUT_MS;
  const places = { root, outDir, jobs: options.jobs };
  const jobs = planFiles(files, places, "first");
  let results = await runAll(jobs, options.jobs, endsAtMs);
  const retried = selectRetries(files, results);
  if (retried.length > 0) {
    console.log(`\nRetrying: ${retried.map(({ path }) => path).join(", ")}`);
    results = mergeRetries(results, await runAll(planFiles(retried, places, "retry"), 1, endsAtMs));
  }
  const times = { wallMs: performance.now() - startedMs, processorMs: await childrenMs() };
  for (const line of summarize(results, { ...times, seed: options.seed })) console.log(line);
  return results.some((result) => result.failed > 0) ? 1 : 0;
}

if (import.meta.main) {
  bypassProxy();
  Deno.exit(await main([...Deno.args]));
}
