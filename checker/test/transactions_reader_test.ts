// Tests that `TransactionReader` produces the same record for every notation and chunk size.

import { assertEquals, assertThrows } from "@std/assert";
import { HistoryError } from "../history/types.ts";
import { buildRecord } from "../transactions/events.ts";
import type { ToldTransaction, TransactionModel } from "../transactions/mod.ts";
import { TransactionReader } from "../transactions/reader.ts";
import type { ColumnarHistory } from "../transactions/columnar_history.ts";

function tell(record: ColumnarHistory): Omit<ToldTransaction, "line">[] {
  return Array.from({ length: record.length }, (_, t) => {
    const { line: _line, ...told } = record.tell(t);
    return told;
  });
}

function read(text: string, model: TransactionModel = "list-append", piece = Infinity) {
  const reader = new TransactionReader(model);
  const bytes = new TextEncoder().encode(text);
  for (let at = 0; at < bytes.length; at += piece) reader.push(bytes.subarray(at, at + piece));
  return reader.end();
}

const EVENTS = [
  { type: "invoke", process: 1, f: "txn", value: [["append", "x", 1], ["r", 7, null]], index: 0 },
  {
    type: "invoke",
    process: 2,
    f: "txn",
    value: [["append", "x", -5], ["r", "x", null]],
    index: 1,
  },
  { type: "info", process: "nemesis", f: "kill", value: "n1", index: 2 },
  {
    type: "ok",
    process: 1,
    f: "txn",
    value: [["append", "x", 1], ["r", 7, [3, 4, "é"]]],
    index: 3,
  },
  { type: "fail", process: 2, f: "txn", value: [["append", "x", -5], ["r", "x", null]], index: 4 },
  { type: "invoke", process: 3, f: "txn", value: [["r", "x", null]], index: 5 },
  { type: "info", process: 3, f: "txn", value: [["r", "x", null]], index: 6, error: ["timeout"] },
  { type: "invoke", process: 4, f: "txn", value: [["append", 7, 1.5]], index: 7 },
] as const;

function edn(value: unknown): string {
  if (value === null) return "nil";
  if (Array.isArray(value)) return `[${value.map(edn).join(" ")}]`;
  if (typeof value === "object") {
    return `{${Object.entries(value!).map(([key, each]) => `:${key} ${edn(each)}`).join(", ")}}`;
  }
  return typeof value === "string" ? /^\w+$/.test(value) ? `:${value}` : `"${value}"` : `${value}`;
}

const json = EVENTS.map((event) => JSON.stringify(event));
const keywords = EVENTS.map(edn);
const FILES = {
  "NDJSON events": json.join("\n"),
  "a JSON array": `[${json.join(",\n")}]\n`,
  "a pretty-printed JSON array": JSON.stringify(EVENTS, null, 2),
  "EDN maps": keywords.join("\n"),
  "an EDN vector": `; a comment with a "\n[${keywords.join("\n")}]`,
  "EDN records": keywords.map((text) => `#jepsen.history.Op${text}`).join("\r\n"),
  "EDN with a form commented out": `${keywords[0]} #_{:type :ok} ${keywords.slice(1).join("\n")}`,
  "events with input and output fields": EVENTS.map(({ type, process, f, value, index }) =>
    JSON.stringify(
      type === "invoke"
        ? { process, type, input: { f, value }, index }
        : { process, type, f, output: value, index },
    )
  ).join("\n"),
};

for (const [name, text] of Object.entries(FILES)) {
  Deno.test(`TransactionReader reads ${name} with any chunk size`, () => {
    const expected = tell(buildRecord(EVENTS, "list-append"));
    assertEquals(expected.length, 4);
    for (const piece of [Infinity, 1, 2, 7, 64]) {
      assertEquals(tell(read(text, undefined, piece)), expected);
    }
  });
}

Deno.test("TransactionReader reads complete operations", () => {
  const record = read(
    [
      { process: 1, call: 0, return: 4, input: { f: "txn", value: [["w", "x", 1]] } },
      {
        process: 2,
        call: 2,
        return: 3,
        input: { f: "txn", value: [["r", "x"]] },
        output: [["r", "x", 1]],
      },
      { process: 3, call: 1, return: null, input: { f: "txn", value: [["w", "x", 2]] } },
    ].map((operation) => JSON.stringify(operation)).join("\n"),
    "rw-register",
  );
  assertEquals(tell(record).map(({ process, outcome, steps }) => ({ process, outcome, steps })), [
    { process: 2, outcome: "ok", steps: [["r", "x", 1]] },
    { process: 1, outcome: "ok", steps: [["w", "x", 1]] },
    { process: 3, outcome: "info", steps: [["w", "x", 2]] },
  ]);
});

Deno.test("TransactionReader reports the line of malformed input", () => {
  const fails = (text: string, message: string, model?: TransactionModel) =>
    assertThrows(() => read(text, model), HistoryError, message);
  const good = '{"type":"ok","process":1,"value":[["append","x",1]]}\n';
  fails("", "the history is empty");
  fails("[]", "the history is empty");
  fails(`${good}\n${good.slice(0, 20)}`, "line 3: the file ends inside an event");
  fails(`${good}{"type":"ok","process":}`, "line 2: not JSON");
  fails(`${good}x`, 'line 2: expected an event map: got "x"');
  fails(`[${good}`, 'the file ends before the "]"');
  fails(`[${good}] 1`, "line 2: unexpected text after");
  fails(`${good}{"type":"okay","process":1}`, 'line 2: "type" must be');
  fails(
    `${good}{"type":"ok","value":[["add","x",1]]}`,
    'line 2: list-append supports only the steps "append"',
  );
  fails(good, 'line 1: rw-register supports only the steps "w"', "rw-register");
  fails(
    `${good}{"type":"ok","value":[["r","x",1]]}`,
    "line 2: a list-append read must return a list",
  );
  fails(`${good}{"type":"ok","value":7}`, "line 2: a transaction's value must be a list of steps");
  fails(`${good}{"type":"ok","value":["r"]}`, "line 2: a step must be [f, key, value]");
});
