// Bounds the nesting of values in a history. Models compare and print values recursively, so deeper
// input would overflow the stack.

import { HistoryError } from "./types.ts";

/** Maximum nesting depth of lists and maps in one event. */
export const DEPTH_MAX = 1000;

const STRING_OR_BRACKET = /"[^"\\]*(?:\\[^][^"\\]*)*"|[{}[\]]/g;

/** Returns whether a JSON string of this length is long enough to exceed {@linkcode DEPTH_MAX}. */
export function mayNestTooDeeply(length: number): boolean {
  return length > 2 * DEPTH_MAX;
}

/** Throws a HistoryError for `line` if well-formed `json` nests deeper than {@linkcode DEPTH_MAX}. */
export function checkNesting(json: string, line: number): void {
  if (!mayNestTooDeeply(json.length)) return;
  let depth = 0;
  for (const [token] of json.matchAll(STRING_OR_BRACKET)) {
    if (token === "}" || token === "]") depth--;
    else if (token.length === 1 && ++depth > DEPTH_MAX) {
      throw new HistoryError(`nested deeper than ${DEPTH_MAX}`, line);
    }
  }
}
