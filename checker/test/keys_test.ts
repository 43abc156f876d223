// Tests histories with many independent registers, locks, sets or queues, and the meaning of null
// reads.

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { reportJson, reportText } from "../cli/report.ts";
import { check, HistoryError, modelNamed, parseHistory } from "../mod.ts";

function verdictOf(text: string, model: string, options = {}) {
  const { operations } = parseHistory(text, options);
  return check(operations, modelNamed({ name: model })).verdict;
}

Deno.test("registers with different keys are independent", () => {
  const written = `{"process":0,"type":"invoke","f":"write","key":"x","value":1}
{"process":0,"type":"ok"}
{"process":0,"type":"invoke","f":"write","key":"y","value":2}
{"process":0,"type":"ok"}
{"process":1,"type":"invoke","f":"read","key":"x"}
`;
  // y was written last, but x still holds 1.
  assertEquals(
    verdictOf(`${written}{"process":1,"type":"ok","value":1}`, "register"),
    "linearizable",
  );
  // 2 was never in x.
  assertEquals(verdictOf(`${written}{"process":1,"type":"ok","value":2}`, "register"), "illegal");
});

Deno.test("keys of different types are different keys", () => {
  const text = `{"process":0,"type":"invoke","f":"write","key":1,"value":"a"}
{"process":0,"type":"ok"}
{"process":0,"type":"invoke","f":"read","key":"1"}
{"process":0,"type":"ok","value":null}`;
  assertEquals(verdictOf(text, "register"), "linearizable");
});

Deno.test("two processes can hold different locks but not the same lock", () => {
  const both = (other: string) => `{"process":0,"type":"invoke","f":"acquire","key":"a"}
{"process":0,"type":"ok"}
{"process":1,"type":"invoke","f":"acquire","key":"${other}"}
{"process":1,"type":"ok"}`;
  for (const model of ["mutex", "semaphore"]) {
    assertEquals(verdictOf(both("b"), model), "linearizable");
    assertEquals(verdictOf(both("a"), model), "illegal");
  }
});

Deno.test("Jepsen's independent [key value] tuples are split into key and value", () => {
  const history = (seen: string) => `{:type :invoke, :f :write, :value [7 1], :process 0}
{:type :ok, :f :write, :value [7 1], :process 0}
{:type :invoke, :f :write, :value [8 2], :process 0}
{:type :ok, :f :write, :value [8 2], :process 0}
{:type :invoke, :f :read, :value [7 nil], :process 1}
{:type :ok, :f :read, :value [7 ${seen}], :process 1}
{:type :invoke, :f :cas, :value [8 [2 3]], :process 1}
{:type :ok, :f :cas, :value [8 [2 3]], :process 1}`;
  // Key 7 holds 1 when it is read; key 8 holds 2 when the cas replaces it.
  assertEquals(verdictOf(history("1"), "cas-register"), "linearizable");
  assertEquals(verdictOf(history("2"), "cas-register"), "illegal");
  // By default, nil matches any value. As a value it is illegal, because key 7 was already written.
  assertEquals(verdictOf(history("nil"), "cas-register"), "linearizable");
  assertEquals(verdictOf(history("nil"), "cas-register", { nil: "absent" }), "illegal");
});

Deno.test("independent tuples also work for locks, sets and queues", () => {
  const history = (...calls: [f: string, call: string, end: string][]) =>
    calls.map((
      [f, call, end],
      process,
    ) => `{:process ${process} :type :invoke :f :${f} :value ${call}}
{:process ${process} :type :ok :f :${f} :value ${end}}`).join("\n");
  const locks = history(["acquire", "[1 nil]", "[1 nil]"], ["acquire", "[2 nil]", "[2 nil]"]);
  assertEquals(verdictOf(locks, "mutex"), "linearizable");
  assertEquals(verdictOf(locks.replaceAll("[2 ", "[1 "), "mutex"), "illegal");
  const sets = history(["add", "[1 5]", "[1 5]"], ["read", "[2 nil]", "[2 #{}]"]);
  assertEquals(verdictOf(sets, "set"), "unknown", "the set 1 is never read");
  assertEquals(verdictOf(sets.replaceAll("[2 ", "[1 "), "set"), "illegal");
  const queues = history(["enqueue", "[1 5]", "[1 5]"], ["dequeue", "[1 nil]", "[1 5]"]);
  assertEquals(verdictOf(queues, "fifo-queue"), "linearizable");
  assertEquals(
    verdictOf(queues.replace("[1 nil]", "[2 nil]").replace(/1 5\]\}$/, "2 5]}"), "fifo-queue"),
    "illegal",
  );
});

