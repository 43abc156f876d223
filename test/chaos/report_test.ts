// Tests a report's statements against stores with known behaviour, and the data that it must omit.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { LeaderObserver } from "../../chaos/base/leader_observer.ts";
import { describeOutages } from "../../chaos/check/outages.ts";
import { parseCommand } from "../../chaos/cli/cli_options.ts";
import { formatCommand } from "../../chaos/options.ts";
import { reportData } from "../../chaos/report/data.ts";
import { buildResults, generateFiles } from "../../chaos/report/write.ts";
import { traceModule } from "../../chaos/workloads/module/provenance.ts";
import { checkWorkload } from "../../checker/mod.ts";

const OK = { type: "ok", output: null };
const REFUSED = { type: "fail", error: "503" };

/** Returns 100 calls a second in each period, which take `tookMs` or never end. */
function listCalls(...periods) {
  return periods.flatMap(([fromS, toS, outcome, tookMs = 4]) =>
    Array.from({ length: 100 * (toS - fromS) }, (_, i) => 1000 * fromS + 10 * i).map((atMs) => ({
      ...{ process: 0, client: 0, node: "n1", kind: "put", input: {}, attempts: 1, call: atMs },
      ...{ atMs, ...outcome && { outcome, doneMs: atMs + tookMs } },
    }))
  );
}

function createRecord(change, ...flags) {
  const [options] = parseCommand(["--rate", "100", ...flags], () => 1).runs;
  return {
    ...{ name: "run", options, command: formatCommand(options), startedAt: "", versions: {} },
    ...{ nodes: ["n1", "n2"], faults: [], elections: [], spans: [], gates: [], files: {} },
    ...{ valid: true, reason: "", counts: {}, calls: [], elapsedMs: 1 },
    judgement: { violations: [], operations: [] },
    ...change,
  };
}

function readReport(change) {
  const record = createRecord(change);
  const data = reportData(record, buildResults(record));
  const figures = data.figures.map(({ label, value, note }) => [label, `${value}; ${note}`]);
  return { ...data, ...Object.fromEntries(figures) };
}

Deno.test("the runner's own pause is labelled, and is neither an outage nor a loss of throughput", () => {
  const report = readReport({
    calls: listCalls([0, 4, OK], [14, 15, OK]),
    elapsedMs: 15_000,
    phases: [{ name: "running", atMs: 0 }, { name: "healing", atMs: 4000 }],
  });
  assertMatch(report["longest outage"], /^4\.0 ms/);
  assertMatch(report.throughput, /^100\/s; successful, in 5\.0 s/);
  assertEquals(report.pauses, [
    { from: 3994, to: 14_000, label: "runner paused: waiting for the nodes" },
  ]);
});

Deno.test("an outage lasts while calls fail or hang, on both sides of a pause", () => {
  const measure = (...periods) =>
    readReport({ calls: listCalls(...periods), elapsedMs: 20_000 })["longest outage"];
  assertMatch(measure([0, 2, OK], [2, 5, REFUSED], [5, 20, OK]), /^3\.0 s.* from 2\.0 s/);
  assertMatch(measure([0, 2, OK], [2, 3, OK, 6000], [9, 20, OK]), /^6\.0 s/);
  assertMatch(measure([0, 2, OK], [2, 3, REFUSED], [13, 15, REFUSED], [15, 20, OK]), /^3\.0 s/);
  assertMatch(measure([0, 2, OK], [2, 4, REFUSED]), /^2\.0 s/);
  assertMatch(measure([0, 2, OK], [2, 3, undefined]), /^18(\.0)? s/);
  assertMatch(measure([0, 9, { type: "fail", error: "conflict: held" }]), /^4\.0 ms/);
});

Deno.test("the counts include open calls, and the latencies only successes", () => {
  const report = readReport({
    calls: listCalls([0, 3, OK], [3, 4, OK, 200], [4, 5, REFUSED, 900], [5, 7, undefined]),
    faults: [true, false].map((bit) => ({ kind: "kill", targets: [], atMs: 1, untilMs: 2, bit })),
    elapsedMs: 8000,
  });
  assertEquals(report.operations, "700; 400 ok · 100 failed · 200 unknown");
  assertStringIncludes(report.results.sentence, "700 operations");
  assertEquals(report["median latency"], "4.0 ms; p99 200 ms · max 200 ms");
  assertEquals(report.faults, "2; 1 took effect");
});

Deno.test("the count, the sentence and the chart show the same leader changes", async () => {
  const reports = [[0, "n1"], [1, "n2"], [2, "n2"]];
  const observer = new LeaderObserver({
    nodes: [{ name: "n1", running: true }],
    status: () => reports.splice(0, 1).map(([term, leader]) => ({ partition: "1", term, leader })),
  }, () => 0);
  while (reports.length > 0) await observer.watch(() => true);
  const report = readReport({ elections: observer.elections, leadersOf: "partition 1" });
  assertEquals(report["leader changes"], "1; of partition 1, highest term 2");
  assertEquals(report.elections.map(({ leader }) => leader), ["n2"]);
  assertStringIncludes(report.results.sentence, "the leader of partition 1 changed once");
  assertEquals(report.headline.includes("leader"), false);
});

