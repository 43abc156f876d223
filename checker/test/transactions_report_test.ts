// Tests the text and HTML reports of the transaction checker.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { reportTransactions } from "../cli/transactions.ts";
import {
  checkTransactions,
  CONSISTENCY_MODELS,
  type TransactionEvent,
} from "../transactions/mod.ts";
import { renderTransactionsPage } from "../transactions/page.ts";

const SKEW: TransactionEvent[] = [
  { process: 1, type: "invoke", value: [["append", "<x>", 1], ["r", "y", null]] },
  { process: 2, type: "invoke", value: [["append", "y", 2], ["r", "<x>", null]] },
  { process: 1, type: "ok", value: [["append", "<x>", 1], ["r", "y", []]] },
  { process: 2, type: "ok", value: [["append", "y", 2], ["r", "<x>", []]] },
];

Deno.test("a cycle is reported as a dependency from each transaction to the next", () => {
  const { anomalies } = checkTransactions(SKEW, { model: "list-append" });
  assertEquals(anomalies.length, 1);
  const [{ cycle, transactions, smallest }] = anomalies as [(typeof anomalies)[number]];
  assertEquals(smallest, true);
  assertEquals(transactions.map(({ process, call, end }) => [process, call, end]), [
    [1, 0, 2],
    [2, 1, 3],
  ]);
  assertEquals(cycle, [
    {
      type: "rw",
      from: 0,
      to: 1,
      key: "y",
      value: null,
      next: 2,
      text: "T1 read y as empty and missed the 2 that T2 appended",
    },
    {
      type: "rw",
      from: 1,
      to: 0,
      key: "<x>",
      value: null,
      next: 1,
      text: 'T2 read "<x>" as empty and missed the 1 that T1 appended',
    },
  ]);
});

Deno.test("a history in which no transaction completed is unknown in every model", () => {
  for (const [model, f] of [["rw-register", "w"], ["list-append", "append"]]) {
    const events = [1, 2, 3].flatMap((process) =>
      ["invoke", process === 2 ? "fail" : "info"]
        .map((type) => ({ process, type, value: [["r", "x", null], [f, "x", process]] }))
    );
    for (const consistency of CONSISTENCY_MODELS) {
      const { verdict, proven } = checkTransactions(events, { model, consistency });
      assertEquals([verdict, proven], ["unknown", false], `${model}, ${consistency}`);
    }
  }
});

Deno.test("the text report lists the models that are ruled out and those that remain", () => {
  const text = reportTransactions("h.edn", checkTransactions(SKEW, { model: "list-append" }));
  assertStringIncludes(text, "h.edn: illegal, not strict-serializable (2 transactions");
  assertStringIncludes(text, "Found: G2-item (1)");
  assertStringIncludes(text, "Ruled out: repeatable-read, and everything stronger");
  assertStringIncludes(text, "Strongest models not ruled out: strong-snapshot-isolation");
  assertStringIncludes(text, 'T2  append 2 to y · read "<x>" = []  (process 2, index 3)');
});

Deno.test("the HTML report draws each anomaly and escapes text from the history", () => {
  const page = renderTransactionsPage(checkTransactions(SKEW, { model: "list-append" }), "a <b>");
  assertStringIncludes(page, "Not strict-serializable");
  assertStringIncludes(page, "a &lt;b>");
  assertStringIncludes(page, '<h2 id="G2-item">');
  assertEquals(page.match(/<svg/g)?.length, 1);
  assertEquals(page.match(/<g class="edge rw">/g)?.length, 2);
  assertEquals(page.includes("<x>"), false);
});
