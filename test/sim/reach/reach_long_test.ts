// Checks that the simulator still reaches the code, the limits and the fixed bugs that it reached
// when `deno task sim:reach --record` last ran.

import { assertEquals } from "@std/assert";
import { selectTurn } from "../../mutants/rotation.ts";
import { findShortfalls, GATE_THEMES, gateCampaign, readFloors } from "./floors.ts";
import { measureReach } from "./measure.ts";

// Beside other tests, an instrumented seed of the whole API can exceed a seed's time limit. That
// theme therefore runs only when all do.
const runsAll = selectTurn(GATE_THEMES, 1, String).length > 1;
const THEMES = GATE_THEMES.filter((theme) => runsAll || theme !== "whole-api");

for (const theme of selectTurn(THEMES, 1, String)) {
  Deno.test(`fixed seeds of ${theme} reach the recorded coverage and probes`, async () => {
    const out = Deno.makeTempDirSync({ prefix: "pontoon-reach-" });
    try {
      const reach = await measureReach([...gateCampaign(theme), "--jobs", "2"], out);
      assertEquals(findShortfalls(reach, readFloors(theme)), []);
      assertEquals(reach.code, 0, "a seed failed");
    } finally {
      Deno.removeSync(out, { recursive: true });
    }
  });
}
