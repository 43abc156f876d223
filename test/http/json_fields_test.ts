// Tests the key and value fields of JSON request bodies.

import { parseKey, parseStoredValue, parseValue } from "../../src/http/json_fields.ts";
import { assertRows, bytes, rejected, TEXT } from "./unit_fixtures.ts";

Deno.test("a key is exactly one of text and base64url", () =>
  assertRows((text, base64) => parseKey(text, base64, "from"), [
    ["a", undefined, "a"],
    ["é", undefined, "\xc3\xa9"],
    [undefined, "_w", "\xff"],
    ["", undefined, rejected("invalid-key", "empty")],
    ["\ud800", undefined, rejected("invalid-body", "from contains an unpaired surrogate")],
    ["a", "YQ", rejected("invalid-body", "one of from and from64")],
    [undefined, undefined, rejected("invalid-body", "one of from and from64")],
  ]));

Deno.test("a value is exactly one of text, base64 and JSON", () =>
  assertRows(parseValue, [
    [{ value: "é" }, bytes("é")],
    [{ value: "/w==", encoding: "base64" }, Uint8Array.of(255)],
    [{ json: null }, bytes("null")],
    [{ value: "*", encoding: "base64" }, rejected("invalid-body", "not base64")],
    [{ value: "\ud800" }, rejected("invalid-body", "unpaired surrogate")],
    [{ json: 1, encoding: "base64" }, rejected("invalid-body", "not with json")],
    [{ value: "a", json: 1 }, rejected("invalid-body", "one of value and json")],
    [{}, rejected("invalid-body", "one of value and json")],
  ]));

Deno.test("a stored value may reach the size limit, and its fields imply its type", () =>
  assertRows((members) => parseStoredValue(members, "k", 3).contentType, [
    [{ value: "abc" }, TEXT],
    [{ value: "abcd" }, rejected("value-too-large", '"k" exceeds the limit of 3')],
    [{ value: "/w==", encoding: "base64" }, "application/octet-stream"],
    [{ json: 1 }, "application/json"],
    [{ json: 1, contentType: "text/csv" }, "text/csv"],
    [{ value: "{", contentType: "application/json" }, rejected("invalid-json")],
  ]));
