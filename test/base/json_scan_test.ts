// Tests the faults, the array offsets and the steps of the JSON scanner.

import { assertEquals } from "@std/assert";
import { JsonFault, JsonScan } from "../../src/base/json_scan.ts";
import { assertRows, bytes } from "../http/unit_fixtures.ts";

function scan(text, depthMax = 9) {
  const scanner = new JsonScan(bytes(text), depthMax);
  scanner.step(Infinity);
  return scanner;
}

function findFault(text, depthMax) {
  try {
    scan(text, depthMax);
  } catch (error) {
    if (error instanceof JsonFault) return error.message;
    throw error;
  }
}

Deno.test("a fault names the offset of the first wrong byte", () =>
  assertRows(
    findFault,
    [
      ...[["x", 0], ["1 2", 2], ["[1}", 2], ["[1,]", 3], ["[}", 1], ["{]", 1], ["{1:2}", 1]],
      ...[['{"a"1}', 4], ['{"a":1]', 6], ['{"a":1,}', 7], ["[1;2]", 2], ["trux", 3], ["01", 1]],
      ...[["-x", 1], ["1.x", 2], ["1ex", 2], ["1e+x", 3], ["/", 0], [":", 0], ["+1", 0]],
      ...[['"ab\x1f"', 3], ['"ab\\x"', 4], ['"\\x0000"', 2], ['"\\u0000"x', 8]],
    ].map(([text, offset]) => [text, `unexpected byte at offset ${offset}`]),
  ));

Deno.test("truncated input is reported as such", () =>
  assertRows(
    findFault,
    ["", " ", "[", '{"a"', '"ab', '"a\\', "tru", "-", "1.", "1e"]
      .map((text) => [text, "unexpected end of input"]),
  ));

Deno.test("every form of number, escape and white space is accepted", () =>
  assertRows(
    findFault,
    ["-0", "90.09", "1e9", "1E+0", "1e-1", '" \\"\\\\\\/\\b\\f\\n\\r\\t"', " \t\r\n{ } "]
      .map((text) => [text, undefined]),
  ));

Deno.test("each of the four digits of a Unicode escape must be hexadecimal", () => {
  for (let at = 0; at < 4; at++) {
    const escape = (digit) => `"\\u${[..."1111"].with(at, digit).join("")}"`;
    for (const digit of "09afAF") assertEquals(findFault(escape(digit)), undefined);
    for (const digit of "/:`g@G") {
      assertEquals(findFault(escape(digit)), "unexpected byte at offset 2");
    }
  }
});

Deno.test("nesting may reach the depth limit", () =>
  assertRows((text) => findFault(text, 2), [
    ["[{}]", undefined],
    ["[[{}]]", "it is nested more than 2 deep"],
  ]));

Deno.test("only arrays that are fields of the top-level object are listed", () =>
  assertRows((text) => scan(text).lists, [
    ["[[1]]", []],
    ['{"a":{"b":{"c":[1]}}}', []],
    ['{"a":[], "b":[1, [2]]}', [
      { start: 5, end: 7, elements: [], membersMax: 0 },
      { start: 13, end: 21, elements: [14, 15, 17, 20], membersMax: 0 },
    ]],
  ]));

Deno.test("the fields of an element are counted without those of other levels", () => {
  const text = '{"a":[{"b":1,"c":{"d":1,"e":1,"f":1}},{"g":1}],"h":1,"i":1}';
  const { lists, valueCount } = scan(text);
  assertEquals([lists[0].membersMax, valueCount], [2, 12]);
});
