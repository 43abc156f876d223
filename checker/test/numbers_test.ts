// Tests values, times, process IDs and sequence numbers that need more than 53 bits of precision.

import { assertEquals, assertThrows } from "@std/assert";
import {
  check,
  checkTransactions,
  HistoryError,
  modelNamed,
  parseHistory,
  parseLooseJson,
} from "../mod.ts";
import { exactNumber, parseJson } from "../history/numbers.ts";
import { TransactionReader } from "../transactions/reader.ts";

function verdictOf(text: string, model = "register") {
  return check(parseHistory(text).operations, modelNamed({ name: model })).verdict;
}

Deno.test("reading a large value that differs from the written one in its last digit is illegal", () => {
  const history = (
    seen: string,
  ) => `{"process":1,"type":"invoke","f":"write","value":9007199254740992}
{"process":1,"type":"ok"}
{"process":1,"type":"invoke","f":"read"}
{"process":1,"type":"ok","value":${seen}}`;
  // Only …992 was ever written.
  assertEquals(verdictOf(history("9007199254740993")), "illegal");
  assertEquals(verdictOf(history("9007199254740992")), "linearizable");
  assertEquals(verdictOf(history("9007199254740992.0")), "linearizable");
  const decimals = history("0.12345678901234567891").replace(/\d{16}/, "0.12345678901234567892");
  assertEquals(verdictOf(decimals), "illegal");
});

Deno.test("operations with times in nanoseconds keep their order", () => {
  const history = (
    start: string,
  ) => `{"process":1,"call":1700000000000000001,"return":1700000000000000002,"input":{"f":"write","value":1}}
{"process":1,"call":1700000000000000003,"return":1700000000000000004,"input":{"f":"write","value":2}}
{"process":2,"call":${start},"return":1700000000000000009,"input":{"f":"read"},"output":1}`;
  // A read of 1 is stale only if it was called after the write of 2 returned.
  assertEquals(verdictOf(history("1700000000000000005")), "illegal");
  assertEquals(verdictOf(history("1700000000000000004")), "linearizable");
  // Here even the difference between the positions exceeds 53 bits.
  assertEquals(verdictOf(history("1700000000000000005").replace("000009", "000009000")), "illegal");
  assertEquals(
    verdictOf(history("1700000000.0000000005").replaceAll(/(17\d{8})(0{8}\d)\b/g, "$1.0$2")),
    "illegal",
  );
  const backwards = history("1700000000000000010");
  assertThrows(() => parseHistory(backwards), HistoryError, "line 3: returns at");
});

Deno.test("large process IDs and sequence numbers that differ in the last digit stay distinct", () => {
  const text =
    `{"sequence":9007199254740992,"process":9007199254740992,"type":"invoke","f":"write","value":1}
{"sequence":9007199254740993,"process":9007199254740993,"type":"invoke","f":"read"}
{"sequence":9007199254740994,"process":9007199254740992,"type":"ok"}
{"sequence":9007199254740995,"process":9007199254740993,"type":"ok","value":1}`;
  assertEquals(verdictOf(text), "linearizable");
  assertThrows(
    () => parseHistory(text.replace("740995", "740994")),
    HistoryError,
    'line 4: "sequence" must increase',
  );
});

Deno.test("a revision above 2^53 is rejected with an error that names the field", () => {
  const text = `{"process":1,"type":"invoke","f":"put","key":"a","value":1}
{"process":1,"type":"ok","output":{"status":201,"revision":9007199254740993}}`;
  assertThrows(() => verdictOf(text, "kv"), HistoryError, '"revision" must be a number below 2^53');
});

Deno.test("large values and times stay distinct in transactional histories", () => {
  const check = (text: string) => {
    const reader = new TransactionReader("rw-register");
    reader.push(new TextEncoder().encode(text));
    return checkTransactions(reader.end(), { model: "rw-register", startsEmpty: true });
  };
  const read = (
    value: string,
  ) => `{"process":0,"type":"invoke","f":"txn","value":[["w","x",9007199254740992]]}
{"process":0,"type":"ok","f":"txn","value":[["w","x",9007199254740992]]}
{"process":0,"type":"invoke","f":"txn","value":[["r","x",null]]}
{"process":0,"type":"ok","f":"txn","value":[["r","x",${value}]]}`;
  assertEquals(check(read("9007199254740992")).verdict, "legal");
  // This value was never written.
  assertEquals(check(read("9007199254740993")).verdict, "illegal");
  const timed = (
    call: string,
  ) => `{"process":0,"call":1700000000000000001,"return":1700000000000000002,"input":{"f":"txn","value":[["w","x",1]]},"output":[["w","x",1]]}
{"process":1,"call":${call},"return":1700000000000000009,"input":{"f":"txn","value":[["r","x",null]]},"output":[["r","x",null]]}`;
  assertEquals(check(timed("1700000000000000003")).verdict, "illegal");
  assertEquals(check(timed("1700000000000000002")).verdict, "legal");
});

Deno.test("exactNumber() returns the same result for every spelling of a number", () => {
  for (
    const [literals, value] of [
      [["0", "-0", "0.000", "0e9"], 0],
      [["1", "1.0", "+1", "10e-1"], 1],
      [["1e21", "1000000000000000000000"], 1e21],
      [["0.30000000000000004"], 0.1 + 0.2],
      [["9007199254740991", "9007199254740991.0"], Number.MAX_SAFE_INTEGER],
      [["9007199254740993", "9.007199254740993e15"], "9007199254740993"],
      [["-12345678901234567890"], "-12345678901234567890"],
      [["0.12345678901234567891"], "12345678901234567891e-20"],
    ] as const
  ) for (const literal of literals) assertEquals(exactNumber(literal), value, literal);
});

Deno.test("parseJson() leaves strings unchanged and rejects invalid JSON", () => {
  const text = String
    .raw`{"a \" 12345678901234567890":"12345678901234567890\\","b":[1e3,12345678901234567890]}`;
  assertEquals(parseJson(text), {
    'a " 12345678901234567890': "12345678901234567890\\",
    b: [1000, "12345678901234567890"],
  });
  for (
    const bad of ["01234567890123456789", "12345678901234567890.", "1e", "--12345678901234567890"]
  ) {
    assertThrows(() => parseJson(bad), SyntaxError);
  }
  assertEquals(parseLooseJson("{x: 9007199254740993, y: 1e3}"), { x: "9007199254740993", y: 1000 });
});
