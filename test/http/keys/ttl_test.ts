// Tests the bounds of a TTL in a query and in a body.

import { TTL_MS_MAX } from "../../../src/base/limits.ts";
import { parseTtlBody, parseTtlMs, TTL_SECONDS_MAX } from "../../../src/http/keys/ttl.ts";
import { assertRows, bytes, rejected } from "../unit_fixtures.ts";

const rows = (code) => [
  ["0.001", 1],
  ["0.0016", 2],
  [`${TTL_SECONDS_MAX}`, TTL_MS_MAX],
  ...["0.0009", `${TTL_SECONDS_MAX}.001`, '"1"'].map((text) => [text, rejected(code, "must be")]),
];

Deno.test("a TTL in a query includes its bounds and is rounded to milliseconds", () =>
  assertRows(parseTtlMs, [
    ...rows("invalid-parameter"),
    ["3599.159330368042", 3_599_159],
    ["0.10000000000000001", 100],
    ...["1e3", "1.0E3", "1e+03", "1e 03", " 1000", "1000.", "16m40s"].map((text) => [text, 1e6]),
    [".5", 500],
    ["1,5", rejected("invalid-parameter", "a comma is ambiguous")],
    ...["", "0", "-1", "NaN", "Infinity", "1e999", "0x10", "1h30", "1 000"]
      .map((text) => [text, rejected("invalid-parameter", "must be seconds")]),
    [undefined, undefined],
  ]));

Deno.test("a TTL in a body has the same bounds, and null removes it", () =>
  assertRows((text) => parseTtlBody(bytes(`{"ttl":${text}}`)), [
    ...rows("invalid-body"),
    ["null", undefined],
  ]));

Deno.test("the body has exactly the field ttl", () =>
  assertRows(
    (text) => parseTtlBody(bytes(text)),
    ["null", "1", "{}", '{"a":1}', '{"ttl":1,"a":1}']
      .map((text) => [text, rejected("invalid-body", "The body must be")]),
  ));
