// Example-based tests of the cold index. `cold_index_long_test.ts` compares it with a model.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../../src/base/assert.ts";
import { COLD_LEAF_SIZE_BYTES } from "../../../src/base/limits.ts";
import { ColdIndex } from "../../../src/store/cold/cold_index.ts";
import { FILE_SPAN_BYTES } from "../../../src/store/cold/value_log.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { keysOf, numbered, recordOf, viewOf } from "../builders.ts";
import { addCold, coldIndexOf, FILED } from "./fixtures.ts";
import { times } from "../../support/arrays.ts";

/** Keys so long that 32 entries fill a leaf exactly, and that differ in their first byte. */
const wideKey = (i) => String.fromCharCode(i).padEnd(122, ".");
const wide = (i, fields = {}) => recordOf(wideKey(i), "", 1, fields);
const leafCounts = (index) => Array.from(index.leafBytes(), ({ length }) => length / 128);
const remove = (index, from, to) => {
  for (let i = from; i < to; i++) assert(index.remove(viewOf(wideKey(i))));
  return leafCounts(index);
};

Deno.test("ranges are half-open in both orders, across leaves", () => {
  const index = coldIndexOf(times(70, wide));
  for (const [from, to] of [[0, undefined], [31, 33], [32, 64], [5, 5]]) {
    const expected = times(70, wideKey).slice(from, to);
    const range = (reverse) => keysOf(index.range(wideKey(from), to && wideKey(to), reverse));
    assertEquals([range(false), range(true)], [expected, expected.toReversed()]);
  }
  assertEquals([2, 40].map((count) => index.findKeyAfter(wideKey(30), count)), [
    wideKey(32),
    undefined,
  ]);
});

Deno.test("an index ends before a key only if the key is greater than its last", () => {
  const index = coldIndexOf(times(33, wide));
  const keys = [wideKey(31) + "!", wideKey(32), wideKey(33)];
  assertEquals(keys.map((key) => index.endsBefore(viewOf(key))), [false, false, true]);
  assert(coldIndexOf([]).endsBefore(viewOf("")));
});

Deno.test("expired records of several leaves are merged by expiry and key", () => {
  const records = times(90, (i) => wide(i, { expiresAtMs: [30, 10 + i % 7, undefined][i % 3] }));
  const index = coldIndexOf(records.toReversed());
  const check = (left) => {
    const expiring = left.filter(({ expiresAtMs }) => expiresAtMs !== undefined)
      .sort((a, b) => a.expiresAtMs - b.expiresAtMs);
    assertEquals(
      [index.nextDueMs, index.expiringCount],
      [expiring[0]?.expiresAtMs, expiring.length],
    );
    for (const timeMs of [9, 10, 13, 30]) {
      assertEquals(
        keysOf(index.due(timeMs)),
        keysOf(expiring.filter((one) => one.expiresAtMs <= timeMs)),
      );
    }
  };
  for (let from = 0; from <= 90; from += 30) {
    remove(index, Math.max(0, from - 30), from);
    check(records.slice(from));
  }
});

Deno.test("long keys, collections and the 256th content type are not admitted", () => {
  const index = coldIndexOf(
    times(255, (i) => recordOf(numbered(i), "", 1, { contentType: `${i}` })),
  );
  const typed = (key, value = "") => recordOf(key, value, 1, { contentType: "0" });
  const records = [
    typed("k".repeat(256)),
    typed("a", COLLECTION_MARKER),
    recordOf("a"),
    typed("k".repeat(255)),
  ];
  assertEquals(records.map((record) => addCold(index, record)), [false, false, false, true]);
  assertEquals([index.size, index.get(numbered(254)).contentType], [256, "254"]);
  assertThrows(() => addCold(index, typed(numbered(0))), InvariantError);
});

Deno.test("a found record is displaced only before its expiry", () => {
  const index = coldIndexOf([recordOf("a", FILED, 5, { createRevision: 2, expiresAtMs: 10 })]);
  const key = viewOf("a");
  const displace = (timeMs) => [index.has(key) && index.removeFoundIfLive(key, timeMs), index.size];
  assertEquals([displace(10), displace(9)], [[undefined, 1], [2, 0]]);
  assertEquals(index.liveBytes.size, 0);
});

Deno.test("a value is relocated only from its current address, and never in a clone", () => {
  const index = coldIndexOf([recordOf("a", FILED), recordOf("inline"), recordOf("z", FILED)]);
  const clone = new ColdIndex(index.log, index);
  const from = index.locate("a").address;
  const to = 900 * FILE_SPAN_BYTES;
  const moves = [["0", from], ["inline", from], ["a", from + 1], ["a", from]];
  assertEquals(moves.map((move) => index.relocate(...move, to)), [false, false, false, true]);
  assertEquals([index.locate("a").address, clone.locate("a").address], [to, from]);
  assertEquals([index.liveBytes, index.fileBytes], [new Map([[1, 41], [900, 41]]), 82]);
  assertEquals([keysOf(index.values("")), index.sizeBytes], [["a", "z"], clone.sizeBytes]);
});

Deno.test("a clone outlives the leaves that its origin changes, and all files of a released one", () => {
  const index = coldIndexOf([...times(96, wide), recordOf("\xff", FILED)]);
  const clone = new ColdIndex(index.log, index);
  assertEquals([clone.outlivedBytes, clone.outlivedFileBytes], [0, 0]);
  remove(index, 40, 41);
  assertEquals(Math.floor(clone.outlivedBytes / COLD_LEAF_SIZE_BYTES), 1);
  index.release();
  index.release();
  assertEquals([clone.outlivedBytes, clone.outlivedFileBytes], [clone.sizeBytes, 41]);
  assertEquals([index.log.users.size, clone.get(wideKey(40)).revision], [1, 1]);
});
