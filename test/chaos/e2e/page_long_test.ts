// Browser tests of the report pages: they load without errors or network access and show the
// expected content.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Page } from "playwright-core";
import { planCampaign } from "../../../chaos/campaign/campaign.ts";
import { overviewPage } from "../../../chaos/campaign/overview.ts";
import { checkCoverage } from "../../../chaos/check/coverage_checks.ts";
import { checkRun } from "../../../chaos/check/check.ts";
import { formatCommand, runName, type RunOptions } from "../../../chaos/options.ts";
import { decideVerdict } from "../../../chaos/check/verdict.ts";
import { seededRandom } from "../../../chaos/base/random.ts";
import { buildCounterexampleTable } from "../../../chaos/report/counterexample.ts";
import { reportData } from "../../../chaos/report/data.ts";
import { buildResults, generateFiles } from "../../../chaos/report/write.ts";
import type { RunRecord } from "../../../chaos/check/run_record.ts";
import type { Fault } from "../../../chaos/types.ts";
import { register } from "../../../chaos/workloads/registers.ts";
import type { RecordedCall } from "../../../chaos/workloads/types.ts";
import { browserTest, withWindow } from "../../support/browser.ts";

const reportFiles = (record) => Object.fromEntries(generateFiles(record));

const OPTIONS: RunOptions = {
  system: "pontoon",
  workload: "register",
  nemeses: ["kill"],
  nodes: 3,
  concurrency: 4,
  keys: 2,
  rate: 100,
  clients: "mixed",
  net: "proxy",
  expect: [],
  timeLimitMs: 10_000,
  seed: 1,
};
const FAULT: Fault = {
  kind: "kill",
  targets: ["n2", "<b>"],
  atMs: 3000,
  untilMs: 5000,
  bit: true,
  detail: "1 process is gone",
};

/** Builds a 10 s record of four clients. With `stale`, it contains one stale read. */
async function recordOf(stale: boolean): Promise<RunRecord> {
  const calls: RecordedCall[] = [];
  let sequence = 0;
  let value = 0;
  for (let atMs = 0; atMs < 10_000; atMs += 25) {
    const client = (atMs / 25) % 4;
    const writes = client === 0;
    if (writes) value++;
    const lost = writes && atMs > 3000 && atMs < 3500;
    const seen = stale && atMs === 7025 ? 1 : value;
    calls.push({
      process: sequence,
      client,
      node: `n${1 + client % 3}`,
      kind: writes ? "write" : "read",
      input: writes ? { f: "put", key: "r0", value } : { f: "get", key: "r0" },
      call: sequence++,
      atMs,
      attempts: 1,
      doneMs: atMs + 2 + client,
      return: sequence++,
      outcome: lost ? { type: "fail", error: "503 no-leader" } : {
        type: "ok",
        output: writes ? { status: value === 1 ? 201 : 200 } : { status: 200, value: seen },
      },
    });
    if (lost) value--;
  }
  const run = register.start({
    keys: 2,
    nodes: () => [],
    random: seededRandom(1),
    promisesApplied: false,
    hasIdempotency: false,
    now: () => 0,
  });
  const judgement = await checkRun(run, { calls, faults: [FAULT], elections: [] }, false);
  const gates = checkCoverage({
    calls,
    kinds: register.kinds,
    faults: [FAULT],
    nemeses: ["kill"],
    elections: 2,
    snapshotsSent: 0,
    expect: [],
  });
  return {
    name: runName(OPTIONS),
    options: OPTIONS,
    command: formatCommand(OPTIONS),
    startedAt: "2026-01-01T00:00:00.000Z",
    elapsedMs: 10_000,
    versions: { deno: "2" },
    nodes: ["n1", "n2", "n3"],
    calls,
    counts: { ok: calls.length - 5, fail: 5, info: 0 },
    faults: [FAULT],
    elections: [{ atMs: 0, term: 1, leader: "n2" }, { atMs: 3600, term: 2, leader: "n1" }],
    spans: [
      { node: "n1", term: 1, leader: "n2", fromMs: 0, toMs: 3000 },
      { node: "n1", term: 2, leader: "n1", fromMs: 3600, toMs: 10_000 },
      { node: "n3", term: 2, fromMs: 0, toMs: 10_000 },
    ],
    snapshotsSent: 0,
    gates,
    judgement,
    files: {},
    interrupted: false,
    ...decideVerdict(judgement, gates, false, undefined),
  };
}

