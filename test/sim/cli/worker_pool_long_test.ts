// Tests parallel campaigns: results stay in seed order, and a failed worker affects only its own
// seed.

import { assertEquals, assertMatch } from "@std/assert";
import { type CampaignOptions, newCampaign, runCampaign, type Runner } from "./campaign.ts";
import { WorkerPool } from "./worker_pool.ts";
import { RunProcess, TERMINATION } from "./run_process.ts";
import { drawSchedule } from "../schedule.ts";

const OPTIONS: CampaignOptions = {
  out: undefined,
  minutes: Infinity,
  failuresMax: 1,
  shrink: false,
  shrinkMinutes: 0,
  stopped: () => false,
};

/** Fake runner on which later seeds tend to finish first. Seeds 5 and 7 fail. */
const runner: Runner = async ({ seed }) => {
  for (let i = seed % 4; i < 4; i++) await new Promise((resolve) => setTimeout(resolve));
  return {
    seed,
    traceHash: `${seed}`,
    simulatedMs: 10 ** (seed % 5),
    events: 0,
    operations: seed,
    unknown: 1,
    elections: 0,
    undecided: false,
    failure: seed === 5 || seed === 7 ? { invariant: `i${seed}`, message: "" } : undefined,
  };
};

/** Runs a campaign. Returns its final state and the seeds that it started. */
async function runWithRunners(runnerCount: number, options: CampaignOptions) {
  const state = newCampaign(1, 12, {});
  const started: number[] = [];
  const observed: Runner = (schedule) => {
    started.push(schedule.seed);
    return runner(schedule);
  };
  const passed = await runCampaign(state, options, Array(runnerCount).fill(observed));
  return { state: { ...state, wallMs: 0 }, passed, started };
}

Deno.test("a campaign's result does not depend on the number of runners", async () => {
  for (const failuresMax of [1, 2, 3]) {
    const serial = await runWithRunners(1, { ...OPTIONS, failuresMax });
    assertEquals(serial.state.nextSeed, [6, 8, 13][failuresMax - 1]);
    assertEquals(serial.started.length, serial.state.nextSeed - 1);
    for (const runnerCount of [2, 5]) {
      const parallel = await runWithRunners(runnerCount, { ...OPTIONS, failuresMax });
      assertEquals(parallel.state, serial.state);
      assertEquals(parallel.passed, false);
    }
  }
});

Deno.test("a parallel campaign continues after it has rerun a failing seed", async () => {
  const out = Deno.makeTempDirSync();
  const realSetTimeout = setTimeout;
  // Unlike `runner`, `slow` finishes a seed while the rerun has replaced the timers.
  const slow: Runner = async (schedule) => {
    const result = await runner(schedule);
    if (schedule.seed > 5) await new Promise((resolve) => realSetTimeout(resolve, 20));
    return { ...result, failure: schedule.seed === 5 ? result.failure : undefined };
  };
  try {
    const state = newCampaign(5, 30, { nodes: 3, partitions: 1, rate: 1 });
    await runCampaign(state, { ...OPTIONS, out, failuresMax: 2 }, [slow, slow]);
    assertEquals([state.nextSeed, state.failures.length], [31, 1]);
  } finally {
    Deno.removeSync(out, { recursive: true });
  }
});

Deno.test("an interrupted campaign counts every seed that it started", async () => {
  let requested = 0;
  const { state, started } = await runWithRunners(3, {
    ...OPTIONS,
    stopped: () => ++requested > 4,
  });
  assertEquals(started, [1, 2, 3, 4]);
  assertEquals(state.nextSeed, 5);
});

Deno.test("the worker pool runs at most openMax jobs ahead of the caller", async () => {
  let taken = 0;
  const leads: number[] = [];
  const worker = (job: number) => {
    leads.push(job - taken);
    return Promise.resolve(job);
  };
  const pool = new WorkerPool([worker, worker], [1, 2, 3, 4, 5, 6, 7, 8, 9].values(), 3);
  for (let job = await pool.next(); job !== undefined; job = await pool.next()) {
    assertEquals(job, ++taken);
    await new Promise((resolve) => setTimeout(resolve));
  }
  assertEquals(taken, 9);
  assertEquals(Math.max(...leads), 3);
});

Deno.test("a worker process that exits or hangs fails its seed and is replaced", async () => {
  const script = Deno.makeTempFileSync({ suffix: ".ts" });
  Deno.writeTextFileSync(
    script,
    `for await (const chunk of Deno.stdin.readable) {
      const { seed } = JSON.parse(new TextDecoder().decode(chunk));
      if (seed === 2) Deno.exit(7);
      if (seed === 4) for (;;);
      console.log(JSON.stringify({ seed }));
    }`,
  );
  const readLock = () => Deno.readTextFileSync(new URL("../../../deno.lock", import.meta.url));
  const lock = readLock();
  const process = new RunProcess({ script, runMsMax: 5000 });
  try {
    const results = [];
    for (const seed of [1, 2, 3, 4, 5]) results.push(await process.run(drawSchedule(seed)));
    assertEquals(results.map(({ seed }) => seed), [1, 2, 3, 4, 5]);
    const [, exited, , hung] = results.map(({ failure }) => failure);
    assertEquals([exited?.invariant, hung?.invariant], [TERMINATION, TERMINATION]);
    assertMatch(exited!.message, /exit code 7/);
    assertMatch(hung!.message, /killed after 5 s/);
    assertEquals(results.filter(({ failure }) => failure === undefined).length, 3);
    assertEquals(readLock(), lock, "a script outside the checkout must keep the lock file");
  } finally {
    await process.end();
    Deno.removeSync(script);
  }
});
