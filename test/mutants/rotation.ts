// Selects the mutants and campaigns that one run of `test:meta` verifies. All of them would take
// half an hour, so each version has its own sample.

import { createHash } from "node:crypto";
import { PONTOON_VERSION } from "../../src/base/version.ts";

/**
 * Returns `count` of `items`, or all if PONTOON_TEST_ROTATE is 0. The sample depends only on the
 * version and the names. A change therefore fails only for an item that its author could run, not
 * for one that an earlier change broke unseen.
 */
export function selectTurn<T>(
  items: readonly T[],
  count: number,
  getName: (item: T) => string,
): readonly T[] {
  if (Deno.env.get("PONTOON_TEST_ROTATE") === "0") return items;
  const rank = (item: T) =>
    createHash("sha1").update(`${PONTOON_VERSION} ${getName(item)}`).digest().readUInt32LE();
  return items.toSorted((a, b) => rank(a) - rank(b)).slice(0, count);
}