const evaluate = <T>(page: Page, code: string) => page.evaluate(code) as Promise<T>;

function withPage(html: string, body: (page: Page) => Promise<void>): Promise<void> {
  return withWindow({ viewport: { width: 1200, height: 900 } }, async (page) => {
    const problems: string[] = [];
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("request", (request) => problems.push(`requested ${request.url()}`));
    await page.setContent(html);
    await body(page);
    assertEquals(problems, []);
  });
}

/** Returns the number of painted pixels of a canvas. */
function painted(page: Page, id: string): Promise<number> {
  return evaluate(
    page,
    `(() => {
      const canvas = document.getElementById(${JSON.stringify(id)});
      const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
      let count = 0;
      for (let i = 3; i < data.length; i += 4) if (data[i] > 0) count++;
      return count;
    })()`,
  );
}

Deno.test({
  name: "a report shows the verdict, charts, linearization, faults and coverage checks",
  ...browserTest,
  async fn() {
    const record = await recordOf(false);
    assertEquals([record.valid, record.reason], [true, "linearizable"]);
    await withPage(reportFiles(record)["index.html"]!, async (page) => {
      assertStringIncludes(await page.textContent(".verdict") ?? "", "Held");
      assertStringIncludes(await page.textContent("h1") ?? "", "Pontoon held: 400 operations");
      for (const id of ["faults", "leaders", "throughput", "latency", "calls"]) {
        assert(await painted(page, id) > 500, `${id} is empty`);
      }
      // Use `innerText`, because `textContent` would include the scripts.
      const text = await page.locator("body").innerText();
      for (
        const words of ["n2, <b>", "1 process is gone", "the nemesis kill took effect", "--seed 1"]
      ) {
        assertStringIncludes(text, words);
      }
      await page.locator("#proof").scrollIntoViewIfNeeded();
      const proof = page.frameLocator("#proof");
      await proof.locator("#chart").waitFor();
      assertStringIncludes(await proof.locator(".summary").textContent() ?? "", "1 key, model kv");
      const [rows, linearized] = await proof.locator("#chart")
        .evaluate(() => [pontoonPage.rows(), pontoonPage.linearized()]);
      assertEquals(rows, ["client 1", "client 2", "client 3", "client 4"]);
      assertEquals(linearized, record.judgement.operations.length);
    });
  },
});

Deno.test({
  name: "the labels of a client's overlapping calls do not overlap",
  ...browserTest,
  async fn() {
    const record = await recordOf(false);
    const calls = record.calls.filter((_, i) => i % 40 === 0)
      .map((call) => ({ ...call, doneMs: call.atMs + 3000 }));
    await withPage(reportFiles({ ...record, calls })["index.html"]!, async (page) => {
      const labels = await evaluate<[number, number][]>(
        page,
        `(() => {
          const [context, labels] = [document.getElementById("calls").getContext("2d"), []];
          context.fillText = (text, x) =>
            text.startsWith("put") && labels.push([x, x + context.measureText(text).width]);
          pontoonReport.draw();
          return labels;
        })()`,
      );
      assert(labels.length > 5);
      labels.slice(1).forEach(([from], i) => assert(from >= labels[i][1], `label ${i + 1}`));
    });
  },
});

