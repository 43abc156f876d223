// Checks that each check at a distant site finds its bug in real Pontoon processes.

import { assert, assertEquals } from "@std/assert";
import { ONE_TURN, runEnough } from "../run_enough.ts";

const MESSAGES = {
  "stale-read-ignores-its-bound": /^e1 at asia returned revision \d+ .* with a bound of/,
  "session-runs-backwards": /^at asia, a client read .* after its own write/,
  "local-result-skips-validation": /^at asia, a local transaction found/,
  "local-commit-skips-validation": /^at asia, .* as another one did/,
};

for (const [mutant, expected] of Object.entries(MESSAGES)) {
  Deno.test(`the clients at a site find the mutant ${mutant}`, async () => {
    const { valid, reason, judgement } = await runEnough({
      ...{ system: "pontoon", mutant, workload: "register", nemeses: ["partition-site"] },
      ...{ nodes: 3, concurrency: 5, keys: 5, rate: 30, clients: "mixed", net: "proxy" },
      ...{ expect: [], ...ONE_TURN, faultMs: [1500, 1500], seed: 1 },
      sites: [{ name: "asia", roundTripMs: 150 }],
    }, true);
    assertEquals(valid, false, reason);
    assert(judgement.violations.some(({ message }) => expected.test(message)), reason);
  });
}
