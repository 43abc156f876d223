// Tests the stored form of cached command results.

import { assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../../src/base/assert.ts";
import { CodecError } from "../../../src/base/codec.ts";
import { readResult, writeResult } from "../../../src/store/entries/result_codec.ts";
import { encoded, readerOf, recordOf, roundTrip } from "../builders.ts";

const write = (result) => encoded((writer) => writeResult(writer, result));
const withResults = (results) => ({ kind: "txn", succeeded: true, revision: 9, results });
const PUT = { kind: "put", created: true, revision: 9 };
const [COMPACT, EXTENDED] = [5, 9];

Deno.test("each cacheable result keeps its code and its fields", () => {
  const results = [
    PUT,
    { kind: "deleted", revision: 9 },
    { kind: "touched", revision: 9 },
    { kind: "not-found" },
    { kind: "condition-failed", revision: 9 },
    withResults([PUT]),
    { kind: "range-too-large" },
    { kind: "expired", count: 3 },
    { kind: "none" },
    withResults([{ kind: "skipped", revision: 2 }]),
    { kind: "txn-failed", operation: 300, error: "no-lease" },
    { kind: "txn-too-large" },
    { kind: "clearing", id: 9 },
    { kind: "long-value" },
  ];
  for (const [code, result] of results.entries()) {
    assertEquals([write(result)[0], roundTrip(writeResult, readResult, result)], [code, result]);
  }
  assertThrows(() => readResult(readerOf([results.length])), CodecError);
  assertThrows(() => write({ kind: "busy", keys: [] }), InvariantError, "must not be cached");
});

Deno.test("a transaction's result is extended only if the compact layout would lose something", () => {
  const rows = [
    [Array(255).fill(PUT), COMPACT],
    [Array(256).fill(PUT), EXTENDED],
    [[{ kind: "get", revision: 0 }, { kind: "get", revision: 2, omitted: true }], COMPACT],
    [[{ kind: "get", revision: 1, record: recordOf("k") }], EXTENDED],
    [[{ ...PUT, previous: { revision: 0 } }], EXTENDED],
    [[{ ...PUT, key: "stamped" }], EXTENDED],
    [[{ kind: "delete", deleted: true, revision: 9 }], COMPACT],
    [[{ kind: "deleteRange", deletedCount: 2 }], COMPACT],
  ];
  for (const [results, code] of rows) {
    const result = withResults(results);
    assertEquals([write(result)[0], roundTrip(writeResult, readResult, result)], [code, result]);
  }
});