Deno.test({
  name: "a report zooms on drag, shows tooltips and filters by operation kind",
  ...browserTest,
  async fn() {
    await withPage(reportFiles(await recordOf(false))["index.html"]!, async (page) => {
      const overlay = page.locator("#overlay");
      const view = () => evaluate<{ from: number; to: number }>(page, "pontoonReport.view");
      const from = await overlay.boundingBox();
      await page.mouse.move(from!.x + 400, from!.y + 200);
      await page.mouse.down();
      await page.mouse.move(from!.x + 600, from!.y + 200);
      await page.mouse.up();
      const zoomed = await view();
      assert(zoomed.from > 1000 && zoomed.to < 9000, JSON.stringify(zoomed));
      await page.click("#whole");
      assertEquals(await view(), { from: 0, to: 10_000 });
      const fault = await evaluate<{ x: number; y: number }>(page, "pontoonReport.drawn.faults[0]");
      await overlay.hover({ position: { x: fault.x + 4, y: fault.y + 6 } });
      assertStringIncludes(await page.textContent("#tip") ?? "", "kill: n2");
      const before = await painted(page, "calls");
      await page.click("[data-kind='1']");
      await page.waitForFunction("!document.hidden");
      await evaluate(page, "pontoonReport.draw()");
      assert(await painted(page, "calls") < before);
    });
  },
});

Deno.test({
  name: "a report of a violation explains it and marks it in the charts",
  ...browserTest,
  async fn() {
    const record = await recordOf(true);
    assertEquals(record.valid, false);
    await withPage(reportFiles(record)["index.html"]!, async (page) => {
      assertStringIncludes(await page.textContent(".verdict") ?? "", "Violation");
      assertStringIncludes(await page.textContent(".why") ?? "", "cannot be linearized");
      const data = JSON.parse(await page.textContent("#data") ?? "{}");
      assert(data.marks.length > 0);
      // The minimal counterexample omits the write that was overwritten long before.
      const rows = await page.locator("#account tbody tr").allInnerTexts();
      assertEquals(rows.length, 2);
      assertStringIncludes(rows.at(-1)!, "impossible after the other calls");
      assertStringIncludes(await page.textContent("h1") ?? "", "Stale read: put r0=67");
      await page.emulateMedia({ colorScheme: "dark", media: "print" });
      assert(await page.isVisible("#latency"));
      assert((await page.pdf()).length > 1000);
    });
  },
});

Deno.test("a counterexample is described by nodes, times and responses", async () => {
  const record = await recordOf(true);
  const { judgement, calls } = record;
  const restart = { ...FAULT, targets: ["n2"], atMs: 7015, untilMs: 7024 };
  const { rows } = buildCounterexampleTable(judgement, calls, [FAULT])!;
  const { sentence, anomalies } = buildResults(record);
  assertEquals(
    sentence,
    "Stale read: put r0=67 was acknowledged by n1 at 7.002 s; get r0 returned the older value 1 " +
      "on n2 at 7.028 s, after a crash of n2, <b>.",
  );
  assertEquals(anomalies?.counts, { "stale read": 1 });
  assertEquals(rows.map(({ node, impossible }) => [node, impossible]), [
    ["n1", false],
    ["n2", true],
  ]);
  const restarted = buildResults({ ...record, faults: [FAULT, restart] }).sentence;
  assertStringIncludes(restarted, "after a crash of n2.");
});

Deno.test("a report omits leader changes if the system reports no leader", async () => {
  const record = { ...await recordOf(false), elections: [], spans: [] };
  const labels = reportData(record, buildResults(record)).figures.map(({ label }) => label);
  assert(!labels.includes("leader changes") && labels.includes("throughput"));
});

Deno.test({
  name: "an overview can be filtered by verdict and by search text",
  ...browserTest,
  async fn() {
    const runs = ["kill", "pause"].map((nemesis) => ({ ...OPTIONS, nemeses: [nemesis] }));
    const plan = planCampaign(runs, 1, "wrong-stale");
    const results = buildResults(await recordOf(false));
    for (const run of plan.runs.slice(0, 2)) {
      run.results = { ...results, options: run.options, valid: !run.isCanary };
    }
    await withPage(overviewPage(plan, "reports"), async (page) => {
      assertEquals(await page.textContent("#shown"), "3 of 3");
      await page.selectOption("#state", "held");
      assertEquals(await page.textContent("#shown"), "1 of 3");
      await page.selectOption("#state", "");
      await page.fill("#search", "wrong-");
      assertEquals(await page.textContent("#shown"), "1 of 3");
      assertEquals(await page.locator("#runs tbody tr:visible").count(), 1);
    });
  },
});
