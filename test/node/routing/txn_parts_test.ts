// Tests of how the limits of a cross-partition transaction are divided among its parts.

import { assertEquals } from "@std/assert";
import { allot, withoutExcessDocuments } from "../../../src/node/routing/txn_parts.ts";
import { repeat } from "../doubles.ts";

const WHOLE = { workSizeBytesMax: 10, answerSizeBytesMax: 20 };
const usage = (workSizeBytes, answerSizeBytes) => ({ workSizeBytes, answerSizeBytes });

Deno.test("parts get their needs and an equal share of the rest, up to exactly the limits", () => {
  assertEquals(allot([usage(4, 0), usage(0, 10)], WHOLE), [usage(7, 5), usage(3, 15)]);
  assertEquals(allot([usage(10, 0), usage(0, 20)], WHOLE), [usage(10, 0), usage(0, 20)]);
  assertEquals([allot([usage(11, 0)], WHOLE), allot([usage(0, 21)], WHOLE)], [
    undefined,
    undefined,
  ]);
});

Deno.test("only the documents beyond the response limit are dropped, last part first", () => {
  const needs = repeat(3, () => ({ ...usage(1, 10), documentsSizeBytes: 8 }));
  assertEquals(withoutExcessDocuments(needs, WHOLE), [usage(1, 10), usage(1, 8), usage(1, 2)]);
});
