// Reads the `results.json` of a chaos run, which names the model for each of the run's histories.
// The folder may come from anywhere, so the file can choose only models and files in that folder.

import { readFileSync } from "node:fs";

export interface RecordedRun {
  /** The path of each history, and the options with which to check it. */
  readonly histories: readonly { readonly path: string; readonly args: readonly string[] }[];
  /** The run's own verdict, which also rests on what no history shows. */
  readonly valid: unknown;
  readonly reason: string;
}

/** Returns the run in `folder`, or undefined if that is not the folder of a chaos run. */
export function readRunFolder(folder: string): RecordedRun | undefined {
  let results: { readonly recheck?: unknown; readonly valid?: unknown; readonly reason?: unknown };
  try {
    results = Object(JSON.parse(readFileSync(`${folder}/results.json`, "utf8")));
  } catch {
    return undefined;
  }
  if (!Array.isArray(results.recheck)) return undefined;
  const histories = results.recheck.map(Object)
    .filter(({ history }) => /^history[\w.-]*$/.test(history))
    .map(({ history, model, consistency }) => ({
      path: `${folder.replace(/\/+$/, "")}/${history}`,
      args: [`--model=${model}`, ...consistency ? [`--consistency=${consistency}`] : []],
    }));
  return { histories, valid: results.valid, reason: String(results.reason) };
}
