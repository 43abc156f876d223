// Tests the text form of the table of costs, and the comparison of two tables.

import { assertEquals } from "@std/assert";
import { fillRoundTripsPage, ROUND_TRIPS_PAGE } from "./round_trips_page.ts";
import {
  CONCURRENT,
  formatTable,
  listChanges,
  parseTable,
  ROUND_TRIPS,
  TABLE_FILE,
  TRAFFIC,
} from "./table.ts";

const COST = { ms: 10, messages: 6, kB: 1.5, entries: 0, syncs: 3 };
const row = (name, last = {}) => (
  { section: "HTTP", name, costs: [COST, COST, { ...COST, ...last }] }
);

Deno.test("a table is read back as it was written", () => {
  const rows = [row("GET"), row("PUT, 64 KiB", { kB: 197 }), { ...row("get"), section: "SDK" }];
  assertEquals(parseTable(formatTable(rows)), rows);
});

Deno.test("a cost that moves by over a fifth is a change, in either direction", () => {
  assertEquals(listChanges([row("GET")], [row("GET", { ms: 11.9, messages: 5 })]), []);
  assertEquals(listChanges([row("GET")], [row("GET", { ms: 12.1, kB: 1.1, entries: 1 })]), [
    "HTTP: GET, without a replica: ms from 10 to 12.1",
    "HTTP: GET, without a replica: kB from 1.5 to 1.1",
    "HTTP: GET, without a replica: entries from 0 to 1",
  ]);
});

Deno.test("a cost of concurrent clients may vary with the timing, but not lose its batching", () => {
  const table = (syncs) => [{ ...row("SET", { syncs }), section: CONCURRENT }];
  assertEquals(parseTable(formatTable(table(30))), table(30));
  assertEquals(listChanges(table(30), table(50)), []);
  assertEquals(listChanges(table(30), table(100)).length, 1);
});

Deno.test("ordinary traffic changes with a doubled median, a tripled p99 or one error", () => {
  const cell = { median: 20, p99: 50, errors: 0 };
  const table = (
    last,
  ) => [{ section: TRAFFIC, name: "cache", costs: [cell, { ...cell, ...last }] }];
  assertEquals(parseTable(formatTable(table({ p99: 60 }))), table({ p99: 60 }));
  assertEquals(listChanges(table(), table({ median: 23, p99: 70 })), []);
  for (const worse of [{ median: 40 }, { p99: 150 }, { errors: 1 }]) {
    assertEquals(listChanges(table(), table(worse)).length, 1);
  }
});

Deno.test("an operation that gains a distant round trip is a change, however many it had", () => {
  const table = (trips) => [
    { section: ROUND_TRIPS, name: "MGET", costs: [{ trips: 1 }, { trips: 1.1 }, { trips }] },
  ];
  assertEquals(parseTable(formatTable(table(6.5))), table(6.5));
  assertEquals(listChanges(table(6), table(6.2)), []);
  assertEquals(listChanges(table(6), table(7)).length, 1);
});

Deno.test("a row that only one table has is a change", () => {
  assertEquals(listChanges([row("GET")], [row("PUT")]), ["HTTP: GET: removed", "HTTP: PUT: added"]);
});

Deno.test("the manual shows the recorded round trips", () => {
  const page = Deno.readTextFileSync(ROUND_TRIPS_PAGE);
  const rows = parseTable(Deno.readTextFileSync(TABLE_FILE));
  assertEquals(page, fillRoundTripsPage(page, rows), "run `deno task build:costs`");
});
