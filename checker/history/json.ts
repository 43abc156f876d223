// Splits a JSON history that is not NDJSON into events. Handles a top-level array and
// pretty-printed objects.

import { HistoryError } from "./types.ts";

export interface JsonForm {
  readonly text: string;
  /** Line on which the object starts, counting from 1. */
  readonly line: number;
}

const TOKEN = /"[^"\\]*(?:\\[^][^"\\]*)*"|[{}[\]\n]/g;

/** Yields the elements of a top-level array, or a sequence of top-level objects. */
export function* jsonForms(text: string): Generator<JsonForm> {
  const open = /^\s*\[/.exec(text)?.[0].length ?? 0;
  const outside = open > 0 ? 1 : 0;
  let depth = 0;
  let line = 1;
  let from = 0;
  let startedAt = 1;
  let after = open;
  for (const { 0: token, index } of text.matchAll(TOKEN)) {
    if (token === "\n") line++;
    else if (token === "{" || token === "[") {
      if (depth++ !== outside) continue;
      between(text.slice(after, index), line);
      from = index;
      startedAt = line;
    } else if (token === "}" || token === "]") {
      if (--depth === outside) {
        after = index + 1;
        yield { text: text.slice(from, after), line: startedAt };
      } else if (depth < outside) {
        between(text.slice(after, index), line);
        if (text.slice(index + 1).trim() === "") return;
        throw new HistoryError("unexpected text after the end of the history's array", line);
      }
    }
  }
  if (depth > 0) throw new HistoryError("the file ends inside an object or array", line);
  between(text.slice(after), line);
}

function between(text: string, line: number): void {
  if (/^[\s,]*$/.test(text)) return;
  throw new HistoryError(`expected an event object: got ${text.trim().slice(0, 40)}`, line);
}
