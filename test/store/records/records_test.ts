// Example-based tests of a partition's records in both tiers. `records_long_test.ts` is randomized.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../../src/base/assert.ts";
import { HEAP_WASTE_BYTES_MIN } from "../../../src/base/limits.ts";
import { SEGMENT_WORDS } from "../../../src/store/records/cow_uint32_array.ts";
import { Records } from "../../../src/store/records/records.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { bytes, editOf, keysOf, numbered, recordOf, SET, TEXT } from "../builders.ts";
import { StrictValueLog } from "../cold/support.ts";
import { times } from "../../support/arrays.ts";

const expiring = (key, expiresAtMs) => recordOf(key, "v", 1, { expiresAtMs });

/** Returns records whose `cold` ones have been evicted. */
function tiered(cold, hot = []) {
  const records = new Records(undefined, new StrictValueLog());
  for (const record of cold) records.set(record);
  records.evict(Infinity);
  for (const record of hot) records.set(record);
  return records;
}

/** Returns a put of the value "v", as a snapshot chunk holds it. */
function encodedPut(key, type = TEXT) {
  const valueAt = key.length + type.length;
  const places = { keyAt: 0, keyLength: key.length, typeAt: key.length, typeLength: type.length };
  const chunk = bytes(`${key}${type}\0\0\0\0\x01v`);
  return { bytes: chunk, ...places, valueAt, revision: 1, createRevision: 1 };
}

function addCollection(records, key) {
  const { edits } = editOf(key, SET, '["x"]');
  const record = recordOf(key, COLLECTION_MARKER, 1, { contentType: SET });
  records.setWithEvent({ ...record, lists: { kind: "edit", isNew: true, edits } });
}

Deno.test("ranges merge both tiers in either order", () => {
  const records = tiered([..."bcf"].map((k) => recordOf(k)), [..."ade"].map((k) => recordOf(k)));
  assertEquals([records.size, records.hotCount], [6, 3]);
  for (
    const [start, end, keys] of [["", undefined, "abcdef"], ["b", "e", "bcd"], ["d", "f", "de"]]
  ) {
    assertEquals(keysOf(records.range(start, end)), [...keys]);
    assertEquals(keysOf(records.range(start, end, true)), [...keys].reverse());
  }
});

Deno.test("expired records of both tiers are listed by expiry and key", () => {
  const cold = [expiring("b", 20), expiring("e", 10), expiring("g", 31), recordOf("h")];
  const records = tiered(cold, [expiring("a", 20), expiring("c", 20), expiring("d", 30)]);
  assertEquals(keysOf(records.due(30)), [..."eabcd"]);
  assertEquals([records.nextDueMs(), records.expiringCount], [10, 6]);
  records.set(expiring("f", 5));
  assertEquals([records.nextDueMs(), tiered(cold).nextDueMs()], [5, 10]);
});

Deno.test("a write or removal takes a key out of the cold tier, and only expiry is counted", () => {
  const records = tiered([..."abc"].map((key) => recordOf(key)));
  records.set(recordOf("a", "new", 2));
  records.remove("b", "expire", 2);
  records.remove("c", "delete", 2);
  assertEquals([records.size, records.cold.size, records.expiredCount], [1, 0, 1]);
  assertThrows(() => records.remove("c", "delete", 3), InvariantError);
});

Deno.test("an evicted record keeps its fields, and a large collection stays hot", () => {
  const record = recordOf("a", "v", 5, { createRevision: 2, expiresAtMs: 9 });
  const records = tiered([], [record, recordOf("b")]);
  addCollection(records, "c");
  records.evict(Infinity);
  assertEquals([records.get("a").view(), records.get("b").view()], [record, recordOf("b")]);
  assertEquals([records.hotCount, records.lists("c")[0].size], [1, 1]);
});

Deno.test("eviction frees the hot tier's tables, and does nothing without value files", () => {
  const all = times(SEGMENT_WORDS, (i) => recordOf(numbered(i)));
  const records = tiered(all);
  assert(records.hotBytes < 1024, `${records.hotBytes} bytes are still hot`);
  assertEquals(records.sizeBytes, records.hotBytes + records.cold.sizeBytes);
  const untiered = new Records();
  untiered.set(all[0]);
  assertEquals([untiered.evict(Infinity), untiered.size], [0, 1]);
});

Deno.test("a clone retains value files until its release, and reports them if the disk is short", () => {
  const records = tiered([recordOf("a", "v".repeat(100))]);
  const { log } = records.cold;
  const clone = records.clone();
  records.remove("a", "delete", 2);
  assertEquals([clone.contendedFileBytes, clone.outlivedBytes], [0, clone.cold.sizeBytes]);
  log.isDiskShort = true;
  assertEquals([clone.contendedFileBytes, clone.valueSizeBytesMax >= 100], [111, true]);
  clone.release();
  assertEquals(log.users.size, 1);
});

Deno.test("a clone and its origin allocate slots independently", () => {
  const records = tiered([recordOf("cold")], [recordOf("a"), recordOf("b")]);
  records.remove("a", "delete", 2);
  const clone = records.clone();
  for (const key of "cd") clone.set(recordOf(key));
  records.set(recordOf("e"));
  assertEquals(keysOf(clone.range("", undefined)), ["b", "c", "cold", "d"]);
  assertEquals(keysOf(records.range("", undefined)), ["b", "cold", "e"]);
});

Deno.test("a loaded key must follow the keys of both tiers", () => {
  const endsBefore = (cold, hot) =>
    [..."abcd"].filter((key) =>
      tiered([recordOf(cold)], [recordOf(hot)]).endsBefore(encodedPut(key))
    );
  assertEquals([endsBefore("a", "c"), endsBefore("c", "a")], [["d"], ["d"]]);
  assert(new Records().endsBefore(encodedPut("a")));
});

Deno.test("loaded records keep similar and empty content types apart in either tier", () => {
  const types = [TEXT, "text/plaiN", "text/plai", ""];
  for (const append of ["append", "appendCold"]) {
    const records = tiered([]);
    for (const [i, type] of types.entries()) assert(records[append](encodedPut(`${i}`, type)));
    records.appended();
    const expected = types.map((contentType, i) => recordOf(`${i}`, "v", 1, { contentType }));
    assertEquals(expected.map(({ key }) => records.get(key).view()), expected);
    assert(records.valueSizeBytesMax >= 1);
  }
  assert(!new Records().appendCold(encodedPut("a")));
});

Deno.test("items are restored only into an existing collection that they fit", () => {
  const records = new Records();
  addCollection(records, "a");
  const { edits } = editOf("a", SET, '["y"]');
  const attempts = [["b", edits], ["a", edits.subarray(0, -1)], ["a", edits]];
  assertEquals(attempts.map((attempt) => records.restoreItems(...attempt)), [false, false, true]);
  assertEquals(records.lists("a")[0].size, 2);
});

Deno.test("overwrites compact the pages that they leave mostly empty", () => {
  const records = new Records();
  const value = "v".repeat(4000);
  for (let i = 0; i < 400; i++) records.set(recordOf(i % 4 === 0 ? numbered(i) : "same", value));
  const { heldBytes, liveBytes } = records.heap;
  assert(heldBytes < liveBytes + 2.5 * HEAP_WASTE_BYTES_MIN, `${heldBytes} for ${liveBytes}`);
});
