// Tests of what a campaign's made-up runs count for: passes, doubts, accepted findings, comparisons
// and searches, and the sentences about them.

import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { loadBaseline } from "../../chaos/campaign/baseline.ts";
import { claimFolder, loadCampaign, vacateFolder } from "../../chaos/campaign/folder.ts";
import { overviewPage } from "../../chaos/campaign/overview.ts";
import { UNNAMED } from "../../chaos/check/anomalies.ts";
import { checkCoverage, EXIT_CHECK } from "../../chaos/check/coverage_checks.ts";
import { UsageError } from "../../chaos/cli/cli_options.ts";
import { junitXml } from "../../chaos/report/ci.ts";
import {
  execute,
  executeAndSave,
  ifReal,
  listCases,
  plan,
  testInFolder,
  violation,
} from "./fake_campaign.ts";

const SYSTEM = "cmd:./store {port}";
const STORE = ["--system", SYSTEM, "--jobs", "1"];
const ONE_STEP = [...STORE, "--workload", "register", "--nemesis", "kill", "--canary", "none"];

/** Returns the results of a run with these numbers of writes. Its fault begins at `faultMs`. */
function withWrites(ok: number, failed: number, faultMs = Infinity) {
  const calls = Array.from({ length: ok + failed }, (_, i) => (
    { kind: "write", doneMs: i, outcome: i < ok ? { type: "ok" } : { type: "fail", error: "500" } }
  ));
  const faults = [{ atMs: faultMs }];
  const gates = checkCoverage({ calls, kinds: ["write"], faults, nemeses: [], expect: [] });
  return { valid: gates.every(({ passed }) => passed) || "unknown", gates, faults };
}

/** Returns `results` for the runs whose number satisfies `isChosen`. */
function inRuns(isChosen: (number: number) => boolean, results: object) {
  let number = 0;
  return ifReal(() => isChosen(++number) && results);
}

Deno.test("a budget does not hold if the system serves nothing in one run, or little in most", async () => {
  const decide = async (isChosen, results) => {
    const done = await execute(plan(...ONE_STEP, "--budget", "60s"), inRuns(isChosen, results));
    assertEquals([done.runs.length, listCases(done).map(({ valid }) => valid)], [5, [done.valid]]);
    return done.valid;
  };
  const [one, most] = [(n) => n === 2, (n) => n > 2];
  assertEquals(await decide(one, withWrites(0, 100)), "unknown");
  for (const little of [withWrites(0, 100, 5), withWrites(1, 100), withWrites(0, 6)]) {
    assertEquals([await decide(one, little), await decide(most, little)], [true, "unknown"]);
  }
  // A busy machine or a rare kind makes few calls, which is no failure of the system.
  for (const few of [withWrites(2, 0), withWrites(0, 0)]) {
    assertEquals(await decide(most, few), true);
  }
});

Deno.test("the headline counts only the runs that held, and names the others", async () => {
  const args = [...ONE_STEP, "--budget", "60s"];
  const { summary } = await execute(plan(...args), inRuns((n) => n > 2, withWrites(0, 0)));
  assertMatch(summary.sentence, /held in 2 runs, with 18 operations .* 3 runs are inconclusive/);
});

Deno.test("a series that holds at a second attempt has one passing case for that step", async () => {
  const done = await execute(plan(...STORE), inRuns((n) => n === 1, withWrites(0, 0)));
  assertEquals(done.valid, true);
  assertStringIncludes(junitXml(listCases(done)), 'failures="0" errors="0"');
});

Deno.test("a budget that is too short says so before the first run, and ends with its verdict", async () => {
  const lines = (await execute(plan(...STORE, "--workload", "register", "--budget", "20s")))
    .output.split("\n");
  assertMatch(
    lines.slice(0, 3).join(),
    /needs about \d+ min.*budget of 20 s is probably too short/,
  );
  assertEquals(lines.filter((line) => line.includes("is unknown because")).length, 1);
  assertMatch(lines.at(-1), /^Verdict: unknown\. .* steps of the plan did not run/);
  assert(!lines.join().includes("unsupported: "));
  const { output } = await execute(plan(...STORE, "--budget", "1h"));
  assert(!output.includes("too short"));
  assertMatch(output, /\nVerdict: held\. .*$/);
});

