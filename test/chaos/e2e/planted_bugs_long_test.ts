// Runs the aimed faults of the default series against the Raft store with planted bugs. The clusters
// mostly wait, so they run side by side. Power cuts need root, and have their own file.

import { assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { parseCommand } from "../../../chaos/cli/cli_options.ts";
import { shellQuote } from "../../../chaos/options.ts";
import { run } from "../../../chaos/run/run.ts";

const STORE = fileURLToPath(new URL("../planted/raft.ts", import.meta.url));
/** A run ends at its first violation, so only the correct store and a missed bug take this long. */
const SEARCH_MS = 40_000;

/** Executes the run of the series that has the first of `nemeses`, with only those nemeses. */
async function runAimed(bug: string, nemeses: string[], environment = "") {
  const program = [Deno.execPath(), "run", "-A", "--no-config", STORE].map(shellQuote).join(" ");
  const system = `cmd:${environment} ${program} {port} {name} {named-peers} {data} ${bug}`;
  const planned = parseCommand(["--system", system, "--rate", "30"], () => 1).runs
    .find((options) => options.nemeses.includes(nemeses[0]));
  const out = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  try {
    return await run({ ...planned, nemeses, timeLimitMs: SEARCH_MS, leadsInTurn: false }, { out });
  } finally {
    Deno.removeSync(out, { recursive: true });
  }
}

Deno.test("the aimed faults expose their bugs, and do not accuse the correct store", async () => {
  const [correct, ...broken] = await Promise.all([
    runAimed("none", ["torn-write", "restart-voter", "revive-leader"]),
    runAimed("torn-tail", ["torn-write"]),
    runAimed("forgotten-vote", ["restart-voter"]),
    runAimed("old-term-commit", ["revive-leader"], "HIDES_LEADER=1"),
  ]);
  assertEquals(correct.valid, true, correct.reason);
  assertEquals(correct.problem, undefined);
  for (const { valid, reason, options } of broken) {
    assertEquals(valid, false, `${options.system}: ${reason}`);
    assertMatch(reason, /^(Lost write|Stale read)/);
  }
});
