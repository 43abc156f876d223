// Selects the mutants that one run of the long suite verifies. All of them would take half an hour,
// so they take turns.

import { createHash } from "node:crypto";
import { readSources } from "../sim/reach/sources.ts";

/**
 * Returns about `count` of `mutants`, spread over the catalogue, or all if PONTOON_TEST_MUTANTS is
 * `all`. The turn depends only on `src/`, so a commit always gets the same mutants.
 */
export function selectTurn<T>(mutants: readonly T[], count: number): readonly T[] {
  if (Deno.env.get("PONTOON_TEST_MUTANTS") === "all") return mutants;
  const hash = createHash("sha1");
  for (const text of readSources().values()) hash.update(text);
  const turns = Math.ceil(mutants.length / count);
  const turn = hash.digest().readUInt32LE() % turns;
  return mutants.filter((_, i) => i % turns === turn);
}
