// Checks what the overload benchmark publishes for the runs of one cell.

import { assertEquals, assertObjectMatch } from "@std/assert";
import { summarize } from "../../scripts/bench/overload/summary.ts";

const RUN = {
  capacity: 100,
  offered: 5,
  generatorCores: 0.3,
  recoveryMs: 0,
  counts: { failed: 2 },
};

Deno.test("a cell has the median and range of its goodputs, and the total of its failures", () => {
  const runs = [0.9, 0.4, 0.8].map((goodput) => ({ ...RUN, goodput }));
  assertObjectMatch(summarize(5, runs), { goodput: 0.8, range: "0.40 to 0.90", failed: 6 });
});

Deno.test("a cell is marked if the generator lacked CPU time or fell behind in any run", () => {
  const marks = [{}, { generatorCores: 0.97 }, { offered: 4.4 }]
    .map((changes) => summarize(5, [RUN, { ...RUN, ...changes }, RUN]).generator);
  assertEquals(marks, ["", "saturated", "saturated"]);
});
