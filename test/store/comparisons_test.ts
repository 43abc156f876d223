// Tests the predicates over records.

import { assertEquals } from "@std/assert";
import { evaluateRecordCompare } from "../../src/store/comparisons.ts";
import { COLLECTION_MARKER } from "../../src/store/value.ts";
import { PACKED, recordOf, valueIs } from "./builders.ts";

Deno.test("each operator compares values in byte order, and revisions as numbers", () => {
  const record = recordOf("k", "b", 5, { createRevision: 2 });
  const holds = (compare) => evaluateRecordCompare(compare, record);
  const outcomes = { "=": "010", "!=": "101", "<": "001", ">": "100" };
  for (const [operator, expected] of Object.entries(outcomes)) {
    const rows = [
      ["aa", "b", "ba"].map((value) => valueIs("k", value, operator)),
      [4, 5, 6].map((revision) => ({ target: "revision", operator, revision })),
      [1, 2, 3].map((revision) => ({ target: "createRevision", operator, revision })),
    ];
    for (const row of rows) assertEquals(row.map(holds).map(Number).join(""), expected);
  }
});

Deno.test("a collection marker is never compared, and a different length spares decompression", () => {
  const holds = (value, operator) =>
    evaluateRecordCompare(valueIs("k", "x", operator), recordOf("k", value));
  assertEquals(
    [holds(COLLECTION_MARKER, "!="), holds(PACKED, "!="), holds(PACKED, "=")],
    [false, true, false],
  );
});
