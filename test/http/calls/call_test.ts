// Tests the parser of a single call.

import { assertEquals, assertThrows } from "@std/assert";
import { REQUEST_TIMEOUT_MS_MAX } from "../../../src/base/limits.ts";
import { parseCall } from "../../../src/http/calls/call.ts";
import { RequestError } from "../../../src/http/problem.ts";

Deno.test("a call is split at its first question mark, and keeps its sequence and headers", () => {
  const last = Number.MAX_SAFE_INTEGER;
  const call = parseCall(["PUT", "/a?b?c", REQUEST_TIMEOUT_MS_MAX, last, last, "", {
    "if-match": "*",
  }]);
  assertEquals(
    [call.path, call.query, call.place],
    ["/a", "b?c", {
      sequence: last,
      acknowledgedThrough: last,
    }],
  );
  assertEquals([call.headers.ifMatch, call.headers.contentType], ["*", null]);
});

Deno.test("a body is absent, text or base64", () => {
  for (
    const [given, body] of [[null, undefined], ["", ""], [{ base64: "/w==" }, Uint8Array.of(255)]]
  ) {
    assertEquals(parseCall(["PUT", "/a", 1, 0, 0, given]).body, body);
  }
});

Deno.test("a malformed call is rejected with the part that is wrong", () => {
  const valid = ["PUT", "/a", 1, 0, 0, null, {}];
  const rows = [
    [0, [7], "METHOD must"],
    [1, [7, "a"], "METHOD must"],
    [2, [0, 1.5, "1", REQUEST_TIMEOUT_MS_MAX + 1], "TIMEOUT_MS must"],
    [3, [-1, 0.5], "SEQUENCE and"],
    [4, [-1, "0"], "SEQUENCE and"],
    [5, [7, { base64: 1234 }, { base64: "!" }], "BODY must"],
    [6, [null, "a", [], { a: "", b: 1 }], "HEADERS must"],
  ];
  for (const [index, values, message] of rows) {
    for (const value of values) {
      assertThrows(() => parseCall(valid.with(index, value)), RequestError, message);
    }
  }
  assertThrows(() => parseCall({}), RequestError, "not an array");
});
