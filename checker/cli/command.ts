// The `check` command. Reads histories, prints a verdict for each, and sets the exit code.

import { writeFileSync } from "node:fs";
import { basename } from "node:path";
import { escapeControls } from "../escape.ts";
import { HistoryError, isKnown } from "../history/types.ts";
import { modelNamed } from "../models/registry.ts";
import type { TransactionVerdict } from "../transactions/mod.ts";
import type { Verdict } from "../verdict/types.ts";
import { checkParallel } from "../workers/parallel.ts";
import { renderPage } from "../html/page.ts";
import { readHistoryFile } from "./files.ts";
import { type CliOptions, parseArguments, USAGE, UsageError } from "./options.ts";
import { ProgressBar } from "./progress.ts";
import { reportJson, reportText } from "./report.ts";
import { type ModuleHistory, readRunFolder, type RecordedRun } from "./run_folder.ts";
import { checkTransactionsFile } from "./transactions.ts";
import { checkInProcess, checkWorkloadFile, type ModuleChecker } from "./workload.ts";

const EXIT_LINEARIZABLE = 0;
const EXIT_ILLEGAL = 1;
const EXIT_UNKNOWN = 2;
const EXIT_USAGE = 64;
/** Exit code for an internal error, which implies nothing about the history. */
const EXIT_FAILED = 70;
const MEMORY_BYTES_DEFAULT = 2e9;

/** The models of Jepsen's workloads that the chaos runner translates its calls to. */
const JEPSEN_MODELS = ["register", "cas-register", "set", "counter", "bank", "total-queue"];

/** Codes of the system errors that mean that the user named an unusable file. */
const FILE_ERRORS: ReadonlySet<unknown> = new Set([
  "ENOENT",
  "EACCES",
  "EPERM",
  "EISDIR",
  "ENOTDIR",
]);

/** Runs the command, which the help calls `name`, and returns its exit code. */
export async function main(
  args: readonly string[],
  name = "check",
  checkModule: ModuleChecker = checkInProcess,
): Promise<number> {
  const usage = USAGE.replace("check", name);
  let options: CliOptions | "help";
  try {
    const runs = findRuns(args);
    if (runs !== undefined) return await checkRuns(runs, args, checkModule);
    if (args.some((argument) => /^--workload\b/.test(argument))) {
      throw new UsageError("--workload needs the folder of a chaos run, and no --model");
    }
    options = parseArguments(args);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    console.error(`${error.message}\n\n${usage}`);
    return EXIT_USAGE;
  }
  if (options === "help") {
    console.log(usage);
    return EXIT_LINEARIZABLE;
  }
  let worst = EXIT_LINEARIZABLE;
  for (const file of options.files) worst = worse(worst, await checkFile(file, options));
  return worst;
}

/** Returns the chaos runs that `args` name, unless they name a model or any other history. */
function findRuns(args: readonly string[]): ReadonlyMap<string, RecordedRun> | undefined {
  if (args.some((argument) => /^--(model|consistency|version-order)\b/.test(argument))) return;
  const options = parseArguments(["--model=kv", ...args]);
  if (options === "help") return undefined;
  const runs = options.files.map((folder) => [folder, readRunFolder(folder)!] as const);
  return runs.every(([, run]) => run !== undefined) ? new Map(runs) : undefined;
}

/** Checks each history of each run. A run that failed one of the runner's own checks never passes. */
async function checkRuns(
  runs: ReadonlyMap<string, RecordedRun>,
  args: readonly string[],
  checkModule: ModuleChecker,
): Promise<number> {
  let worst = EXIT_LINEARIZABLE;
  for (const [folder, { histories, moduleHistories, valid, reason }] of runs) {
    let code = EXIT_LINEARIZABLE;
    for (const history of histories) {
      const options = parseArguments([...history.args, ...args]) as CliOptions;
      // The page shows the first illegal history.
      const html = code === EXIT_ILLEGAL ? undefined : options.html;
      code = worse(code, await checkFile(history.path, { ...options, html }));
    }
    for (const history of moduleHistories) {
      const options = parseArguments(["--model=kv", ...args]) as CliOptions;
      const html = code === EXIT_ILLEGAL ? undefined : options.html;
      const isAlone = moduleHistories.length === 1;
      code = worse(
        code,
        await checkModuleHistory(history, isAlone, { ...options, html }, checkModule),
      );
    }
    const isUnchecked = histories.length + moduleHistories.length === 0;
    if (code === EXIT_LINEARIZABLE && (valid !== true || isUnchecked)) {
      const note = valid === true
        ? "no model of the checker applies to this run, which held"
        : `the run ${valid === false ? "found a violation" : "was inconclusive"} by checks that ` +
          `only the chaos runner has: ${reason}`;
      console.error(escapeControls(`${folder}: ${note}`));
      code = EXIT_UNKNOWN;
    }
    worst = worse(worst, code);
  }
  return worst;
}

