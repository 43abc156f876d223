// Tests the validation of edits that a client has encoded.

import { assert, assertEquals } from "@std/assert";
import { latin1FromBytes } from "../../../src/base/bytes.ts";
import { BytesWriter } from "../../../src/base/codec.ts";
import { FOREIGN_EDIT_STEPS_MAX } from "../../../src/base/limits.ts";
import { NewItem } from "../../../src/store/collections/edit_builder.ts";
import { writeEdit } from "../../../src/store/collections/edits.ts";
import { areEditsSafe } from "../../../src/store/collections/foreign_edits.ts";
import { renderCollectionJson } from "../../../src/store/collections/layouts.ts";
import { LIST, listsFrom, SET, SORTED_SET, TEXT } from "../builders.ts";
import { joined, spliceOf } from "./items.ts";

const scoreOf = (number) =>
  latin1FromBytes(new NewItem().begin(8).score(number).bytes.subarray(1, 9));

function assertSafe(expected, type, json, rows) {
  const lists = listsFrom(type, json);
  for (const edits of rows) assertEquals(areEditsSafe(type, lists, edits), expected, `${edits}`);
  assertEquals(renderCollectionJson(type, lists, 999), json);
}

Deno.test("edits of a keyed list must leave its keys strictly ascending", () => {
  assertSafe(true, SET, '["b","d"]', [
    spliceOf(0, 0, 0, ["a"]),
    spliceOf(0, 1, 0, ["c"]),
    spliceOf(0, 1, 1, ["c"], ["e"]),
    spliceOf(0, "end", 0, ["e"]),
    spliceOf(0, "by-key", 0, ["a"], ["e"]),
  ]);
  assertSafe(false, SET, '["b","d"]', [
    spliceOf(0, 0, 0, ["c"]),
    spliceOf(0, 1, 0, ["a"]),
    spliceOf(0, 1, 0, ["d"]),
    spliceOf(0, "end", 0, ["d"]),
    spliceOf(0, "end", 0, ["f"], ["e"]),
  ]);
});

Deno.test("a list takes values in any order, but no insert by key", () => {
  assertSafe(true, LIST, '["b"]', [spliceOf(0, "end", 0, ["", "a"], ["", "a"])]);
  assert(!areEditsSafe(LIST, [], spliceOf(0, "by-key", 0, ["", "a"])));
});

Deno.test("edits must be well-formed, fit the lists and leave an item", () => {
  const valid = spliceOf(0, "end", 0, ["c"]);
  const rows = [
    valid.subarray(0, -1),
    spliceOf(0, "end", 0, ["c", "v"]),
    spliceOf(0, 2, 0),
    spliceOf(0, 0, 1),
  ];
  assertSafe(false, SET, '["b"]', rows);
  assert(!areEditsSafe(TEXT, [], valid));
});

Deno.test("a sorted set's members must have their score in both lists", () => {
  const byScore = spliceOf(0, "end", 0, [scoreOf(3) + "c"]);
  const byMember = (score) => spliceOf(1, "end", 0, ["c", scoreOf(score)]);
  assertSafe(true, SORTED_SET, '[["a",1],["b",2]]', [
    joined(byScore, byMember(3)),
    joined(spliceOf(0, 1, 1), spliceOf(1, 1, 1)),
    byMember(3),
  ]);
  assertSafe(false, SORTED_SET, '[["a",1],["b",2]]', [
    byScore,
    joined(byScore, byMember(4)),
    spliceOf(1, 1, 1),
  ]);
});

Deno.test("edits may have exactly the maximum number of steps", () => {
  const appendEmpty = (count) => {
    const writer = new BytesWriter();
    writeEdit(writer, 0, "end", 0, count);
    for (let i = 0; i < count; i++) writer.u8(1).u8(0);
    return writer.take();
  };
  const counts = [FOREIGN_EDIT_STEPS_MAX - 1, FOREIGN_EDIT_STEPS_MAX];
  assertEquals(counts.map((count) => areEditsSafe(LIST, [], appendEmpty(count))), [true, false]);
});
