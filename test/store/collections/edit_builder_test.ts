// Tests the builders of items and of edits.

import { assertEquals } from "@std/assert";
import { latin1FromBytes } from "../../../src/base/bytes.ts";
import { CountedBTree } from "../../../src/store/collections/counted_btree.ts";
import {
  CollectionEditBuilder,
  NewItem,
  scoreAt,
} from "../../../src/store/collections/edit_builder.ts";
import { applyEdits, buildLists } from "../../../src/store/collections/edits.ts";
import { itemWith, joined, spliceOf, textsOf } from "./items.ts";
import { itemOf } from "./support.ts";

const contentOf = (item) => item.bytes.slice(0, item.end);

Deno.test("a key's length takes five bytes from 255 on", () => {
  for (const length of [254, 255, 256]) {
    const key = "k".repeat(length);
    const item = new NewItem().begin(length).text(key).text("v");
    assertEquals([contentOf(item), item.keyAt], [itemOf(key, "v"), length < 255 ? 1 : 5]);
  }
});

Deno.test("the scores next to zero keep their order and their values", () => {
  const scores = [-Infinity, -1, -Number.MIN_VALUE, 0, Number.MIN_VALUE, 1, Infinity];
  const items = scores.map((score) => contentOf(new NewItem().begin(8).score(score)));
  assertEquals(items.map((item) => scoreAt(item, 1)), scores);
  const texts = items.map(latin1FromBytes);
  assertEquals(texts.toSorted(), texts);
});

Deno.test("a builder shows its own changes, and its edits repeat them on the original lists", () => {
  const lists = buildLists(
    joined(spliceOf(0, "end", 0, ["a"], ["b"], ["c"]), spliceOf(1, "end", 0, ["z"])),
  );
  const builder = new CollectionEditBuilder(lists);
  builder.splice(0, 0, 1, itemWith("0"));
  builder.splice(0, 1, 2, itemWith("d"));
  builder.splice(0, 2, 0, itemWith("e"));
  builder.splice(0, 1, 1);
  builder.append(2, 2, [itemWith("x"), itemWith("y")]);
  const expected = [["0", "e"], ["z"], ["x", "y"]];
  assertEquals([builder.lists.map(textsOf), textsOf(lists[0])], [expected, ["a", "b", "c"]]);
  const { sizeBytes } = builder;
  const edits = builder.take();
  assertEquals([sizeBytes, builder.sizeBytes], [edits.length, 0]);
  const fork = builder.list(0);
  builder.release();
  assertEquals([fork.size, builder.lists.length], [0, 2]);
  applyEdits(edits, (number) => lists[number] ??= new CountedBTree());
  assertEquals(lists.map(textsOf), expected);
});
