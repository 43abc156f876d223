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

/** Reads a history as the chaos runner writes it, with the failed operations. */
function readEntries({ path, finalFrom }: ModuleHistory): HistoryEntry[] {
  const entries: HistoryEntry[] = [];
  const open = new Map<unknown, HistoryEntry>();
  readFileSync(path, "utf8").split("\n").forEach((line, i) => {
    if (line === "") return;
    try {
      const { process, type, input, output, node, timeMs, sequence, attempts = 1 } = JSON.parse(
        line,
      );
      if (process === "nemesis") return;
      if (type === "invoke") {
        const isFinal = sequence >= (finalFrom ?? Infinity);
        entries.push({
          process,
          type: "info",
          input,
          node,
          call: sequence,
          calledMs: timeMs,
          isFinal,
        });
        open.set(process, entries.at(-1)!);
      } else {
        const result = type === "ok" && { return: sequence, returnedMs: timeMs, output };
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

/** Checks a history with the module `file`, prints the result and returns the verdict. */
export async function checkWorkloadFile(
  history: ModuleHistory,
  file: string,
  { json, html, timeoutMs = TIMEOUT_MS_DEFAULT }: CliOptions,
): Promise<"legal" | "illegal" | "unknown"> {
  const entries = readEntries(history);
  let result: WorkloadVerdict;
  try {
    const loaded = await runBounded(() => import(pathToFileURL(file).href), TIMEOUT_MS_DEFAULT);
    // The model's search gets `timeoutMs`, and the check function the same again.
    result = await runBounded(
      () => checkWorkload(loaded.default ?? loaded, entries, history.isComplete, timeoutMs),
      2 * timeoutMs,
    );
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    console.error(escapeControls(`Cannot use the workload ${file}: ${reason}`));
    return "unknown";
  }
  const { violations, holds, undecided, page } = result;
  const verdict = violations.length > 0 ? "illegal" : undecided === undefined ? "legal" : "unknown";
  const details = violations.length === 0
    ? [undecided ?? holds]
    : violations.map(({ anomaly = "violation", message }) => `${anomaly}: ${message}`);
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
