// Checks that each check at a distant site finds its bug in real Pontoon processes.

import { assert, assertEquals, assertMatch } from "@std/assert";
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

Deno.test("the tills find an outbox that repeats a batch whose response was lost", async () => {
  const { valid, reason } = await runEnough({
    ...{ system: "pontoon", mutant: "outbox-repeats-an-unanswered-batch", workload: "tills" },
    ...{ nodes: 1, concurrency: 5, keys: 5, rate: 100, clients: "mixed", net: "proxy" },
    ...{ nemeses: [], expect: [], timeLimitMs: 6000, seed: 1 },
    edges: [{ name: "shop", roundTripMs: 40 }, { name: "kiosk", roundTripMs: 10 }],
  }, true);
  assertEquals(valid, false, reason);
  assertMatch(reason, /^Duplicated write: sale \d+ at /);
});
