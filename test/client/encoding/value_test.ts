// Checks the conversions between JavaScript values and stored bytes with a content type.

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  BYTES_TYPE,
  decodeValue,
  encodeValue,
  encodeValueFields,
  isJsonType,
  JSON_TYPE,
  TEXT_TYPE,
} from "../../../src/client/encoding/value.ts";

const BYTES = Uint8Array.of(255);

Deno.test("a JSON type is application/json or has the +json suffix, with any parameters", () => {
  const json = ["application/json", "Application/JSON ; a=b", "application/x-redis-set+json"];
  for (const type of json) assert(isJsonType(type), type);
  for (const type of ["text/json", "application/jsonl", "application/a;b=+json", ""]) {
    assert(!isJsonType(type), type);
  }
});

Deno.test("each kind of value has a default content type, which can be overridden", () => {
  const cases = [["é", "é", TEXT_TYPE], [BYTES, BYTES, BYTES_TYPE], [[1], "[1]", JSON_TYPE]];
  const own = { contentType: "application/a+json" };
  for (const [value, body, contentType] of cases) {
    assertEquals(encodeValue(value), { body, contentType });
    assertEquals(encodeValue(value, own), { body, ...own });
  }
});

Deno.test("a value is rejected if it could not be read back", () => {
  assertThrows(() => encodeValue("\ud800"), TypeError, "lone surrogate");
  assertThrows(() => encodeValue({}, { contentType: "text/plain" }), TypeError, "as text/plain");
  assertThrows(() => encodeValue([NaN], { strict: true }), TypeError, "NaN");
});

Deno.test("only bytes are base64 in JSON fields", () => {
  const cases = [["/w==", { value: "/w==" }], [BYTES, { value: "/w==", encoding: "base64" }]];
  for (const [body, fields] of cases) {
    assertEquals(encodeValueFields({ body, contentType: "t" }), { ...fields, contentType: "t" });
    assertEquals(decodeValue(fields), body);
  }
});
