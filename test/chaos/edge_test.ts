// Tests of `--edge`: its flags, the series' step with tills, and a workload that avoids the proxy.

import { assert, assertEquals, assertMatch, assertStringIncludes, assertThrows } from "@std/assert";
import { planCampaign } from "../../chaos/campaign/campaign.ts";
import { overviewPage } from "../../chaos/campaign/overview.ts";
import { checkEdgeBypass, EDGE_BYPASS_CHECK } from "../../chaos/check/edge_bypass.ts";
import { parseCommand, UsageError } from "../../chaos/cli/cli_options.ts";
import { formatCommand } from "../../chaos/options.ts";
import { junitXml } from "../../chaos/report/ci.ts";
import { DirectCalls } from "../../chaos/workloads/module/direct_calls.ts";
import { execute, ifReal, listCases, plan, testInFolder, violation } from "./fake_campaign.ts";

const parse = (line) => parseCommand(line.split(" "), () => 1).runs;

Deno.test("--edge is repeated by a run's command, and rejected where it cannot work", () => {
  const runs = parse("--edge shop=40,2mbit --workload tills");
  assertEquals(runs[0].edges, [{ name: "shop", roundTripMs: 40, bytesPerSecond: 250_000 }]);
  assertEquals(parse(formatCommand(runs[0]).replace(/^.* chaos /, "").replaceAll("'", "")), runs);
  assertEquals(planCampaign(runs, 1, "wrong-lww").runs[0].options.edges, undefined);
  assertEquals(parse("--edge a=1 --availability total").length, 1);
  for (
    const [line, message] of [
      ["--edge a=1 --system etcd", "--edge requires --system"],
      ["--edge shop", "Cannot use --edge"],
      ["--workload register+tills", "tills requires an --edge"],
      ["--edge a=1 --workload ./mine.ts --availability total", "--availability cannot be used"],
    ]
  ) assertThrows(() => parse(line), UsageError, message);
});

Deno.test("only Pontoon's own series has a step with tills, and no other step gets a proxy", () => {
  const list = (line) =>
    parse(line).filter(({ edges, workload }) => edges || workload.includes("tills"))
      .map(({ workload, edges }) => `${workload} at ${edges.map(({ name }) => name)}`);
  assertEquals(list("--series"), ["tills at shop,kiosk"]);
  assertEquals(list("--series --nodes 1"), ["tills at shop,kiosk"]);
  assertEquals(list("--series --edge a=1").at(-1), "tills at a");
  for (
    const line of [
      ...["etcd", "./mine.ts", "pontoon-redis"].map((system) => `--series --system ${system}`),
      ...["--workload ./mine.ts", "--net netns", "--consistency eventual", "--availability 0.9"]
        .map((flags) => `--series ${flags}`),
      "--workload each",
    ]
  ) assertEquals(list(line), [], line);
});

Deno.test("a workload has gone around the proxy if it dialled a node, or no proxy heard of it", () => {
  const explain = (uses, bytes) => checkEdgeBypass(uses, bytes)[0]?.detail;
  const served = { servedCount: 9 };
  assertMatch(explain([served, { ...served, directCall: "it dialled" }], [100]), /^it dialled/);
  assertMatch(explain([served], [0, 0]), /^9 operations succeeded, and the proxy got no request/);
  for (const bytes of [[0, 100], [undefined]]) assertEquals(explain([served], bytes), undefined);
  assertEquals(explain([{ servedCount: 0 }], [0]), undefined);
});

Deno.test("a connection counts for the operation that started it, also after that has ended", async () => {
  const calls = new DirectCalls();
  const dialLater = (address) =>
    new Promise((resolve) => setTimeout(() => resolve(calls.noteDial(address))));
  const nodes = { "127.0.0.1:1": "n1" };
  await Promise.all([
    calls.watch("setup", {}, () => dialLater("127.0.0.1:1")),
    calls.watch("sell", nodes, () => dialLater("127.0.0.1:2")),
  ]);
  assertEquals(calls.first, undefined);
  await calls.watch("sell", nodes, () => dialLater("127.0.0.1:1"));
  assertEquals(calls.first, "an operation of kind sell connected to n1");
});

testInFolder("no pass and no accepted finding makes up for a run around the proxy", async (dir) => {
  const accept = `${dir}.json`;
  const finding = { system: "pontoon", workload: "./mine.ts", anomaly: "no recovery" };
  Deno.writeTextFileSync(accept, JSON.stringify([finding]));
  const gates = checkEdgeBypass([{ servedCount: 9 }], [0]);
  const unknown = { valid: "unknown", reason: `coverage check failed: ${EDGE_BYPASS_CHECK}` };
  for (const results of [unknown, violation("no recovery")]) {
    const flags = "--edge a=1 --workload ./mine.ts --nemesis kill --canary none --budget 60s";
    const done = await execute(
      plan(...flags.split(" "), "--accept", accept),
      ifReal(({ seed }) => seed === 1 && { ...results, gates }),
    );
    assert(done.runs.length > 1);
    assertEquals(
      [done.valid, ...listCases(done).map(({ valid }) => valid)],
      ["unknown", "unknown"],
    );
    const page = overviewPage(done.campaign, "out");
    for (const text of [done.output, junitXml(listCases(done)), page]) {
      assertStringIncludes(text, EDGE_BYPASS_CHECK);
    }
  }
});
