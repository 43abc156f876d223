// The `check` command. Reads histories, prints a verdict for each, and sets the exit code.

import { escapeControls } from "../escape.ts";
import { HistoryError } from "../history/types.ts";
import { modelNamed } from "../models/registry.ts";
import type { TransactionVerdict } from "../transactions/mod.ts";
import type { Verdict } from "../verdict/types.ts";
import { checkParallel } from "../workers/parallel.ts";
import { renderPage } from "../html/page.ts";
import { readHistoryFile } from "./files.ts";
import { type CliOptions, parseArguments, USAGE, UsageError } from "./options.ts";
import { ProgressBar } from "./progress.ts";
import { reportJson, reportText } from "./report.ts";
import { checkTransactionsFile } from "./transactions.ts";

const EXIT_LINEARIZABLE = 0;
const EXIT_ILLEGAL = 1;
const EXIT_UNKNOWN = 2;
const EXIT_USAGE = 64;
/** Exit code for an internal error, which implies nothing about the history. */
const EXIT_FAILED = 70;
const MEMORY_BYTES_DEFAULT = 2e9;

/** Runs the command and returns its exit code. */
export async function main(args: readonly string[]): Promise<number> {
  let options: CliOptions | "help";
  try {
    options = parseArguments(args);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    console.error(`${error.message}\n\n${USAGE}`);
    return EXIT_USAGE;
  }
  if (options === "help") {
    console.log(USAGE);
    return EXIT_LINEARIZABLE;
  }
  let worst = EXIT_LINEARIZABLE;
  for (const file of options.files) worst = worse(worst, await checkFile(file, options));
  return worst;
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
    const history = await readHistoryFile(file, options);
    const { operations } = history;
    const judged = await checkParallel(operations, options.model, {
      jobs: options.jobs,
      ...(options.timeoutMs === undefined ? {} : { timeoutMs: options.timeoutMs }),
      memoryBytes: options.memoryBytes ?? MEMORY_BYTES_DEFAULT,
      minimize: options.minimize ? "full" : "bounded",
      allowEmpty: true,
      onProgress: (progress) => bar.show(progress),
    });
    bar.clear();
    const verdict: Verdict = operations.length > 0 ? judged : {
      ...judged,
      verdict: "unknown",
      reason: "no operation took effect, so there is nothing to check",
    };
    console.log(
      options.json ? reportJson(file, history, verdict) : reportText(file, history, model, verdict),
    );
    if (options.html !== undefined) {
      await Deno.writeTextFile(
        options.html,
        renderPage(operations, model, verdict, { title: file }),
      );
    }
    return exitCode(verdict);
  } catch (error) {
    bar.clear();
    if (
      error instanceof HistoryError || error instanceof TypeError ||
      error instanceof Deno.errors.NotFound ||
      error instanceof Deno.errors.PermissionDenied || error instanceof Deno.errors.IsADirectory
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

/** Changes to the user's directory, because `deno task` starts commands in the repository root. */
function chdirToInitialCwd(): void {
  const { state } = Deno.permissions.querySync({ name: "env", variable: "INIT_CWD" });
  const folder = state === "granted" ? Deno.env.get("INIT_CWD") : undefined;
  // Outside the repository root, `INIT_CWD` was inherited from an unrelated task and must be
  // ignored.
  const root = new URL("../../", import.meta.url);
  if (folder === undefined || Deno.realPathSync(".") !== Deno.realPathSync(root)) return;
  Deno.chdir(folder);
}

if (import.meta.main) {
  chdirToInitialCwd();
  Deno.exit(await main(Deno.args));
}