Deno.test("a node's lane has a gap only while that node does not respond", async () => {
  let nowMs = 0;
  let isHung = false;
  const status = async ({ name }) => {
    if (name === "n1" || !isHung) return [{ partition: "1", term: 1, leader: "n1" }];
    await new Promise((resolve) => setTimeout(resolve));
    nowMs += 1000;
  };
  const nodes = ["n1", "n2"].map((name) => ({ name, running: true }));
  const observer = new LeaderObserver({ nodes, status }, () => nowMs);
  for (isHung of [false, true, true, false]) await observer.watch(() => true);
  const lanes = observer.spans.map(({ node, fromMs, toMs }) => `${node} ${fromMs}-${toMs}`);
  assertEquals(lanes, ["n1 0-2000", "n2 0-0", "n2 2000-2000"]);
});

Deno.test("a run warns if most of the time in which it sent calls passed without a success", () => {
  const describe = (endS, periods, faults = [], rate = 100) =>
    describeOutages(listCalls(...periods), 1000 * endS, rate, faults);
  const failing = [[0, 2, OK], [2, 10, REFUSED]];
  const held = [{ holdsClients: true, atMs: 2000, untilMs: 10_000 }];
  assertStringIncludes(describe(10, failing), "during 80 % of the run");
  assertEquals(describe(10, [[0, 6, OK], [6, 10, REFUSED]]), undefined);
  assertEquals(describe(10, failing, [], 0.5), undefined);
  assertEquals(describe(30, [[0, 2, OK], [29, 30, OK]]), undefined);
  assertEquals(describe(10, failing, held), undefined);
  assertStringIncludes(
    describe(18, [[0, 2, OK], [2, 18, REFUSED]], held),
    "during 80 % of the run",
  );
});

Deno.test("a report holds no environment variable and no password of a URL", () => {
  const system = "cmd:token='secret 1' PORT={port} env KEY=secret2 sh -c 'A=secret3 ./store' " +
    "--db postgres://me:secret@4@db/x --mode=fast size=9";
  const calls = listCalls([0, 1, {
    type: "fail",
    error: "no redis://:secret5@db?password=secret6",
  }]);
  const record = createRecord(
    { calls, reason: "no https://me:secret7@db" },
    ...["--system", system, "--fault", "f: B=secret8 ./on / c=secret9 ./off"],
  );
  for (const [name, text] of generateFiles(record)) {
    assertEquals(text.match(/.{0,20}secret.{0,20}/g), null, name);
  }
  for (const kept of ["token=$token PORT={port} env KEY=$KEY", "me:***@db/x --mode=fast size=9"]) {
    assertStringIncludes(record.command, kept);
  }
});

Deno.test("a report names a workload's files and libraries, and has the source only on request", async () => {
  const dir = Deno.makeTempDirSync();
  const files = {
    "package.json": '{ "dependencies": { "@db/client": "^1" } }',
    "node_modules/@db/client/package.json": '{ "name": "@db/client", "version": "1.2.3" }',
    "node_modules/@db/client/index.js": "",
    "db.ts": 'import "@db/client"; // private',
    "mine.ts": 'import "./db.js"; import "node:fs";',
  };
  Deno.mkdirSync(`${dir}/node_modules/@db/client`, { recursive: true });
  for (const [name, text] of Object.entries(files)) Deno.writeTextFileSync(`${dir}/${name}`, text);
  try {
    for (const includesSource of [false, true]) {
      const workloads = [await traceModule("./mine.ts", includesSource, dir)];
      assertEquals(workloads[0].files.map(({ file }) => file), ["mine.ts", "db.ts"]);
      assertEquals(workloads[0].libraries, { "@db/client": "1.2.3" });
      for (const [, text] of generateFiles(createRecord({ workloads }))) {
        assertStringIncludes(text, createHash("sha256").update(files["mine.ts"]).digest("hex"));
        assertStringIncludes(text, "1.2.3");
        assertEquals(text.includes("// private"), includesSource);
      }
    }
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a lost update is shown with two transactions, however many collide", async () => {
  for (const [model, step, empty] of [["rw-register", "w", null], ["list-append", "append", []]]) {
    const history = Array.from({ length: 6 }, (_, i) => ({
      ...{ process: i, call: i, return: 6 + i, type: "ok" },
      input: { f: "txn", value: [["r", "x", null], [step, "x", i]] },
      output: [["r", "x", empty], [step, "x", i]],
    }));
    const { violations } = await checkWorkload({ model }, history, true, 10_000);
    const lost = violations.find(({ anomaly }) => anomaly === "lost update");
    assert(lost.message.includes("T1 and T2 both"), lost.message);
    assertEquals(lost.calls.length, 2);
  }
});
