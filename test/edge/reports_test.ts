// Tests the reports that edge proxies leave at the nodes.

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  decodeEdgeReport,
  describeEdgeState,
  encodeEdgeReport,
  findCopyAgeMs,
  type HeardEdge,
  REPORTED_PROBLEMS,
} from "../../src/base/edge_report.ts";
import { EDGE_REPORT_KEPT_MS, EDGE_REPORTS_MAX } from "../../src/base/limits.ts";
import { findOutboxRemedy } from "../../src/base/outbox_keys.ts";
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
  for (const problem of [undefined, ...REPORTED_PROBLEMS]) {
    assertEquals(decodeEdgeReport(encodeEdgeReport({ ...base, problem })), { ...base, problem });
  }
  const olderFields = encodeEdgeReport({ ...base, problem: "behind" }).split(" ", 5).join(" ");
  assertEquals(decodeEdgeReport(olderFields), { ...base, problem: "loading", keys: undefined });
});

Deno.test("a node keeps only the well-formed parts of an outbox's report", () => {
  const decode = (words) => decodeEdgeReport(`shop 1.0 5 1 - 12 - ${words}`).outbox;
  const outbox = {
    pending: 3,
    oldestAgeMs: 9,
    rejected: 1,
    accepting: false,
    problem: "cursor-lost",
    incident: "0a1b",
  };
  const base = { name: "shop", version: "1.0", ageMs: 5, durable: true };
  assertEquals(decodeEdgeReport(encodeEdgeReport({ ...base, outbox })).outbox, outbox);
  assertEquals(decode("3 9 1 0 cursor-lost 0a1b and more"), outbox);
  for (const pending of ["-1", "1e9", "9".repeat(16), ""]) {
    assertEquals(decode(`${pending} 9 1 0 - -`), undefined);
  }
  for (const word of ["<b>", "\x1b[2J", 'a"b', "a".repeat(33)]) {
    assertEquals(decode(`3 ${word} ${word} 1 ${word} ${word}`), {
      pending: 3,
      oldestAgeMs: 0,
      rejected: undefined,
      accepting: true,
      problem: undefined,
      incident: undefined,
    });
  }
  assertMatch(findOutboxRemedy(decode("3 9 1 0 constructor -").problem, "shop"), /constructor/);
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

  const forget = (authorization) =>
    shop.atHome("/cluster/edges/forget", {
      method: "POST",
      headers: { "content-type": "application/json", authorization },
      body: '{"name":"shop"}',
    });
  setToken("viewer", { roles: ["read", "write"] });
  setToken("manager", { roles: ["read", "admin"], prefixes: ["prices/"] });
  for (const token of ["viewer", "manager"]) {
    assertEquals((await forget(`Bearer ${token}`)).status, 403);
  }
  setToken("keeper", { roles: ["admin"] });
  assertEquals((await forget("Bearer keeper")).json, { count: 1, unknown: [] });
  assert(!(await scrape()).includes("pontoon_edge_"));
});

shopTest(
  "a proxy that stops says so, and only one node has it in its metrics",
  {},
  async (shop) => {
    await shop.open();
    await shop.edge.stop();
    await sleep(125_000);
    const scrapes = await Promise.all(
      shop.home.nodes.map((node) => shop.atHome("/metrics", undefined, node)),
    );
    assertEquals(scrapes.filter(({ text }) => text.includes('proxy="shop"')).length, 1);
    const [edge] = (await shop.atHome("/cluster/edges")).json.edges;
    assertEquals([describeEdgeState(edge), findCopyAgeMs(edge) >= 125_000], ["stopped", true]);
  },
);

shopTest("a cut line delays a proxy's stop by at most a second", {}, async (shop) => {
  await shop.open();
  shop.setCut(true);
  const startMs = shop.nowMs;
  await shop.edge.stop();
  assert(shop.nowMs - startMs <= 1010, `the stop took ${shop.nowMs - startMs} ms`);
});

/** Creates the tables of nodes whose clocks run at these rates, and copies with a delay. */
function createTables(...rates: number[]) {
  const time = { nowMs: 0 };
  const tables = rates.map((rate) => new EdgeReports({ monotonicMs: () => rate * time.nowMs }));
  const pull = (to, from, change = (copy) => copy) => {
    const askedMs = rates[to] * time.nowMs;
    time.nowMs += 200;
    const copy = JSON.parse(JSON.stringify(tables[from].copy()));
    time.nowMs += 200;
    tables[to].merge(change(copy), askedMs);
  };
  return { time, tables, pull };
}

Deno.test("a report that is copied back and forth does not become younger", () => {
  const { time, tables, pull } = createTables(1, 1);
  tables[0].record("shop 1.0 5 1 -", undefined);
  for (let i = 0; i < 1000; i++) pull(i % 2, 1 - i % 2);
  for (const table of tables) assert(table.copy().edges[0].reportAgeMs >= time.nowMs);
  assertEquals(tables.map((table) => table.list().length), [1, 0]);
});

Deno.test("a node of 0.10.0 with a slow clock does not bring a forgotten proxy back", () => {
  const { time, tables: [own, old], pull } = createTables(1, 0.9995);
  const withoutTombstones = ({ edges }) => ({ edges });
  old.record("shop 1.0 5 1 -", "shop");
  pull(0, 1, withoutTombstones);
  own.forget({ name: "shop", token: "shop" });
  for (let hour = 0; hour < 26; hour++, time.nowMs += 3_600_000) {
    pull(0, 1, withoutTombstones);
    assert(own.isEmpty, `it is back after ${hour} hours`);
  }
  assertEquals(own.copy(), { edges: [], forgotten: [] });
});

Deno.test("copies and tombstones stay within the bound, and displace no other token's report", () => {
  const { tables: [own, other], pull } = createTables(1, 1);
  own.record("shop 1.0 5 1 -", "honest");
  for (let i = 0; i < EDGE_REPORTS_MAX; i++) {
    own.forget({ name: `a${i}`, token: "stolen" });
    other.record(`b${i} 1.0 5 1 -`, "stolen");
  }
  pull(0, 1);
  const { edges, forgotten } = own.copy();
  assertEquals([edges.length + forgotten.length, edges[0].token], [EDGE_REPORTS_MAX, "honest"]);
});
