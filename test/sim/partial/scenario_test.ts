// Runs seeds of the partial-failure scenario. Arguments select others: `-- FIRST LAST`.

import { runScenario } from "./scenario.ts";

const [first = 1, last = Deno.args.length > 0 ? first : 12] = Deno.args.map(Number);

for (let seed = first; seed <= last; seed++) {
  Deno.test(`random broken links and stalled disks leave the cluster available, seed ${seed}`, () =>
    runScenario(seed));
}
