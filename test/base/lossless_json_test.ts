// Tests that `parseExactJson` preserves numbers and otherwise behaves like `JSON.parse`.

import { assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { parseExactJson } from "../../src/base/lossless_json.ts";
import { testSeed } from "../support/seed.ts";

const again = (text: string) => JSON.stringify(parseExactJson(text));

Deno.test("parseExactJson() keeps every digit that a double would lose", () => {
  const exact = [
    "12345678901234567890",
    "-9007199254740993",
    "1152921504606846976",
    "0.12345678901234567890",
    "1e400",
    "1e-400",
    "[1E+4000,1]",
    "[1e400]",
    '{"a":1e400}',
    '{"a":[9007199254740993,{"b":1e999}],"c":"12345678901234567890"}',
  ];
  for (const text of exact) assertEquals(again(text), text);
  for (const space of " \t\r\n") assertEquals(again(`[1e400${space}]`), "[1e400]");
  const plain = ["1.0", "1e3", "-0", "0.30000000000000004", "1e21", "10000000000000000000000"];
  for (const text of plain) assertEquals(again(text), JSON.stringify(JSON.parse(text)), text);
});

Deno.test("parseExactJson() matches JSON.parse() on all other input", async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.boolean(), (value, scanned) => {
      // A string of 16 digits forces the slow path, which checks every number.
      const text = JSON.stringify(scanned ? [value, "1234567890123456"] : value);
      assertEquals(again(text), text);
    }),
    { seed: testSeed() },
  );
  assertThrows(() => parseExactJson('{"a":12345678901234567890'), SyntaxError);
});

Deno.test("an escaped field name survives an earlier object with a backslash in its place", () => {
  for (const number of ["1", "12345678901234567890"]) {
    const text = String.raw`[{"n":${number},"\\":2},{"n":${number},"\n":2}]`;
    assertEquals([again(text), again(text)], [text, text]);
  }
});
