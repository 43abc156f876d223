// Tests the reports that edge proxies leave at the nodes.

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  decodeEdgeReport,
  describeEdgeState,
  EDGE_PROBLEMS,
  encodeEdgeReport,
  type HeardEdge,
} from "../../src/base/edge_report.ts";
import { EDGE_REPORT_KEPT_MS, EDGE_REPORTS_MAX } from "../../src/base/limits.ts";
import { EdgeReports } from "../../src/node/report/edge_reports.ts";
import { resetTokens, setToken, simPolicy } from "../sim/world/tokens.ts";
import { shopTest, sleep } from "./shop.ts";

Deno.test("a token that invents names displaces no other token's reports", () => {
  let nowMs = 0;
  const reports = new EdgeReports({ monotonicMs: () => nowMs });
  reports.record("shop 1.0 5 1 -", "honest");
  for (const header of [null, "", "shop", "<b> 1.0 5 1 -", "shop 1.0 -5 1 -"]) {
    reports.record(header, "honest");
  }
  nowMs = 1000;
  for (let i = 0; i < 2 * EDGE_REPORTS_MAX; i++) reports.record(`n${i} 1.0 5 1 -`, "stolen");
  reports.record("shop 1.0 - 0 disk-full and more", "stolen");
  assertEquals(reports.list().length, EDGE_REPORTS_MAX);
  assertEquals(
    reports.list().filter(({ name }) => name === "shop").map((one) => [one.token, one.problem]),
    [["honest", undefined], ["stolen", "disk-full"]],
  );
  nowMs += EDGE_REPORT_KEPT_MS + 1;
  assertEquals([reports.list(), reports.isEmpty], [[], true]);
});

Deno.test("a report keeps its problem and keys, and a node of 0.10.0 sees a lag too", () => {
  const base = { name: "shop", version: "1.0", ageMs: 5, durable: true, keys: 12 };
  for (const problem of [undefined, ...EDGE_PROBLEMS]) {
    assertEquals(decodeEdgeReport(encodeEdgeReport({ ...base, problem })), { ...base, problem });
  }
  const olderFields = encodeEdgeReport({ ...base, problem: "behind" }).split(" ", 5).join(" ");
  assertEquals(decodeEdgeReport(olderFields), { ...base, problem: "loading", keys: undefined });
});

shopTest("every node shows a proxy's newest report, but not to a token with prefixes", {
  tokens: true,
  config: { upstreamToken: () => "shop", access: simPolicy() },
}, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("shop", { roles: ["read"], prefixes: ["prices/"] });
  const getAll = (path: string, headers?: HeadersInit) =>
    Promise.all(
      shop.home.urls.split(",").map((url) => shop.fetchAtHome(url + path, { headers })),
    );
  const scrape = async (headers?: HeadersInit) =>
    (await Promise.all((await getAll("/metrics", headers)).map((one) => one.text()))).join("");
  const expectState = async (state: string) => {
    for (const response of await getAll("/cluster/edges")) {
      const { edges, unknown }: { edges: HeardEdge[]; unknown: string[] } = await response.json();
      assertEquals(unknown, []);
      assertEquals(
        edges.map((edge) => [edge.name, edge.token, edge.durable, describeEdgeState(edge)]),
        [["shop", "shop", true, state]],
      );
      assert(edges[0].ageMs! < 1000, `the copy was ${edges[0].ageMs} ms old`);
    }
  };
  await shop.open();
  for (const waitMs of [1000, 300_000]) {
    await sleep(waitMs);
    await expectState("following");
  }
  assertMatch(await scrape(), /^pontoon_edge_reported_durable\{proxy="shop",token="shop",.*\} 1$/m);

  const narrow = { authorization: "Bearer shop" };
  for (const response of await getAll("/cluster/edges", narrow)) {
    assertEquals(response.status, 403);
    assertMatch((await response.json()).detail, /needs access to all keys: its prefixes are "/);
  }
  assert(!(await scrape(narrow)).includes("pontoon_edge_"));

  shop.edge.powerCut();
  await sleep(121_000);
  await expectState("silent");
  const text = await scrape();
  assertMatch(text, /^pontoon_edge_report_age_seconds\{proxy="shop".*\} 1[2-9]\d/m);
  assert(!/^pontoon_edge_reported_/m.test(text));
});
