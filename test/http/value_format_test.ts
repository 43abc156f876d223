// Tests the choice of a stored content type, and the JSON of keys, values and records.

import { assert, assertEquals } from "@std/assert";
import { latin1FromBytes, utf8Bytes } from "../../src/base/bytes.ts";
import { CONTENT_TYPE_SIZE_BYTES_MAX, JSON_CONTROL_CHARACTERS_MAX } from "../../src/base/limits.ts";
import {
  BYTES_TYPE,
  generateRecordJson,
  keyRecordJson,
  keyText,
  oneLine,
  recordJson,
  storedContentType,
  valueMembers,
} from "../../src/http/value_format.ts";
import { largeTest } from "../support/scale.ts";
import { assertRows, bytes, createRecord, rejected, TEXT } from "./unit_fixtures.ts";

Deno.test("a content type is inferred if unspecified, and validated otherwise", () => {
  const longest = "a/".padEnd(CONTENT_TYPE_SIZE_BYTES_MAX, "b");
  return assertRows((header, isChecked) => storedContentType(header, bytes("{"), isChecked), [
    [null, false, TEXT],
    ["", false, TEXT],
    ["Application/X-WWW-Form-Urlencoded", false, TEXT],
    [BYTES_TYPE, false, BYTES_TYPE],
    [longest, false, longest],
    [`${longest}b`, false, rejected("invalid-header")],
    ["text", false, rejected("invalid-header")],
    ["application/a+json", false, rejected("invalid-json")],
    ["application/a+json", true, "application/a+json"],
  ]);
});

Deno.test("a value is embedded, quoted or base64, by its type and its bytes", () =>
  assertRows(valueMembers, [
    ["[1]", "application/json; v=1", '"value":[1]'],
    ["[1]", "TEXT/csv", '"value":"[1]"'],
    ["\xc3\xa9", TEXT, '"value":"é"'],
    ["\xff", TEXT, '"value":"/w==","encoding":"base64"'],
    ["a", "image/png", '"value":"YQ==","encoding":"base64"'],
  ]));

Deno.test("an error message quotes a key, or gives it in base64url", () =>
  assertRows(keyText, [["\xc3\xa9", '"é"'], ["\xff", "base64url _w"]]));

Deno.test("a record has a TTL of at least 1 ms only if it expires and the time is known", () =>
  assertRows(
    (expiresAtMs, timeMs) =>
      JSON.parse(recordJson(createRecord("k", "v", { expiresAtMs }), timeMs)).ttlMs,
    [[50, 20, 30], [50, 50, 1], [50, undefined, undefined], [undefined, 20, undefined]],
  ));

Deno.test("a record may leave out its value", () => {
  const metadata = { revision: 5, createRevision: 3, contentType: "a/b" };
  const record = createRecord("\xff", { long: "" }, { contentType: "a/b" });
  return assertRows((serialize) => JSON.parse(serialize(record, 0)), [
    [recordJson, { key64: "_w", long: true, ...metadata }],
    [keyRecordJson, { key64: "_w", ...metadata }],
  ]);
});

Deno.test("line breaks between JSON tokens become spaces", () =>
  assertRows(oneLine, [["[1,\r\n2]", "[1,  2]"], ["[1]", "[1]"]]));

largeTest("large text stays a string, unless it has over a million control characters", () => {
  const encoding = (value) => JSON.parse(`{${valueMembers(value, "text/plain")}}`).encoding;
  const count = 2 ** 20;
  const values = ["\0".repeat(count) + "text", "\r\n\t".repeat(count), "\0".repeat(count + 1)];
  assertEquals(values.map(encoding), [undefined, undefined, "base64"]);
});

Deno.test("a record's JSON is the same in pieces as in one string", () => {
  const text = latin1FromBytes(utf8Bytes('\ufeffa"\n€😀'.repeat(20_000)));
  const values = [
    [text, "text/plain"],
    [text + "\xff", "text/plain"],
    [text + "a", "application/octet-stream"],
    ["\0".repeat(JSON_CONTROL_CHARACTERS_MAX + 1), "text/plain"],
    [latin1FromBytes(utf8Bytes(`[\n"${"€".repeat(100_000)}"]`)), "application/json"],
  ];
  for (const [i, [value, contentType]] of values.entries()) {
    const record = { key: "k", value, contentType, revision: 2, createRevision: 1, expiresAtMs: 9 };
    assert([...generateRecordJson(record, 5)].join("") === recordJson(record, 5), `value ${i}`);
  }
});
