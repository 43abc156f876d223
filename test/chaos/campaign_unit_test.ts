// Tests of campaigns with made-up runs: verdicts, resumption, budgets, findings and shrinking.

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { loadBaseline } from "../../chaos/campaign/baseline.ts";
import { estimateTimeLeftMs } from "../../chaos/campaign/budget.ts";
import { loadCampaign, saveCampaign, vacateFolder } from "../../chaos/campaign/folder.ts";
import { overviewPage } from "../../chaos/campaign/overview.ts";
import { checkClientBypass } from "../../chaos/check/client_bypass.ts";
import { UsageError } from "../../chaos/cli/cli_options.ts";
import { runName, stepName } from "../../chaos/options.ts";
import { listContents } from "../../chaos/report/directory.ts";
import { chooseBySeed } from "../../chaos/run/prepare.ts";
import {
  execute,
  executeAndSave,
  ifReal,
  isCanary,
  listCases,
  OVERHEAD_MS,
  plan,
  testInFolder,
  violation,
} from "./fake_campaign.ts";

const MATRIX = ["--workload", "register,bank", "--nemesis", "kill,pause", "--seed", "3"];
const STORE = ["--system", "cmd:DB_KEY=hunter2 ./store {port}"];

function readFiles(dir: string): string {
  return ["campaign.json", "findings.json", "index.html"]
    .map((name) => Deno.readTextFileSync(`${dir}/${name}`)).join();
}

Deno.test("a campaign starts with a canary and passes only if the canary is caught", async () => {
  const held = await execute(plan(...MATRIX));
  assertEquals([held.valid, held.runs.map(isCanary)], [true, [true, false, false, false, false]]);
  const missed = await execute(plan(...MATRIX), () => ({ valid: true }));
  assertEquals([missed.valid, listCases(missed).at(-1).valid], ["unknown", "unknown"]);
  const unknown = await execute(plan(...MATRIX), ({ seed }) => seed === 5 && { valid: "unknown" });
  assertEquals(unknown.valid, "unknown");
});

Deno.test("a series has a canary only if it is asked for", async () => {
  assert(!(await execute(plan(...STORE))).runs.some(isCanary));
  const { valid, runs } = await execute(plan(...STORE, "--canary", "wrong-lww"));
  assertEquals([valid, runs.filter(isCanary)], [true, [runs[0]]]);
});

Deno.test("a campaign goes on after a crash, and a violation decides", async () => {
  const crash = { valid: "unknown", crashed: true };
  for (const args of [MATRIX, [...STORE, "--seed", "3"]]) {
    const crashed = await execute(plan(...args), ({ seed }) => seed === 4 && crash);
    assertEquals([crashed.valid, crashed.summary.runs.left], ["unknown", 0]);
    const both = await execute(
      plan(...args),
      ({ seed }) => ({ 4: crash, 6: violation("x") })[seed],
    );
    assertEquals(both.valid, false);
  }
});

Deno.test("--jobs applies to every plan, and a list of runs has one job by default", async () => {
  assertEquals((await execute(plan(...MATRIX))).activeMax, 1);
  assertEquals((await execute(plan(...MATRIX, "--jobs", "3"))).activeMax, 3);
});

Deno.test("runs that the system has no features for show as skipped", async () => {
  const args = [...STORE, "--workload", "each", "--nemesis", "none"];
  const done = await execute(plan(...args), undefined, { offers: ["kv"] });
  assertEquals([done.valid, done.summary.runs.left], [true, 0]);
  const skipped = listCases(done).filter(({ valid }) => valid === "skipped");
  assert(skipped.some(({ name }) => name.includes("-bank-")));
  assertStringIncludes(overviewPage(done.campaign, "out"), "<title>Held");
});

Deno.test("--nemesis each names the faults that it leaves out", () => {
  const { notes, runs } = plan("--nemesis", "each");
  for (const name of ["torn-write", "clients-lost-replies", "kill-all"]) {
    assert(!runs.slice(1).some(({ options }) => options.nemeses.includes(name)));
    assertStringIncludes(notes.join(), name);
  }
});

for (const args of [MATRIX, [...STORE, "--workload", "each", "--nemesis", "kill"], STORE]) {
  testInFolder(`a resumed campaign has the runs of an unbroken one: ${args}`, async (dir) => {
    const whole = await execute(plan(...args));
    const first = await executeAndSave(dir, plan(...args), undefined, { interruptAt: 3 });
    assertEquals(first.valid, "unknown");
    assertStringIncludes(first.output, "remaining: deno task chaos --resume reports/campaign-1");
    const second = await executeAndSave(dir, loadCampaign(dir));
    assertEquals([second.valid, listCases(second)], [true, listCases(whole)]);
    assertEquals(second.runs.map(runName), whole.runs.slice(2).map(runName));
    assertEquals((await execute(loadCampaign(dir))).runs, []);
  });
}

