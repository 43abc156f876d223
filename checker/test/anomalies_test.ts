// Tests that the text and HTML reports start with the anomaly and show no internals of a model.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { reportText } from "../cli/report.ts";
import {
  check,
  type Json,
  modelNamed,
  parseHistory,
  parseModelReference,
  renderPage,
} from "../mod.ts";

type Call = readonly [input: Json, output?: Json, type?: "fail" | "info"];

/** Returns both reports for calls that run one after another. */
function report(name: string, calls: readonly Call[]): { lines: string[]; page: string } {
  const history = parseHistory(
    calls.map(([input, output, type], i) =>
      JSON.stringify({ process: i, call: 2 * i, return: 2 * i + 1, input, output, type })
    ).join("\n"),
  );
  const model = modelNamed(parseModelReference(name));
  const verdict = check(history.operations, model);
  return {
    lines: reportText("h", history, model, verdict).split("\n").map((line) => line.trim()),
    page: renderPage(history.operations, model, verdict, { failed: history.failed }),
  };
}

const write = (value: number, type?: "fail"): Call => [{ f: "write", value }, null, type];
const read = (value: Json): Call => [{ f: "read" }, value];
const put = (value: number, type?: "info"): Call => [{ f: "put", key: "k", value }, {}, type];
const get = (value: number): Call => [{ f: "get", key: "k" }, { status: 200, value }];
const enqueue = (value: number): Call => [{ f: "enqueue", value }];
const dequeue = (value: number): Call => [{ f: "dequeue" }, value];

const CASES: readonly (readonly [anomaly: string, model: string, calls: readonly Call[]])[] = [
  ["Stale read", "register", [write(1), write(2), read(1)]],
  ["Lost write", "register", [write(1), write(2), read(1), read(1)]],
  ["Lost write", "register(init=0)", [read(0), write(2), read(0), read(0)]],
  ["Stale read", "register", [write(1), write(2), read(1), read(2)]],
  ["Dirty read", "register", [write(1), write(2, "fail"), read(2)]],
  ["Value never written", "cas-register", [write(1), read(7)]],
  ["Lost write", "kv", [put(10), put(74), get(74), put(80, "info"), get(10), get(10)]],
  ["Lost write", "kv-txn", [put(10), put(74), put(80, "info"), get(10), get(10)]],
  ["Lost write", "set", [[{ f: "add", value: 1 }], read([])]],
  ["Duplicated write", "set", [[{ f: "add", value: 1 }], read([1, 1])]],
  ["Duplicated write", "set", [
    [{ f: "add", value: 1 }],
    [{ f: "remove", value: 2 }],
    read([1, 1]),
  ]],
  ["Broken mutual exclusion", "mutex", [[{ f: "acquire" }], [{ f: "acquire" }]]],
  ["Duplicated write", "fifo-queue", [enqueue(1), dequeue(1), dequeue(1)]],
  ["Reordered element", "fifo-queue", [enqueue(1), enqueue(2), dequeue(2)]],
  ["Lost write", "total-queue", [enqueue(1), [{ f: "drain" }, []]]],
  ["Count too high", "counter", [read(3)]],
  ["Wrong total", "bank", [read([1, 1]), read([1, 0])]],
  ["Impossible response", "mutex", [[{ f: "release" }]]],
];

for (const [anomaly, model, calls] of CASES) {
  Deno.test(`${model}: the reports start with "${anomaly}"`, () => {
    const { lines, page } = report(model, calls);
    assertMatch(lines[1]!, new RegExp(`^${anomaly}: `));
    assertStringIncludes(page, `<div class="why"><b>${anomaly}: `);
    for (const text of [lines.join("\n"), page]) {
      assert(!/may expire|nobody saw|or later|irrelevant/.test(text), lines.join("\n"));
    }
  });
}

Deno.test("a value that nobody had written yet suggests --init, and blames no later write", () => {
  const cell = (f, value) => ({ f: "txn", value: [[f, "x", value]] });
  for (
    const [model, calls, isSuggested] of [
      ["cas-register", [read(0), write(0, "fail")], true],
      ["register", [read(0), write(1), write(0)], true],
      ["kv", [get(5), put(5)], true],
      ["multi-register", [[cell("read", null), [["read", "x", 3]]]], true],
      ["fifo-queue", [dequeue(1)], true],
      ["register", [write(1), read(0)], false],
      ["register", [write(2, "fail"), read(2)], false],
      ["mutex", [[{ f: "release" }]], false],
      ["counter", [[{ f: "add", value: 2 }], read(4)], false],
    ] as const
  ) {
    const text = report(model, calls).lines.join("\n");
    assertMatch(text, /^h: illegal/);
    assertEquals(text.includes("--init"), isSuggested, text);
    assert(!isSuggested || !text.includes("Dirty read"), text);
  }
});

Deno.test("the report counts the anomalies of each type", () => {
  const { lines } = report("total-queue", [enqueue(1), enqueue(2), [{ f: "drain" }, [9]]]);
  assertEquals(lines[2], "Found: lost write (2), value never written (1)");
});

Deno.test("the report mentions completed reads that have no value", () => {
  const { lines } = report("register", [write(1), [{ f: "read" }]]);
  assertStringIncludes(lines[1]!, "match any value: 1, the first in line 2");
});

Deno.test("a history that could not have shown a violation is unknown", () => {
  for (
    const [model, calls] of [
      ["kv", [put(1, "info")]],
      ["register", [write(1), [{ f: "read" }, null, "info"]]],
      ["set", [read([]), [{ f: "add", value: 1 }]]],
      ["counter", [[{ f: "add", value: 1 }]]],
      ["total-queue", [enqueue(1)]],
    ] as const
  ) assertMatch(report(model, calls).lines[0]!, /^h: unknown/, model);
});

Deno.test("EDN histories may contain the literals that Clojure prints", () => {
  const values = String.raw`[0x1F -2r101 36rZN 0xFFFFFFFFFFFFFFFFN 6/4 4/2 ##NaN #"a\d\"" #'a/b
    #object[java.net.SocketTimeoutException 0x4b "timed out"]]`;
  const [operation] =
    parseHistory(`{:process 0 :type :invoke :f :write :value ${values}}`).operations;
  assertEquals((operation!.input as { value: Json }).value, [
    ...[31, -5, 1283, "18446744073709551615", 1.5, 2, "##NaN", 'a\\d\\"', "a/b"],
    ["java.net.SocketTimeoutException", 75, "timed out"],
  ]);
});
