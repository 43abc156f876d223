// Selects the mutants and campaigns that one run of the long suite verifies. All of them would take
// half an hour, so they take turns.

import { createHash } from "node:crypto";
import { readSources } from "../sim/reach/sources.ts";

/**
 * Returns about `count` of `items`, evenly spread, or all if PONTOON_TEST_ROTATE is 0. The turn
 * depends only on `src/`, so a commit always gets the same items.
 */
export function selectTurn<T>(items: readonly T[], count: number): readonly T[] {
  if (Deno.env.get("PONTOON_TEST_ROTATE") === "0" || items.length <= count) return items;
  const hash = createHash("sha1");
  for (const text of readSources().values()) hash.update(text);
  const turns = Math.ceil(items.length / count);
  const turn = hash.digest().readUInt32LE() % turns;
  return items.filter((_, i) => i % turns === turn);
}
