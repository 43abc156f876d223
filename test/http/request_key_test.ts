// Tests the strict decoding of keys and query parameters from a raw URL.

import { KEY_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import {
  keyFromBase64Url,
  keyFromSegment,
  parseQuery,
  partitionIn,
  splitUrl,
} from "../../src/http/request_key.ts";
import { parseFlag } from "../../src/http/scalar_parameters.ts";
import { assertRows, rejected, toParameters } from "./unit_fixtures.ts";

Deno.test("a URL is split at the first question mark after its host", () =>
  assertRows(splitUrl, [
    ["http://h", { path: "/", query: "" }],
    ["http://h/", { path: "/", query: "" }],
    ["http://h/a/b?", { path: "/a/b", query: "" }],
    ["http://h/a?b=/?", { path: "/a", query: "b=/?" }],
  ]));

Deno.test("a partition in a path has a canonical number and a subresource", () =>
  assertRows((rest) => partitionIn(`/cluster/partitions/${rest}`), [
    ["0/move", 0],
    ["9999/move", 9999],
    ["10000/move", undefined],
    ["01/move", undefined],
    ["1", undefined],
  ]));

Deno.test("an escape accepts exactly the hexadecimal digits, in either position", () => {
  const malformed = rejected("invalid-key", "invalid percent escape");
  return assertRows(keyFromSegment, [
    ["%30%39%4A%4F%6a%6f", "09JOjo"],
    ["%00%01%10", "\x00\x01\x10"],
    ["%C2%A0%c2%a0", "\xc2\xa0\xc2\xa0"],
    ...[..."/:@G`g"].flatMap((digit) => [[`a%${digit}1`, malformed], [`a%1${digit}b`, malformed]]),
    ["%4", malformed],
    ["%", malformed],
    ["\x7f", "\x7f"],
    ["\x80", malformed],
    ["%ff", rejected("invalid-key", "not valid UTF-8")],
  ]);
});

Deno.test("segments that a proxy could normalize are not keys", () => {
  const slash = rejected("invalid-key", "A slash must be written");
  const dots = rejected("invalid-key", "cannot be used in a path");
  return assertRows(keyFromSegment, [
    ["a/b", "a/b"],
    ["...", "..."],
    ...[".", "..", "%2e", ".%2E"].map((segment) => [segment, dots]),
    ...["/a", "a/", "a//b", "a/./b", "a/%2e./b"].map((segment) => [segment, slash]),
    ["", rejected("invalid-key", "is empty")],
  ]);
});

Deno.test("a fully escaped key may have the maximum length", () =>
  assertRows((segment) => keyFromSegment(segment).length, [
    ["%41".repeat(KEY_SIZE_BYTES_MAX), KEY_SIZE_BYTES_MAX],
    [`${"%41".repeat(KEY_SIZE_BYTES_MAX)}a`, rejected("key-too-long", "exceeds the limit")],
    ["a".repeat(KEY_SIZE_BYTES_MAX + 1), rejected("key-too-long", "has 4097 bytes")],
  ]));

Deno.test("key64 is unpadded base64url of at least one byte", () =>
  assertRows(keyFromBase64Url, [
    ["_w", "\xff"],
    ["_w==", rejected("invalid-key", "not base64url")],
    ["", rejected("invalid-key", "is empty")],
  ]));

Deno.test("a query is form-encoded, with known and distinct names", () =>
  assertRows((query, allowed) => Object.fromEntries(parseQuery(query, allowed)), [
    ["&a&&b=x=y&", ["a", "b"], { a: "", b: "x=y" }],
    ["a=1+%2B%C3%A9", ["a"], { a: "1 +é" }],
    ["a=%ff", ["a"], rejected("invalid-parameter", "not UTF-8")],
    ["a=%f", ["a"], rejected("invalid-parameter", "invalid percent escape")],
    ["a&a", ["a"], rejected("invalid-parameter", "twice")],
    ["c", ["a", "b"], rejected("invalid-parameter", '"c"; known: a, b')],
    ["=1", ["a"], rejected("invalid-parameter", '""; known: a')],
    ["c", [], rejected("invalid-parameter", "takes no parameters")],
  ]));

Deno.test("a flag is true, false or without a value", () =>
  assertRows((parameters) => parseFlag(toParameters(parameters), "a"), [
    [{}, false],
    [{ a: "false" }, false],
    [{ a: "" }, true],
    [{ a: "true" }, true],
    [{ a: "2" }, rejected("invalid-parameter", "a=2")],
  ]));
