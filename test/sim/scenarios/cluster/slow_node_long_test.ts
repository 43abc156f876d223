// The scenes of the theme `overload` in which one node has more to do than it can, or the load
// lasts. Their requirements are in `themes/overload/scenes.ts`.

import { assertEquals } from "@std/assert";
import { runOverload } from "../../themes/overload/run.ts";
import { withRareScene } from "../../themes/overload/theme.ts";
import { drawSchedule } from "../../schedule.ts";

const createCpus = (quota, factor = 1) =>
  [1.2, 1.3, 1.4].map((slowdown) => ({ slowdown: factor * slowdown, quota }));
const USUAL = { cpus: createCpus(undefined), timeoutMs: 3000, victim: 1 };
/** The loads follow the capacity, so slower CPUs need fewer simulated requests. */
const WEAK = { ...USUAL, cpus: createCpus(undefined, 2) };
const SLOW_NODE = { ...USUAL, scene: "slow-node", requiresHandover: true };

const SCENES = {
  "a slow node hands over, and transactions recover": { ...SLOW_NODE, kind: "txn" },
  "a slow node under a CPU quota hands over, and keeps its links": {
    ...SLOW_NODE,
    kind: "put",
    cpus: createCpus(0.2),
  },
  "a partition that gets the whole load keeps serving": withRareScene(WEAK, "hot-partition"),
  "a node leads again after each import": withRareScene(USUAL, "import"),
  "goodput holds through a spike of two minutes": withRareScene(WEAK, "long-spike"),
};

for (const [name, overload] of Object.entries(SCENES)) {
  Deno.test(name, async () => {
    const drawn = drawSchedule(1, { theme: "overload" });
    const options = { ...drawn.options, partitions: 6, overload };
    assertEquals((await runOverload({ ...drawn, options }, false)).failure, undefined);
  });
}
