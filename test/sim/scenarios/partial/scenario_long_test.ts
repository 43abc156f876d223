// Runs seeds of the partial-failure scenario. Arguments select others: `-- FIRST LAST`.

import { runScenario } from "./scenario.ts";

const [first = 1, last = Deno.args.length > 0 ? first : 12] = Deno.args.map(Number);

/**
 * Seeds that once failed. In 53, the disk of an idle meta voter is stalled. In 117, the leader looks
 * for a successor in the tick of Raft's quorum check.
 */
const REGRESSIONS = Deno.args.length > 0 ? [] : [53, 117];

for (
  const seed of [...Array.from({ length: last - first + 1 }, (_, i) => first + i), ...REGRESSIONS]
) {
  Deno.test(`random broken links and stalled disks leave the cluster available, seed ${seed}`, () =>
    runScenario(seed));
}