Deno.test("a feature whose first probes get 503 is tested in every step once it serves", async () => {
  const listTested = ({ runs }) =>
    new Set(runs.flatMap(({ workload, nemeses }) => workload.split("+").map((w) => w + nemeses)));
  const each = ["--workload", "each", "--nemesis", "kill"];
  for (const args of [[], ["--budget", "30m"], ["--jobs", "3"], each]) {
    const unavailable = (run) => run <= 3 ? ["sums", "ttl"] : [];
    const late = await execute(plan(...STORE, ...args), undefined, { unavailable });
    assertEquals(late.valid, true);
    const prompt = await execute(plan(...STORE, ...args));
    assertEquals(listTested(prompt).difference(listTested(late)), new Set());
    assertEquals(new Set(late.runs.slice(1).map(({ seed }) => seed)).size, late.runs.length - 1);
  }
  const never = await execute(plan(...STORE), undefined, { unavailable: () => ["sums"] });
  assertStringIncludes(never.output, "as by 503: lock, counter");
  const tooLate = await execute(plan(...STORE, "--nodes", "1", "--budget", "50s"), undefined, {
    unavailable: (run) => run <= 3 ? ["sums"] : [],
  });
  assertEquals(tooLate.valid, "unknown");
});

Deno.test("the canary takes only its seed from the command line, and the overview shows it", async () => {
  const canary = ["--canary", "wrong-lww", "--runs", "2"];
  const { campaign, output } = await execute(
    plan(...ONE_STEP, ...canary, "--concurrency", "1", "--keys", "99", "--lead-in-turn"),
  );
  assertEquals(campaign.runs[0].options, plan(...canary).runs[0].options);
  assertMatch(
    overviewPage(campaign, "out"),
    /deliberately buggy[^]*Caught: stale read in wrong-lww/,
  );
  assertStringIncludes(output, "caught the stale read of its canary");
});

Deno.test("a campaign does not hold if its runs have tested different code", async () => {
  const decide = async (resultsOf) =>
    (await execute(plan(...ONE_STEP, "--runs", "2"), ({ seed }) => resultsOf(`${seed}`))).summary;
  const file = (sha256) => ({ workloads: [{ files: [{ file: "w.ts", sha256 }], libraries: {} }] });
  assertEquals((await decide(file)).doubts, ["w.ts: it changed during the campaign"]);
  assertEquals((await decide((etcd) => ({ versions: { etcd } }))).valid, "unknown");
  assertEquals((await decide((id) => ({ versions: { os: id, pontoon: id } }))).valid, true);
});

function writeAccepted(dir: string, entries: unknown): string[] {
  Deno.writeTextFileSync(`${dir}.json`, `\ufeff${JSON.stringify(entries)}`);
  return ["--accept", `${dir}.json`];
}

const KNOWN = { system: SYSTEM, workload: "register", anomaly: "Lost write" };

testInFolder("an accepted finding is shown, passes its step and stops no series", async (dir) => {
  const args = [...STORE, "--workload", "register", ...writeAccepted(dir, [KNOWN])];
  const done = await execute(plan(...args), () => violation("lost write"));
  assertEquals([done.valid, done.runs], [true, (await execute(plan(...args))).runs]);
  assertMatch(done.output, /Lost write, in .* on cmd:\.\/store \{port\} \(accepted\)/);
  assertMatch(junitXml(listCases(done)), /failures="0" errors="0"[^]*Accepted: found lost write/);
});

testInFolder("anything beside an accepted finding still fails the campaign", async (dir) => {
  const decide = async (entry, results) =>
    (await execute(plan(...ONE_STEP, ...writeAccepted(dir, [entry])), () => results)).valid;
  const lost = violation("lost write");
  assertEquals(await decide(KNOWN, violation("lost write", "stale read")), false);
  assertEquals(await decide({ ...KNOWN, workload: "bank" }, lost), false);
  assertEquals(await decide({ ...KNOWN, system: "cmd:./other {port}" }, lost), false);
  const symptom = (name) => ({ gates: [{ name, passed: false, isSymptom: true }] });
  assertEquals(await decide(KNOWN, { ...lost, ...symptom("the rate came back") }), "unknown");
  assertEquals(await decide(KNOWN, { ...lost, crashed: true }), "unknown");
  const [outage, down] = [{ ...KNOWN, anomaly: "no recovery" }, violation("no recovery")];
  assertEquals(await decide(outage, { ...down, ...symptom("the rate came back") }), true);
  assertEquals(await decide(outage, { ...down, ...symptom(EXIT_CHECK) }), "unknown");
});

testInFolder(
  "an interrupted run with an accepted finding is repeated on resumption",
  async (dir) => {
    const campaign = plan(...ONE_STEP, "--runs", "2", ...writeAccepted(dir, [KNOWN]));
    await executeAndSave(
      dir,
      campaign,
      inRuns((n) => n === 2, { ...violation("lost write"), interrupted: true }),
    );
    const resumed = await execute(loadCampaign(dir));
    assertEquals([resumed.valid, resumed.runs.length], [true, 1]);
  },
);

