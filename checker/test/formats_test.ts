// Tests the history parsers: accepted formats, and the line numbers in errors.

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  casRegister,
  check,
  detectFormat,
  HistoryError,
  HistoryReader,
  kv,
  operationsFrom,
  parseHistory,
  parseModelReference,
  register,
  validateOperations,
} from "../mod.ts";

const EVENTS = `{"process":1,"type":"invoke","input":{"f":"write","value":{"a":[1,null]}}}
{"process":2,"type":"invoke","f":"read"}
{"process":1,"type":"ok","output":null,"applied":4,"partition":2}
{"process":2,"type":"ok","value":{"a":[1,null]}}
{"process":1,"type":"invoke","f":"write","value":3}
`;

function failure(text: string, options = {}): string {
  return (assertThrows(() => parseHistory(text, options), HistoryError) as HistoryError).message;
}

Deno.test("parseHistory() reads NDJSON events in record order", () => {
  const { format, operations } = parseHistory(EVENTS);
  assertEquals(format, "ndjson");
  assertEquals(operations.length, 3);
  const [write, read, open] = operations;
  assertEquals(
    [write!.call, write!.return, write!.applied, write!.partition, write!.line],
    [0, 2, 4, 2, 1],
  );
  assertEquals(read!.output, { a: [1, null] });
  assertEquals(open!.return, undefined);
  assertEquals(check(operations, register()).verdict, "linearizable");
});

Deno.test("HistoryReader returns the same result for any chunk size", () => {
  const whole = parseHistory(EVENTS).operations;
  for (let size = 1; size < EVENTS.length; size += 7) {
    const reader = new HistoryReader();
    for (let at = 0; at < EVENTS.length; at += size) reader.push(EVENTS.slice(at, at + size));
    assertEquals(reader.end().operations, whole);
  }
});

Deno.test("parseHistory() reads NDJSON with one complete operation per line", () => {
  const { operations } = parseHistory(
    `{"process":"a","call":10,"return":12,"input":{"f":"write","value":1},"output":null}
{"process":"b","call":11,"return":null,"input":{"f":"write","value":2}}
{"process":"a","call":13,"return":14,"type":"fail","input":{"f":"write","value":3}}
`,
  );
  assertEquals(operations.length, 2);
  assertEquals(operations[1]!.return, null);
});

Deno.test("parseHistory() reads EDN over several lines, with comments, tags and sets", () => {
  const { format, operations } = parseHistory(
    `; a comment
[{:process 0, :type :invoke, :f :write, :value "a\\"\\u0041"}
 #_ {:ignored true}
 {:process 0, :type :ok,
  :f :write, :value "a\\"A"} #jepsen.history.Op{:process 1 :type :invoke :f :cas :value [1.5 #{2}]}
 {:process :nemesis, :type :info, :f :kill, :value nil}]`,
  );
  assertEquals(format, "edn");
  assertEquals(operations.map(({ input, line }) => ({ input, line })), [
    { input: { f: "write", value: 'a"A' }, line: 2 },
    { input: { f: "cas", value: [1.5, [2]] }, line: 5 },
  ]);
});

Deno.test("parseHistory() reads EDN maps without an enclosing vector", () => {
  const { operations } = parseHistory(
    "{:type :invoke, :f :read, :value nil, :process 0, :time 1}\n{:type :ok, :f :read, :value 3, :process 0}",
  );
  assertEquals(operations[0]!.output, 3);
});

Deno.test("parseHistory() reads both of Porcupine's log formats", () => {
  const etcd = parseHistory(
    "INFO  jepsen.core - not an event\nINFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\n" +
      "INFO  jepsen.util - 0\t:fail\t:cas\t[1 2]\nINFO  jepsen.util - 1\t:invoke\t:read\tnil\n" +
      "INFO  jepsen.util - 1\t:fail\t:read\t:timed-out\n",
  );
  assertEquals([etcd.format, etcd.fail], ["porcupine-etcd", "not-equal"]);
  assertEquals(etcd.operations.length, 1);
  assert(etcd.operations[0]!.failed);
  const stores = parseHistory(
    '{:process 0, :type :invoke, :f :get, :key "k", :value nil}\n' +
      '{:process 0, :type :ok, :f :get, :key "k", :value ""}\n',
  );
  assertEquals(stores.format, "porcupine-kv");
  assertEquals(stores.operations[0]!.input, { f: "get", key: "k", value: null });
});

Deno.test("the fail option selects how a failed CAS is interpreted", () => {
  const text =
    "[{:process 0 :type :invoke :f :cas :value [0 1]} {:process 0 :type :fail :f :cas :value [0 1]}]";
  assertEquals(parseHistory(text).operations.length, 0);
  const [seen] = parseHistory(text, { fail: "not-equal" }).operations;
  assertEquals(seen!.failed, true);
  // Only a failed cas is an observation.
  const read = text.replaceAll(":cas", ":read");
  assertEquals(parseHistory(read, { fail: "not-equal" }).operations.length, 0);
});