testInFolder("the plan of an earlier release can be resumed", async (dir) => {
  const { campaign } = await execute(plan(...MATRIX), ({ seed }) => seed === 4 && violation("x"), {
    dir,
    interruptAt: 4,
  });
  const runs = campaign.runs.map(({ options, isCanary }) => ({ options, isCanary }));
  Deno.writeTextFileSync(`${dir}/campaign.json`, JSON.stringify({ version: 1, seed: 3, runs }));
  const resumed = await execute(loadCampaign(dir));
  assertEquals([resumed.valid, resumed.runs.map(({ seed }) => seed)], [false, [5, 6]]);
  assertEquals(listCases(resumed).map(({ valid }) => valid), [true, false, true, true]);
});

testInFolder("a resumed campaign takes no foreign results, and loses no violation", async (dir) => {
  const { runs } = await executeAndSave(
    dir,
    plan(...MATRIX),
    ({ seed }) => seed === 4 && violation("x"),
  );
  for (const options of runs.slice(1, 3)) {
    const foreign = JSON.stringify({ valid: true, startedAt: "another time" });
    Deno.writeTextFileSync(`${dir}/${runName(options)}/results.json`, foreign);
  }
  const resumed = await execute(loadCampaign(dir));
  assertEquals([resumed.valid, resumed.runs.map(({ seed }) => seed)], [false, [3]]);
});

testInFolder("only an interrupted plan keeps secrets", async (dir) => {
  await executeAndSave(dir, plan(...STORE), undefined, { interruptAt: 2 });
  assertStringIncludes(Deno.readTextFileSync(`${dir}/campaign.json`), "hunter2");
  assertEquals(Deno.statSync(`${dir}/campaign.json`).mode & 0o777, 0o600);
  Deno.removeSync(`${dir}/campaign.json`);
  Deno.writeTextFileSync(`${dir}/campaign.json`, "");
  assert(!readFiles(dir).includes("hunter2"));
  for (const more of [[], ["--budget", "10s"], ["--budget", "5m"]]) {
    await executeAndSave(dir, plan(...STORE, ...more), () => violation("x"));
    assert(!readFiles(dir).includes("hunter2"), `${more}`);
  }
});

testInFolder(
  "a repeated campaign replaces its folder, and moves a violation aside",
  async (dir) => {
    const repeat = async (resultOf) => {
      const moved = vacateFolder(dir);
      assertEquals(listContents(dir), []);
      await executeAndSave(dir, plan(...MATRIX), resultOf);
      return moved?.slice(dir.length);
    };
    const fails = () => violation("x");
    const moves = [];
    for (const resultOf of [undefined, fails, fails, undefined, undefined]) {
      moves.push(await repeat(resultOf));
    }
    assertEquals(moves, [undefined, undefined, ".2", ".3", undefined]);
    assertEquals((await execute(loadCampaign(`${dir}.2`))).valid, false);
  },
);

Deno.test("the time left counts the overhead of the finished runs", async () => {
  const { campaign } = await execute(plan(...MATRIX), undefined, { interruptAt: 3 });
  assertEquals(estimateTimeLeftMs(campaign), 3 * (10_000 + OVERHEAD_MS));
});

Deno.test("a budget repeats the series with new seeds, past violations, and ends in time", async () => {
  const done = await execute(
    plan("--budget", "1h", "--jobs", "1"),
    ({ seed }) => seed === 2 && violation("x"),
  );
  assertEquals(done.valid, false);
  assert(done.nowMs <= 3_600_000 && done.nowMs > 3_590_000, `${done.nowMs}`);
  assertEquals(new Set(done.runs.map(({ seed }) => seed)).size, done.runs.length);
  const steps = Map.groupBy(done.runs, stepName);
  assertEquals([...steps.keys()], (await execute(plan("--series"))).runs.map(stepName));
  for (const runs of steps.values()) {
    assertEquals(new Set(runs.map(({ seed }) => JSON.stringify(chooseBySeed(seed)))).size, 4);
  }
  const cases = listCases(done).filter(({ valid }) => valid !== "skipped");
  assertEquals(cases.map(({ name }) => name), [...steps.keys()]);
  assertEquals(cases.filter(({ valid }) => valid !== true).length, 1);
});

