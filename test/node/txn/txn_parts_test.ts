// Tests of how the limits of a cross-partition transaction are divided among its parts.

import { assertEquals } from "@std/assert";
import { withoutExcessDocuments } from "../../../src/node/txn/txn_parts.ts";
import { repeat } from "../doubles.ts";

const WHOLE = { workSizeBytesMax: 10, answerSizeBytesMax: 20 };
const usage = (workSizeBytes, answerSizeBytes) => ({ workSizeBytes, answerSizeBytes });

Deno.test("only the documents beyond the response limit are dropped, last part first", () => {
  const needs = repeat(3, () => ({ ...usage(1, 10), documentsSizeBytes: 8 }));
  assertEquals(withoutExcessDocuments(needs, WHOLE), [usage(1, 10), usage(1, 8), usage(1, 2)]);
});
