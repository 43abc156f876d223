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
    ["1e3", rejected("invalid-parameter")],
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
