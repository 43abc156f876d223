// Tests the validation and the parsing of JSON on both sides of the size for one step.

import { assertEquals } from "@std/assert";
import {
  JSON_DEPTH_MAX,
  JSON_SCAN_BYTES,
  JSON_VALUES_MAX,
  JSON_WHOLE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import {
  checkDepth,
  checkJson,
  checkJsonInSteps,
  mayHaveTooManyValues,
  parseDocument,
  parseSmallJson,
} from "../../../src/http/json/document.ts";
import { assertRows, bytes, createSlices, rejected } from "../unit_fixtures.ts";

const large = (text) => bytes(text.padEnd(JSON_WHOLE_BYTES_MAX + 1));
const nested = (depth) => "[".repeat(depth) + "]".repeat(depth);
const parse = (body) => parseDocument(body, 1e6, createSlices(false));

Deno.test("a large value must be JSON and UTF-8, whether checked at once or in steps", async () => {
  for (const check of [checkJson, (value) => checkJsonInSteps(value, createSlices(false))]) {
    await assertRows(check, [
      [large('"a"'), undefined],
      [large('"a"').with(1, 0xff), rejected("invalid-json", "not valid UTF-8")],
      [large("[1,]"), rejected("invalid-json", "unexpected byte at offset 3")],
    ]);
  }
});

Deno.test("a small body is limited in depth, not in its number of brackets", () =>
  assertRows((text) => typeof parseSmallJson(bytes(text)), [
    [nested(JSON_DEPTH_MAX), "object"],
    [`[${"[],".repeat(JSON_DEPTH_MAX)}{}]`, "object"],
    [nested(JSON_DEPTH_MAX + 1), rejected("invalid-json", "nested more than")],
    [`{"a":${nested(JSON_DEPTH_MAX)}}`, rejected("invalid-json", "nested more than")],
  ]));

Deno.test("a syntax error is reported without the name of its class", () =>
  assertRows(parseSmallJson, [[bytes("x"), rejected("invalid-json", "JSON: Unexpected token")]]));

Deno.test("the depth of a parsed value counts arrays and objects alike", () =>
  assertRows((depth) => checkDepth({ a: [null, "text", JSON.parse(nested(depth))] }), [
    [JSON_DEPTH_MAX - 2, undefined],
    [JSON_DEPTH_MAX - 1, rejected("invalid-json", "nested more than")],
  ]));

Deno.test("a text can have too many values only beyond two bytes for each", () =>
  assertRows(mayHaveTooManyValues, [[20, 10, false], [21, 10, true]]));

Deno.test("only a body above the size for one step must be an object", () =>
  assertRows(parse, [
    [bytes("[1]".padEnd(JSON_WHOLE_BYTES_MAX)), [1]],
    ...["[1]", "null", "7"].map((text) => [large(text), rejected("invalid-body", "not a JSON")]),
  ]));

Deno.test("a large body keeps its other fields, and the last of two arrays of a name", () =>
  assertRows((text) => parse(large(text)), [
    ['{"a":[1],"b":"é","c":[],"a":[{"d":[2]},3]}', { a: [{ d: [2] }, 3], b: "é", c: [] }],
  ]));

Deno.test("parsing pauses after each step and each element once its slice is over", async () => {
  const body = bytes('{"a":[1,2,3]}'.padEnd(2 * JSON_SCAN_BYTES));
  for (const [isOver, rests] of [[true, 2 + 3], [false, 0]]) {
    const steps = createSlices(isOver);
    await parseDocument(body, 1e6, steps);
    assertEquals(steps.rests, rests);
  }
});

Deno.test("a long element may not have more values than a stored value can hold", () => {
  const valueSizeBytesMax = 60_000;
  const body = (count) =>
    `{"a":[[${"0,".repeat(count)}0${" ".repeat(2 * JSON_VALUES_MAX - 2 * count)}]]}`;
  return assertRows(
    async (count) =>
      (await parseDocument(bytes(body(count)), valueSizeBytesMax, createSlices(false))).a.length,
    [[10, 1], [valueSizeBytesMax / 2 + 100, rejected("value-too-large", "30032 values")]],
  );
});
