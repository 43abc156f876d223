// Reads the `results.json` of a chaos run, which names the model for each of the run's histories.
// The folder may come from anywhere, so the file can choose only models and files in that folder.

import { readFileSync } from "node:fs";

/** The history of a user's workload. */
export interface ModuleHistory {
  readonly path: string;
  /** The module's path, as the run named it. It is never loaded unless the user names it too. */
  readonly workload: string;
  /** Position at which the final reads start, if they did. */
  readonly finalFrom: number | undefined;
  readonly isComplete: boolean;
}

export interface RecordedRun {
  /** The path of each history, and the options with which to check it. */
  readonly histories: readonly { readonly path: string; readonly args: readonly string[] }[];
  readonly moduleHistories: readonly ModuleHistory[];
  /** The runner's own verdict, apart from any module's. It rests on what no history shows. */
  readonly valid: unknown;
  readonly reason: string;
}

/** Returns the run in `folder`, or undefined if that is not the folder of a chaos run. */
export function readRunFolder(folder: string): RecordedRun | undefined {
  let results: { readonly recheck?: unknown; readonly runnerVerdict?: unknown };
  try {
    results = Object(JSON.parse(readFileSync(`${folder}/results.json`, "utf8")));
  } catch {
    return undefined;
  }
  if (!Array.isArray(results.recheck)) return undefined;
  const all = results.recheck.map(Object)
    .filter(({ history }) => /^history[\w.-]*$/.test(history))
    .map((entry) => ({ ...entry, path: `${folder.replace(/\/+$/, "")}/${entry.history}` }));
  const histories = all.filter(({ workload }) => workload === undefined)
    .map(({ path, model, consistency }) => ({
      path,
      args: [`--model=${model}`, ...consistency ? [`--consistency=${consistency}`] : []],
    }));
  const moduleHistories = all.filter(({ workload }) => workload !== undefined)
    .map(({ path, workload, finalFrom, isComplete }) => ({
      path,
      workload: String(workload),
      finalFrom: finalFrom ?? undefined,
      isComplete: isComplete === true,
    }));
  const { valid, reason } = Object(results.runnerVerdict ?? results);
  return { histories, moduleHistories, valid, reason: String(reason) };
}
