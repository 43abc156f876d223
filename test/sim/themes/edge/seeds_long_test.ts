// Runs seeds of the theme `edge`, of which the default mix draws too few to find a bug in the copy.

import { assertEquals } from "@std/assert";
import { drawSchedule } from "../../schedule.ts";
import { runEdgeTheme } from "./run.ts";

Deno.test("an edge proxy keeps its guarantees under random faults", async () => {
  for (let seed = 1; seed <= 10; seed++) {
    const { failure } = await runEdgeTheme(drawSchedule(seed, { theme: "edge" }), false);
    assertEquals(failure, undefined, `replay with: deno task sim --theme edge --seed ${seed}`);
  }
});