/** Checks a history with its module. Of several modules, that is the one with the same file name. */
async function checkModuleHistory(
  history: ModuleHistory,
  isAlone: boolean,
  options: CliOptions,
  checkModule: ModuleChecker,
): Promise<number> {
  const { path, workload } = history;
  const file = options.workloads?.find((one) => isAlone || basename(one) === basename(workload));
  if (file === undefined) {
    console.error(
      escapeControls(`${path}: to check it, pass --workload with the module ${workload}`),
    );
    return EXIT_UNKNOWN;
  }
  try {
    return exitCode({ verdict: await checkWorkloadFile(history, file, options, checkModule) });
  } catch (error) {
    return reportError(path, error);
  }
}

/** Returns the more severe exit code: errors outrank `illegal`, which outranks `unknown`. */
function worse(a: number, b: number): number {
  const order = [EXIT_LINEARIZABLE, EXIT_UNKNOWN, EXIT_ILLEGAL, EXIT_USAGE, EXIT_FAILED];
  return order.indexOf(a) >= order.indexOf(b) ? a : b;
}

async function checkFile(file: string, options: CliOptions): Promise<number> {
  const bar = new ProgressBar(escapeControls(file));
  try {
    if (options.transactions !== undefined) {
      return exitCode(await checkTransactionsFile(file, options.transactions, options));
    }
    const model = modelNamed(options.model);
    // For a model that checks invariants, a read of null is a result unless the user says not.
    const isAggregate = model.brokenInvariant !== undefined;
    const read = await readHistoryFile(file, {
      ...isAggregate && { nil: "absent" },
      ...options,
      prefersJepsenFields: JEPSEN_MODELS.includes(options.model.name),
    });
    const operations = isAggregate && read.nil === "unknown"
      ? read.operations.filter((one) =>
        !isKnown(one) || one.output !== undefined || (one.input as { f?: unknown })?.f !== "read"
      )
      : read.operations;
    const history = { ...read, operations };
    const checked = await checkParallel(operations, options.model, {
      jobs: options.jobs,
      ...(options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs }),
      memoryBytes: options.memoryBytes ?? MEMORY_BYTES_DEFAULT,
      minimize: options.minimize ? "full" : "bounded",
      allowEmpty: operations.length === 0,
      onProgress: (progress) => bar.show(progress),
    });
    bar.clear();
    const verdict: Verdict = operations.length > 0 ? checked : {
      ...checked,
      verdict: "unknown",
      reason: "no operation took effect, so there is nothing to check",
    };
    console.log(
      options.json ? reportJson(file, history, verdict) : reportText(file, history, model, verdict),
    );
    if (options.html !== undefined) {
      writeFileSync(
        options.html,
        renderPage(operations, model, verdict, { title: file, failed: history.failed }),
      );
    }
    return exitCode(verdict);
  } catch (error) {
    bar.clear();
    return reportError(file, error);
  }
}

/** Prints why `file` could not be checked, and returns the exit code. */
function reportError(file: string, error: unknown): number {
  if (
    error instanceof HistoryError || error instanceof TypeError ||
    FILE_ERRORS.has((error as { readonly code?: unknown } | null)?.code)
  ) {
    console.error(escapeControls(`${file}: ${(error as Error).message}`));
    return EXIT_USAGE;
  }
  console.error(
    `${escapeControls(file)}: internal error in the checker, so there is no verdict:`,
    error,
  );
  return EXIT_FAILED;
}

function exitCode({ verdict }: Pick<Verdict | TransactionVerdict, "verdict">): number {
  switch (verdict) {
    case "linearizable":
    case "legal":
      return EXIT_LINEARIZABLE;
    case "illegal":
      return EXIT_ILLEGAL;
    case "unknown":
      return EXIT_UNKNOWN;
  }
}