testInFolder("--accept rejects an unnamed anomaly and a malformed list", (dir) => {
  for (
    const [entries, cause] of [
      [[KNOWN, { ...KNOWN, anomaly: UNNAMED }], "entry 2 is an unnamed anomaly"],
      [[{ ...KNOWN, system: undefined }], 'needs the string "system"'],
      [[null], "entry 1"],
      [KNOWN, "must be a list"],
    ]
  ) assertThrows(() => plan(...writeAccepted(dir, entries)), UsageError, cause);
  assertThrows(() => plan("--accept", `${dir}/missing`), UsageError, "Cannot use --accept");
});

/** Runs a campaign in `dir` against the one that was there, and returns its summary. */
async function runNight(dir: string, results: object, args = ONE_STEP) {
  const campaign = { ...plan(...args), baseline: loadBaseline(dir, SYSTEM) };
  return (await executeAndSave(dir, campaign, () => results)).summary;
}

testInFolder("a rare finding is new only once, and only for its own system", async (dir) => {
  const statuses = [];
  for (const results of [{}, violation("x"), {}, {}, violation("x")]) {
    const { findings, notSeen } = await runNight(dir, results);
    statuses.push([...findings, ...notSeen].map(({ status }) => status).join());
  }
  assertEquals(statuses, ["", "new", "not seen", "not seen", "seen again"]);
  assertEquals(loadBaseline(dir, "cmd:./other {port}"), undefined);
});

testInFolder("the findings of earlier releases are compared by their command", async (dir) => {
  await runNight(dir, {
    ...violation("x"),
    anomalies: { counts: { x: 1 } },
    options: { ...plan(...ONE_STEP).runs[0].options, workload: "register+durability" },
  });
  const path = `${dir}/findings.json`;
  const omitSystem = (key, value) => key === "system" ? undefined : value;
  Deno.writeTextFileSync(path, JSON.stringify(JSON.parse(Deno.readTextFileSync(path), omitSystem)));
  assertEquals(loadBaseline(dir, "pontoon"), undefined);
  const { findings, notSeen } = await runNight(dir, violation("x"));
  assertEquals([findings.map(({ status }) => status), notSeen], [["seen again"], []]);
});

testInFolder("only runs that could have shown a finding count against it", async (dir) => {
  await runNight(dir, violation("x"), [...ONE_STEP, "--nemesis", "kill+pause"]);
  for (
    const [results, nemesis, expected] of [
      [{ ...violation("y"), checked: [] }, "kill", [0, 0]],
      [{ valid: "unknown" }, "kill", [0, 0]],
      [violation("y"), "kill", [1, 1]],
      [{}, "pause+lag+kill", [1, 1]],
      [{}, "none", [1, 0]],
    ]
  ) {
    const { notSeen } = await runNight(dir, results, [...ONE_STEP, "--nemesis", nemesis]);
    const { of, withItsFaults } = notSeen.find(({ anomaly }) => anomaly === "x");
    assertEquals([of, withItsFaults], expected);
  }
});

testInFolder("a search counts only runs that could have shown its anomaly", async (dir) => {
  const found = { ...violation("lost write", "stale read"), faults: [{ kind: "kill" }] };
  const accept = writeAccepted(dir, [KNOWN]);
  const { campaign } = await executeAndSave(dir, plan(...ONE_STEP, ...accept), () => found);
  // The overview's command searches for the finding that is not accepted.
  assertStringIncludes(
    overviewPage(campaign, dir),
    `--workload register ${accept.join(" ")}</code>`,
  );
  const args = ["--shrink", `${dir}/${campaign.runs[0].path}`, ...STORE, ...accept];
  const dead = { valid: "unknown", reason: "no program", counts: { ok: 0 } };
  const { summary } = await execute(plan(...args), () => dead);
  assertEquals(summary.sentence, "Nothing was checked: no run could have shown the stale read.");
  assertStringIncludes(summary.doubts.join(), "no program");
  const { output } = await execute(plan(...args), inRuns((n) => n > 3, { valid: "unknown" }));
  assertStringIncludes(output, "Stale read did not recur in 3 runs.");
});

testInFolder("a folder has one campaign at a time, and its pages follow a move", async (dir) => {
  {
    using _lock = claimFolder(dir);
    await executeAndSave(dir, plan(...ONE_STEP), () => violation("x"));
    assertEquals(vacateFolder(dir), `${dir}.2`);
    assertThrows(() => claimFolder(dir), Error, "another campaign is running");
  }
  claimFolder(dir)[Symbol.dispose]();
  assertStringIncludes(Deno.readTextFileSync(`${dir}.2/index.html`), `--shrink ${dir}.2/store-`);
});