Deno.test("a response with a different key than its call is an error", () => {
  const tuples = `{:process 0 :type :invoke :f :read :value [1 nil]}
{:process 0 :type :ok :f :read :value [2 5]}`;
  assertThrows(() => verdictOf(tuples, "register"), HistoryError, "line 1: ");
  const keys = `{"process":0,"type":"invoke","f":"read","key":"a"}
{"process":0,"type":"ok","key":"b","value":5}`;
  assertThrows(() => verdictOf(keys, "register"), HistoryError, "line 2: ");
});

Deno.test("a register whose values are pairs is not mistaken for independent tuples", () => {
  const text = `{:process 0 :type :invoke :f :write :value [7 1]}
{:process 0 :type :ok :f :write :value [7 1]}
{:process 0 :type :invoke :f :write :value [8 2]}
{:process 0 :type :ok :f :write :value [8 2]}
{:process 1 :type :invoke :f :read :value nil}
{:process 1 :type :ok :f :read :value [7 1]}`;
  // [8 2] replaced [7 1] before the read started.
  assertEquals(verdictOf(text, "register"), "illegal");
});

Deno.test("a null read matches any value in EDN and only null in NDJSON, unless overridden", () => {
  const edn = `{:process 0, :type :invoke, :f :write, :value 1}
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value nil}`;
  const ndjson = `{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","value":1}
{"process":1,"type":"invoke","f":"read"}
{"process":1,"type":"ok","value":null}`;
  for (const [text, meaning] of [[edn, "unknown"], [ndjson, "absent"]] as const) {
    const { nil, nilReadCount } = parseHistory(text);
    assertEquals([nil, nilReadCount], [meaning, 1]);
    // The register holds 1, so reading the value null would mean that the write was lost.
    assertEquals(verdictOf(text, "register", { nil: "absent" }), "illegal");
    assertEquals(verdictOf(text, "register", { nil: "unknown" }), "linearizable");
    assertEquals(
      verdictOf(text, "register"),
      meaning === "unknown" ? "linearizable" : "illegal",
    );
  }
});

Deno.test("the report states how null was interpreted and how to change that", () => {
  const text = `{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value nil}`;
  const report = (nil: "unknown" | "absent") => {
    const history = parseHistory(text, { nil });
    const model = modelNamed({ name: "register" });
    const verdict = check(history.operations, model);
    assertEquals(JSON.parse(reportJson("h", history, verdict)).nil, nil);
    return reportText("h", history, model, verdict);
  };
  assertStringIncludes(
    report("unknown"),
    "1 read of null treated as matching any value; use --nil absent",
  );
  assertStringIncludes(
    report("absent"),
    "1 read of null treated as the value null; use --nil unknown",
  );
});

Deno.test("multi-register groups with different keys are independent", () => {
  const history = (
    seen: number,
  ) => `{"process":0,"type":"invoke","f":"txn","key":"a","value":[["write","x",1]]}
{"process":0,"type":"ok","value":[["write","x",1]]}
{"process":0,"type":"invoke","f":"txn","key":"b","value":[["write","x",2]]}
{"process":0,"type":"ok","value":[["write","x",2]]}
{"process":1,"type":"invoke","f":"txn","key":"a","value":[["read","x",null]]}
{"process":1,"type":"ok","value":[["read","x",${seen}]]}`;
  assertEquals(verdictOf(history(1), "multi-register"), "linearizable");
  assertEquals(verdictOf(history(2), "multi-register"), "illegal");
});