Deno.test("a budget holds only if each step has held once, and no run had a symptom", async () => {
  const decide = async (budget, resultOf?) =>
    (await execute(plan(...MATRIX, "--budget", budget), resultOf && ifReal(resultOf))).valid;
  const once = (results) => ({ seed }) => seed === 4 && { valid: "unknown", ...results };
  assertEquals(await decide("5m", once({})), true);
  assertEquals(await decide("5m", once({ crashed: true })), "unknown");
  assertEquals(await decide("5m", once({ problem: "n1 did not start" })), "unknown");
  assertEquals(await decide("5m", once({ gates: [{ isSymptom: true }] })), "unknown");
  assertEquals(
    await decide("5m", (run) => run.workload === "bank" && { valid: "unknown" }),
    "unknown",
  );
  // The time is enough for one further run, which goes to the step that has not held.
  assertEquals(await decide("70s", once({})), true);
  assertEquals(await decide("40s"), "unknown");
  assertEquals(await decide("1s"), "unknown");
});

Deno.test("a run that misses a bypass of the clients' proxy does not outweigh its proof", async () => {
  const faults = [{ bit: true, writes: { served: 99, disturbed: 0, dropsReplies: true } }];
  const bypassed = { valid: "unknown", faults, gates: checkClientBypass(faults) };
  const nemesis = "clients-lost-replies";
  for (const args of [["--nemesis", nemesis, "--budget", "5m"], []]) {
    let attempts = 0;
    const { valid, summary } = await execute(
      plan(...STORE, ...args),
      ifReal(({ nemeses }) => nemeses.includes(nemesis) && ++attempts !== 2 && bypassed),
    );
    assertEquals([valid, summary.doubts.length], ["unknown", 1]);
  }
  // A series names the faults that never have an effect, and leaves them out.
  const { valid, output } = await execute(
    plan(...STORE),
    ({ nemeses }) => nemeses.includes(nemesis) && { ...bypassed, faults: [] },
  );
  assertEquals(valid, true);
  assertStringIncludes(output, "Faults on client links were not tested");
});

Deno.test("a budget does not repeat impossible steps, or a system that never serves", async () => {
  const tears = ({ nemeses }) => nemeses.includes("torn-write");
  const { valid, runs } = await execute(
    plan(...STORE, "--budget", "1h"),
    (run) => tears(run) && { valid: "unknown" },
  );
  assertEquals([valid, runs.filter(tears).length], [true, 2]);
  const dead = ifReal(() => ({ valid: "unknown", problem: "no program", counts: { ok: 0 } }));
  assertEquals((await execute(plan(...MATRIX, "--budget", "1h"), dead)).runs.length, 5);
});

testInFolder("a resumed budget uses only the rest of its time", async (dir) => {
  const first = await executeAndSave(dir, plan(...MATRIX, "--budget", "5m"), undefined, {
    interruptAt: 10,
  });
  const second = await execute(loadCampaign(dir));
  assertEquals([first.valid, second.valid], ["unknown", true]);
  const totalMs = first.nowMs + second.nowMs;
  assert(totalMs <= 300_000 && totalMs > 280_000, `${totalMs}`);
  assertEquals(second.summary.runs.held, first.summary.runs.held + second.runs.length);
});

Deno.test("the overview opens with one finding for each anomaly and workload", async () => {
  const { campaign, summary } = await execute(
    plan(...MATRIX, "--runs", "2"),
    ifReal(({ workload, nemeses, seed }) =>
      workload === "bank" ? seed === 10 && violation("lost write") : nemeses[0] === "kill" &&
        { ...violation("lost write", "stale read"), faults: Array(9 - seed).fill({}) }
    ),
  );
  assertEquals(
    summary.findings.map(({ anomaly, workload, runs, of }) => [anomaly, workload, runs, of]),
    [
      ["lost write", "register", 2, 4],
      ["lost write", "bank", 1, 4],
      ["stale read", "register", 2, 4],
    ],
  );
  assertEquals(summary.findings[0].faults, [{ nemeses: "kill", runs: 2, of: 2 }]);
  assertEquals(summary.findings[0].report, "pontoon-register-kill-4");
  const html = overviewPage(campaign, "out");
  assertStringIncludes(html, "<h1>Lost write, in 2 of 4 runs, and 2 other findings.</h1>");
  assertStringIncludes(html, "lost write: &lt;example&gt;.");
  assertStringIncludes(html, "chaos --workload register,bank --nemesis kill,pause");
  for (const { path } of campaign.runs) assertStringIncludes(html, `href="${path}/index.html"`);
});

