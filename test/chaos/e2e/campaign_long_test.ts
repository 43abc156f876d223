// End-to-end tests of short campaigns: Pontoon passes under kills, every deliberately buggy system
// is caught, and each run leaves a complete report and no processes.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { BUGGY_SYSTEMS } from "../../../chaos/systems/mod.ts";
import type { RunResults } from "../../../chaos/check/run_record.ts";
import { check, kv, parseHistory } from "../../../checker/mod.ts";
import { ChaosProcess, processesWith } from "../chaos_process.ts";
import { testSeed } from "../../support/seed.ts";

const SEED = 1 + testSeed() % 1e6;

function resultsIn(dir: string): RunResults {
  return JSON.parse(Deno.readTextFileSync(`${dir}/results.json`));
}

async function bench(
  args: readonly string[],
  check: (dir: string, end: { code: number; output: string }) => void,
): Promise<void> {
  console.log(`seed ${SEED}`);
  const tool = new ChaosProcess([...args, "--seed", `${SEED}`]);
  try {
    const end = await tool.ended();
    assertEquals(processesWith(tool.dir), [], "processes are still running");
    check(tool.dir, end);
  } finally {
    await tool.dispose();
  }
}

function assertCaught(dir: string): void {
  const { valid, reason, checker } = resultsIn(dir);
  assertEquals(valid, false);
  assertStringIncludes(reason, "cannot be linearized");
  assertEquals(checker?.verdict, "illegal");
}

const [canary, ...others] = BUGGY_SYSTEMS;

/** The flags of `ONE_TURN` in `run_enough.ts`. */
const ONE_TURN = ("--schedule sequential --time-limit 1.5s --recovery-time 20s " +
  "--fault-interval 100ms..300ms --fault-duration 400ms..700ms").split(" ");

Deno.test("in a campaign, pontoon passes under kills and misbehaving clients, and the canary is caught", async () => {
  const what = `--system pontoon-redis --nemesis kill-one,clients --rate 40 --canary ${canary}`;
  const args = [...what.split(" "), ...ONE_TURN];
  await bench(args, (dir, { code, output }) => {
    assertEquals(code, 0, output);
    const campaign = `${dir}/campaign-${SEED}`;
    assertStringIncludes(output, `caught: ${canary}`);
    assert(/deliberately buggy store\. [A-Z][\w -]+: /.test(output), output);
    assertStringIncludes(output, "3 of 3 runs had the expected result");
    assertStringIncludes(Deno.readTextFileSync(`${campaign}/index.html`), "held in 2 runs");
    assertCaught(`${campaign}/${canary}-register-none-${SEED}`);
    const run = `${campaign}/pontoon-redis-register-kill-one-${SEED}`;
    const results = resultsIn(run);
    assertEquals([results.valid, results.interrupted], [true, false]);
    assert(results.faults.some(({ kind, bit }) => kind === "kill-one" && bit));
    for (
      const file of ["index.html", "history.edn", "nodes/n1.log", "nodes/n2.log", "nodes/n3.log"]
    ) {
      assert(Deno.statSync(`${run}/${file}`).size > 0, `${file} is empty`);
    }
    // The standalone checker reaches the same verdict from the history file.
    const history = parseHistory(Deno.readTextFileSync(`${run}/history.ndjson`));
    assertEquals(check(history.operations, kv()).verdict, "linearizable");
    const { faults } = resultsIn(`${campaign}/pontoon-redis-register-clients-${SEED + 1}`);
    assert(faults.some(({ detail }) => /[1-9]\d* responses abandoned/.test(detail)), output);
  });
});

Deno.test("workloads with their own checkers pass on a cluster without faults", async () => {
  const workloads = ["ttl", "lock", "scan", "watch"];
  const what = ["--workload", workloads.join("+"), "--nemesis", "none"];
  await bench([...what, "--time-limit", "4s", "--rate", "100"], (dir, { code, output }) => {
    assertEquals(code, 0, output);
    assertEquals(resultsIn(`${dir}/pontoon-combined-none-${SEED}`).passed, workloads);
  });
});

for (const system of others) {
  Deno.test(`the buggy system ${system} is caught`, async () => {
    const nemesis = system === "wrong-unsynced" ? "kill-all" : "none";
    const args = ["--system", system, "--nemesis", nemesis, "--time-limit", "4s", "--rate", "100"];
    await bench(args, (dir, { code, output }) => {
      assertEquals(code, 1, output);
      assertCaught(`${dir}/${system}-register-${nemesis}-${SEED}`);
    });
  });
}

Deno.test("usage errors exit with 64 and start nothing", async () => {
  const tool = new ChaosProcess(["--nemesis", "earthquake"]);
  try {
    const { code, output } = await tool.ended();
    assertEquals(code, 64);
    assertStringIncludes(output, "--nemesis must be one of");
    assertEquals([...Deno.readDirSync(tool.dir)], []);
  } finally {
    await tool.dispose();
  }
});
