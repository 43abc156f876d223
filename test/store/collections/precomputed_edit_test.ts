// Tests an edit that is computed on copies, and the pages that it reports once it is adopted.

import { assert, assertEquals } from "@std/assert";
import { COLLECTION_LEAF_SIZE_BYTES_MIN } from "../../../src/base/limits.ts";
import { buildLists } from "../../../src/store/collections/edits.ts";
import { PrecomputedEdit } from "../../../src/store/collections/precomputed_edit.ts";
import { bytes } from "../builders.ts";
import { joined, spliceOf, textsOf } from "./items.ts";

const PAGE_BYTES = COLLECTION_LEAF_SIZE_BYTES_MIN;

Deno.test("replaced pages are reported at adoption, and from then on at once", () => {
  const from = buildLists(joined(spliceOf(0, "end", 0, ["a"]), spliceOf(2, "end", 0, ["b"])));
  const result = new PrecomputedEdit({ isNew: false, edits: bytes("") }, from);
  assert(result.advance(spliceOf(0, "end", 0, ["c"])));
  assertEquals([result.replacedBytes, textsOf(from[0])], [PAGE_BYTES, ["a"]]);
  const reports = [];
  const { lists } = result.adopt((...report) => reports.push(report));
  assertEquals([reports, textsOf(lists[0])], [[[from[0].generation, PAGE_BYTES]], ["a", "c"]]);
  lists[2].remove(0);
  assertEquals(reports.slice(1), [[from[2].generation, PAGE_BYTES]]);
});

Deno.test("a piece is validated against the pieces before it", () => {
  const result = new PrecomputedEdit({ isNew: true, edits: bytes("") }, []);
  const pieces = [spliceOf(0, "end", 0, ["a"]), spliceOf(0, 0, 1), spliceOf(0, 0, 1)];
  assertEquals(pieces.map((piece) => result.advance(piece)), [true, true, false]);
});