testInFolder("a comparison marks findings as new, seen again or not seen", async (dir) => {
  const find = (...anomalies) =>
    ifReal(({ workload, nemeses }) =>
      workload === "bank" && nemeses[0] === "kill" && violation(...anomalies)
    );
  await executeAndSave(dir, plan(...MATRIX), find("a", "b"));
  assertEquals(loadBaseline(`${dir}/missing`, "pontoon"), undefined);
  assertEquals(
    loadBaseline(`${dir}/..`, "pontoon").findings,
    loadBaseline(dir, "pontoon").findings,
  );
  const compare = (resultOf) =>
    execute({ ...plan(...MATRIX), baseline: loadBaseline(dir, "pontoon") }, resultOf);
  const { summary } = await compare(find("b", "c"));
  assertEquals(
    [...summary.findings, ...summary.notSeen].map(({ anomaly, status }) => [anomaly, status]),
    [["b", "seen again"], ["c", "new"], ["a", "not seen"]],
  );
  const clean = await compare(undefined);
  assertEquals(clean.valid, true);
  assertStringIncludes(clean.output, "A, not seen in 2 runs, 1 of them with its faults");
  const crashed = await compare(ifReal(() => ({ valid: "unknown" })));
  assertStringIncludes(crashed.output, "A, which no run could have shown");
});

const FAULTS = ["partition", "kill-leader", "pause", "kill-all"];

/** Writes the report of a stale read, and returns the arguments that shrink it. */
function writeReport(dir: string, changes = {}): string[] {
  const [{ options }] = plan("--nemesis", [...FAULTS, "lag"].join("+"), "--rate", "77").runs;
  const faults = FAULTS.map((kind) => ({ kind }));
  const results = { ...violation("stale read"), faults, options: { ...options, ...changes } };
  Deno.mkdirSync(dir, { recursive: true });
  Deno.writeTextFileSync(`${dir}/results.json`, JSON.stringify(results));
  return ["--shrink", dir, "--budget", "1h"];
}

testInFolder("shrinking finds the fewest faults that repeat the anomaly", async (dir) => {
  for (const cause of [[], ["kill-all"], ["partition", "pause"], FAULTS]) {
    const { valid, summary, runs } = await execute(
      plan(...writeReport(dir)),
      ({ nemeses }) =>
        cause.every((name) => nemeses.includes(name))
          ? violation("stale read")
          : violation("lost write"),
    );
    assertEquals([valid, summary.shrunk.runs, summary.shrunk.of], [false, 3, 3]);
    assertStringIncludes(summary.shrunk.command, `--nemesis ${cause.join("+") || "none"} `);
    assert(runs.every(({ rate, nemeses }) => rate === 77 && !nemeses.includes("lag")));
  }
});

testInFolder(
  "shrinking is unknown if only other anomalies occur within its budget",
  async (dir) => {
    const { valid, nowMs, output } = await execute(plan(...writeReport(dir)), () => violation("x"));
    assertEquals([valid, nowMs], ["unknown", 3_600_000]);
    assertStringIncludes(output, "Stale read did not recur in 300 runs");
  },
);

testInFolder("shrinking does not conceal the pauses of --lead-in-turn", async (dir) => {
  const args = writeReport(dir, { leadsInTurn: true });
  const { summary } = await execute(plan(...args), () => violation("stale read"));
  assertStringIncludes(summary.sentence, "without faults, apart from --lead-in-turn, in 3 of 3");
});

testInFolder("shrinking takes no command or code from the report", async (dir) => {
  const theirs = {
    ...{ system: "cmd:./theirs {port}", workload: "./theirs.ts", faults: ["f: theirs / theirs"] },
    ...{ net: "hosts", hosts: ["theirs"], settings: { theirs: "1" }, mutant: "theirs" },
  };
  const args = writeReport(dir, theirs);
  assertThrows(() => plan(...args), UsageError, "give --system again");
  assertThrows(() => plan(...args, "--system", "etcd"), UsageError, "give --workload again");
  const own = ["--system", "pontoon", "--workload", "register"];
  assert(!JSON.stringify((await execute(plan(...args, ...own))).runs).includes("theirs"));
  for (const changes of [{ rate: "1 --system cmd:x" }, { nemeses: 5 }, { expect: null }]) {
    assertThrows(() => plan(...writeReport(dir, changes)), UsageError);
  }
});

testInFolder(
  "a run that crashed after its verdict stays unknown when it is resumed",
  async (dir) => {
    const { campaign } = await execute(plan(...MATRIX, "--budget", "2m"), undefined, { dir });
    Object.assign(campaign.runs[1].results, { valid: "unknown", crashed: true });
    saveCampaign(campaign, dir);
    assertEquals((await execute(loadCampaign(dir))).valid, "unknown");
  },
);
