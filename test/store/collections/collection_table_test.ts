// Tests the table of large collections: memory, clones, observers and precomputed edits.

import { assertEquals } from "@std/assert";
import { COLLECTION_LEAF_SIZE_BYTES_MIN } from "../../../src/base/limits.ts";
import { CollectionTable } from "../../../src/store/collections/collection_table.ts";
import { PrecomputedEdit } from "../../../src/store/collections/precomputed_edit.ts";
import { joined, spliceOf, textsOf } from "./items.ts";
import { times } from "../../support/arrays.ts";

const PAGE_BYTES = COLLECTION_LEAF_SIZE_BYTES_MIN;
const COLLECTION_BYTES = 512 + PAGE_BYTES;
const add = (key) => spliceOf(1, "end", 0, [key]);
const itemsOf = (table, key) => textsOf(table.get(key)[1]);

/** Returns a table in which each key has a collection with the item "x" in list 1 only. */
function tableOf(...keys) {
  const table = new CollectionTable();
  for (const key of keys) {
    table.begin(key);
    table.edit(key, add("x"));
  }
  return table;
}

/** Registers a result for `edits` that differs from their effect, so that its use shows. */
function precompute(table, key, edits, isNew = false) {
  const result = new PrecomputedEdit({ isNew, edits }, isNew ? [] : table.get(key));
  result.advance(add("precomputed"));
  table.precomputed.set(key, result);
}

Deno.test("a clone outlives the pages that existed before it, until it is released", () => {
  const table = tableOf("a", "b");
  const [clone, released] = times(2, () => table.clone());
  released.release();
  table.edit("a", add("y"));
  assertEquals([itemsOf(clone, "a"), clone.outlivedBytes], [["x"], PAGE_BYTES]);
  const later = table.clone();
  table.delete("a");
  table.delete("b");
  const sizes = [clone, later, released, table].map(({ outlivedBytes }) => outlivedBytes);
  assertEquals(sizes, [2 * PAGE_BYTES, 2 * PAGE_BYTES, 0, 0]);
});

Deno.test("frozen lists do not change, and later edits happen in place again", () => {
  const table = tableOf("a");
  const frozen = table.freeze("a");
  const lists = table.get("a");
  table.edit("a", add("y"));
  assertEquals([textsOf(frozen[1]), textsOf(lists[1])], [["x"], ["x", "y"]]);
});

Deno.test("a precomputed result is used once, and only for the same bytes of the same entry", () => {
  const entry = joined(add("y"), add("y"));
  const edits = entry.subarray(0, entry.length / 2);
  const itemsAfterEdit = (applied) => {
    const table = tableOf("a");
    precompute(table, "a", edits);
    table.edit("a", applied);
    assertEquals([table.precomputed.size, table.sizeBytes], [0, COLLECTION_BYTES]);
    return itemsOf(table, "a").join();
  };
  const others = [edits.slice(), entry.subarray(edits.length), entry];
  assertEquals([edits, ...others].map(itemsAfterEdit), ["x,precomputed", "x,y", "x,y", "x,y,y"]);
});

Deno.test("a result for a new collection survives the old one's end, but needs empty lists", () => {
  const edits = add("y");
  const itemsAfterEdit = (isNew, begins) => {
    const table = tableOf("a");
    precompute(table, "a", edits, isNew);
    if (begins) table.begin("a");
    table.edit("a", edits);
    return itemsOf(table, "a").join();
  };
  const cases = [[true, true], [true, false], [false, true]];
  assertEquals(cases.map((one) => itemsAfterEdit(...one)), ["precomputed", "x,y", "y"]);
});