Deno.test("a malformed line is an error that reports its line number", () => {
  const good = '{"process":1,"type":"invoke","f":"read"}';
  assert(failure(`${good}\n\n{"process":1,"type":"ok"\n`).startsWith("line 3: not JSON"));
  assert(failure(`${good}\n{"process":1,"type":"okay"}`).startsWith('line 2: "type" must be'));
  assert(failure(`${good}\n{"type":"ok"}`).startsWith('line 2: an event needs a "process"'));
  assert(failure(`${good}\n[1]`).startsWith("line 2: an event must be a map"));
  assert(failure('{"process":1,"type":"invoke"}').startsWith("line 1: an invocation needs"));
  // These two malformed lines would form valid JSON if they were joined.
  assert(
    failure(`${good}\n{"process":2,"type":"invoke","f":"read","x":[\n1]}`).startsWith("line 2"),
  );
  assert(
    failure("[{:process 0 :type :invoke :f :read}\n {:process 0 :type}]").startsWith("line 2"),
  );
  assert(failure("[{:process 0 :type :invoke :f :read}\n").startsWith("line 2: the file ends"));
  assert(
    failure("[{:process 0 :type :invoke :f :read}]\n[]").startsWith(
      "line 2: unexpected text after",
    ),
  );
  assert(
    failure("INFO  jepsen.util - 0\t:invoke\t:read\tnil\ngarbage").startsWith("line 2: expected"),
  );
  assert(failure("INFO  jepsen.util - 0\t:began\t:read\tnil").startsWith("line 1: not an event"));
  assert(
    failure('{:process 0 :type :invoke :f :get :key "a"}\n{', { format: "porcupine-kv" })
      .startsWith("line 2"),
  );
});

Deno.test("unpaired invocations and completions are errors", () => {
  const invoke = '{"process":1,"type":"invoke","f":"read"}\n';
  assertEquals(
    failure(invoke + invoke),
    "line 2: process 1 invokes while its call of line 1 is still open",
  );
  assertEquals(
    failure('{"process":1,"type":"ok","value":3}'),
    'line 1: process 1 has no open call to complete with "ok"',
  );
  assert(
    failure(`${invoke}{"process":1,"type":"ok","f":"write"}`).startsWith(
      "line 2: process 1 completes",
    ),
  );
  assert(
    failure(
      '{"process":1,"type":"invoke","f":"r","sequence":2}\n{"process":1,"type":"ok","sequence":2}',
    )
      .startsWith('line 2: "sequence" must increase'),
  );
});

Deno.test("a history without events is an error, but one without operations parses", () => {
  assertEquals(failure(""), "the history is empty");
  assertEquals(failure("  ; nothing\n"), "the history is empty");
  assertEquals(failure("[]"), "the history is empty: it contains no events");
  assertEquals(parseHistory("[{:process :nemesis :type :info :f :kill}]").operations, []);
  assertThrows(() => check([], register()), HistoryError, "empty");
  assertEquals(check([], register(), { allowEmpty: true }).verdict, "linearizable");
});

Deno.test("detectFormat() rejects an unknown format", () => {
  assertThrows(() => detectFormat("hello"), HistoryError, "unrecognized format");
});

Deno.test("validateOperations() rejects overlapping calls of one process and returns before calls", () => {
  const input = { f: "read" };
  assertThrows(
    () =>
      validateOperations([
        { process: 1, call: 0, return: 5, input },
        { process: 1, call: 3, input },
      ]),
    HistoryError,
    "still open",
  );
  assertThrows(
    () => validateOperations([{ process: 1, call: 4, return: 3, input }]),
    HistoryError,
    "before",
  );
  assertThrows(
    () => validateOperations([{ process: 1, call: NaN, input }]),
    HistoryError,
    "finite",
  );
  validateOperations([{ process: 1, call: 0, input }, { process: 1, call: 3, input }]);
});

Deno.test("check() reports the line of an operation that the model does not support", () => {
  const { operations } = parseHistory(
    '{"process":1,"type":"invoke","f":"put","key":"a","value":1}\n{"process":1,"type":"ok","output":{"status":504}}',
  );
  assertThrows(
    () => check(operations, kv()),
    HistoryError,
    "line 1: status 504 is not a definite result",
  );
});

Deno.test("operationsFrom() pairs in-memory events", () => {
  const operations = operationsFrom([
    { process: 1, type: "invoke", f: "write", value: 1 },
    { process: 1, type: "info" },
    { process: 2, type: "invoke", f: "read" },
    { process: 2, type: "ok", value: 1 },
  ]);
  assertEquals(operations.map((operation) => operation.return), [undefined, 3]);
});

Deno.test("parseModelReference() accepts unquoted names", () => {
  assertEquals(parseModelReference("multi-register(init={x:0, y:null})"), {
    name: "multi-register",
    init: { x: 0, y: null },
  });
  assertThrows(() => parseModelReference("a(b)"), TypeError);
});

Deno.test("a write that completes with a different value is treated as writing that value", () => {
  const red = '{:value "red" :version 1}';
  const events = (...calls: [f: string, call: string, end: string][]) =>
    calls.map(([f, call, end]) => `{:process 0 :type :invoke :f :${f} :value ${call}}
{:process 0 :type :ok :f :${f} :value ${end}}`).join("\n");
  const verdict = (text: string) => check(parseHistory(text).operations, casRegister()).verdict;
  const cas = `[${red} "blue"]`;
  const blue = '{:value "blue" :version 2}';
  assertEquals(
    verdict(events(
      ["write", '"red"', red],
      ["read", "nil", red],
      ["cas", cas, `[${red} ${blue}]`],
      ["read", "nil", blue],
    )),
    "linearizable",
  );
  assertEquals(verdict(events(["write", '"red"', red], ["read", "nil", '"red"'])), "illegal");
  for (const done of ["true", '"OK"', "nil"]) {
    assertEquals(
      verdict(events(["write", '"red"', done], ["read", "nil", '"red"'])),
      "linearizable",
    );
  }
});
