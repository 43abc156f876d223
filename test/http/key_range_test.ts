// Tests the parsing and the intersection of key ranges.

import { KEY_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { bytesParameter, intersectRange, partitionsOfPrefix } from "../../src/http/key_range.ts";
import { assertRows, createService, rejected, toParameters } from "./unit_fixtures.ts";

Deno.test("a bound is text or base64url, up to the maximum key size", () => {
  const longest = "x".repeat(KEY_SIZE_BYTES_MAX);
  return assertRows((parameters) => bytesParameter(toParameters(parameters), "end"), [
    [{}, undefined],
    [{ end: "" }, ""],
    [{ end: "é" }, "\xc3\xa9"],
    [{ end64: "_w" }, "\xff"],
    [{ end: longest }, longest],
    [{ end: `${longest}x` }, rejected("key-too-long", "end has 4097 bytes")],
    [{ end64: "*" }, rejected("invalid-parameter", "end64 is not base64url")],
    [{ end: "a", end64: "YQ" }, rejected("invalid-parameter", "mutually exclusive")],
  ]);
});

Deno.test("a prefix and bounds intersect, and an empty result is never inverted", () =>
  assertRows((...bounds) => Object.values(intersectRange(...bounds)), [
    [undefined, undefined, undefined, ["", undefined]],
    [undefined, "a", undefined, ["a", undefined]],
    [undefined, "a", "b", ["a", "b"]],
    [undefined, "b", "a", ["b", "b"]],
    ["b", undefined, undefined, ["b", "c"]],
    ["b", "a", "d", ["b", "c"]],
    ["b", "b1", "b2", ["b1", "b2"]],
    ["b", "b1", "b1", ["b1", "b1"]],
    ["b", "d", undefined, ["b", "b"]],
    ["b", undefined, "a", ["b", "b"]],
    ["\xff", undefined, undefined, ["\xff", undefined]],
    ["\xff", undefined, "\xff1", ["\xff", "\xff1"]],
  ]));

Deno.test("only a complete hash tag confines a prefix to one partition", () =>
  assertRows((prefix) => partitionsOfPrefix(createService(), prefix), [
    ["{far}", [2]],
    ["{far", [1, 2]],
    ["far", [1, 2]],
  ]));
