// `check DIR --workload FILE`: checks a chaos run's history with the workload module that made it.
// The user must name the module, because a run's folder may come from anywhere.

import { readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { runInNewContext } from "node:vm";
import { escapeControls } from "../escape.ts";
import { HistoryError } from "../history/types.ts";
import { checkWorkload, type HistoryEntry, type WorkloadVerdict } from "../workload.ts";
import type { CliOptions } from "./options.ts";
import type { ModuleHistory } from "./run_folder.ts";

const TIMEOUT_MS_DEFAULT = 30_000;
/** Number of violations that are printed, so that the verdict stays in view. */
const SHOWN_MAX = 20;

/** Reads a history as the chaos runner writes it, with the failed operations. */
function readEntries({ path, finalFrom }: ModuleHistory): HistoryEntry[] {
  const entries: HistoryEntry[] = [];
  const open = new Map<unknown, HistoryEntry>();
  readFileSync(path, "utf8").split("\n").forEach((line, i) => {
    if (line === "") return;
    try {
      const {
        process,
        client,
        type,
        input,
        output,
        node,
        timeMs,
        sequence,
        attempts = 1,
        openCall,
      } = JSON
        .parse(line);
      if (process === "nemesis") return;
      if (type === "invoke") {
        const isFinal = sequence >= (finalFrom ?? Infinity);
        entries.push({
          process,
          client,
          type: "info",
          f: input?.f,
          input,
          node,
          call: sequence,
          calledMs: timeMs,
          isFinal,
        });
        open.set(process, entries.at(-1)!);
      } else {
        const result = type === "ok" &&
          { return: sequence, returnedMs: timeMs, output, ...openCall && { openCall } };
        Object.assign(open.get(process)!, { type, attempts, ...result });
      }
    } catch {
      throw new HistoryError("expected an event as the chaos runner writes it", i + 1);
    }
  });
  return entries;
}

/** Runs the module's code. Rejects if it loops or waits for more than `timeoutMs`. */
async function runBounded<T>(work: () => Promise<T>, timeoutMs: number): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    const message = `it did not finish within ${timeoutMs / 1000} s`;
    timer = setTimeout(() => reject(new Error(message)), timeoutMs);
  });
  try {
    const timeout = Math.ceil(timeoutMs);
    return await Promise.race([runInNewContext("work()", { work }, { timeout }), late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Checks a history with the module `file`. Rejects with a message that names the module. */
export type ModuleChecker = (
  file: string,
  history: readonly HistoryEntry[],
  isComplete: boolean,
  timeoutMs: number,
) => Promise<WorkloadVerdict>;

export const checkInProcess: ModuleChecker = async (file, history, isComplete, timeoutMs) => {
  try {
    const loaded = await runBounded(() => import(pathToFileURL(file).href), TIMEOUT_MS_DEFAULT);
    // The model's search gets `timeoutMs`, and the check function the same again.
    return await runBounded(
      () => checkWorkload(loaded.default ?? loaded, history, isComplete, timeoutMs),
      2 * timeoutMs,
    );
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(`Cannot use the workload ${file}: ${reason}`);
  }
};

/** Checks a history with the module `file`, prints the result and returns the verdict. */
export async function checkWorkloadFile(
  history: ModuleHistory,
  file: string,
  { json, html, timeoutMs = TIMEOUT_MS_DEFAULT }: CliOptions,
  checkModule: ModuleChecker,
): Promise<"legal" | "illegal" | "unknown"> {
  const entries = readEntries(history);
  let result: WorkloadVerdict;
  try {
    result = await checkModule(file, entries, history.isComplete, timeoutMs);
  } catch (cause) {
    console.error(escapeControls((cause as Error).message));
    return "unknown";
  }
  const { violations, holds, undecided, page } = result;
  const verdict = violations.length > 0 ? "illegal" : undecided === undefined ? "legal" : "unknown";
  const details = violations.length === 0
    ? [undecided ?? holds]
    : violations.slice(0, SHOWN_MAX).map(({ anomaly = "violation", message }) =>
      `${anomaly}: ${message}`
    );
  if (violations.length > SHOWN_MAX) {
    details.push(`and ${violations.length - SHOWN_MAX} more, which --json lists`);
  }
  const lines = json
    ? [JSON.stringify({ file: history.path, verdict, violations, reason: undecided })]
    : [
      `${history.path}: ${verdict} (${entries.length} operations)`,
      ...details.map((text) => `  ${text[0]!.toUpperCase()}${text.slice(1)}`),
    ];
  console.log(lines.map(escapeControls).join("\n"));
  if (html !== undefined && page !== undefined) writeFileSync(html, page);
  return verdict;
}
