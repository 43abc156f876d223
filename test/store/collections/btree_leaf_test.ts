// Tests the helpers for the leaves of the counted B+ tree.

import { assertEquals } from "@std/assert";
import {
  append,
  fenceBetween,
  findSplitIndex,
  Leaf,
  pageSizeFor,
} from "../../../src/store/collections/btree_leaf.ts";
import { bytes } from "../builders.ts";
import { itemWith } from "./items.ts";

/** Returns a leaf whose items have the given lengths, but no contents. */
function leafWith(...lengths) {
  const leaf = new Leaf(0, new Uint8Array(256));
  for (const length of lengths) {
    append(leaf, Uint8Array.of(0, 2, 0, length, ...Array(length)), 0, 1);
  }
  return leaf;
}

Deno.test("a leaf splits at half of its bytes, with an item on each side", () => {
  const rows = [[9, 9, 9, 9], [9, 9, 9], [50, 1, 1], [1, 1, 50]];
  assertEquals(rows.map((lengths) => findSplitIndex(leafWith(...lengths))), [2, 2, 1, 2]);
});

Deno.test("a fence is the shortest prefix of the next key that separates the keys", () => {
  const rows = [["abc", "axe", "ax"], ["ab", "abcd", "abc"], ["", "", ""]];
  for (const [last, first, fence] of rows) {
    assertEquals(fenceBetween(itemWith(last, "cd"), itemWith(first, "cd")), bytes(fence));
  }
});

Deno.test("an item's key and value are found with either size of the key length", () => {
  for (const [length, keyAt] of [[254, 1], [255, 5], [70_000, 5]]) {
    const item = itemWith("k".repeat(length), "v");
    assertEquals([item.keyAt, item.valueAt], [keyAt, keyAt + length]);
  }
});

Deno.test("a page after a split has room to grow, up to the largest size", () => {
  assertEquals([1, 900, 1000, 8192].map(pageSizeFor), [1024, 1024, 2048, 8192]);
});
