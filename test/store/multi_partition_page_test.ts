// Tests the merge of several partitions into one page.

import { assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { READ_DOCUMENTS_WORK_BYTES_MAX, SCAN_EXAMINED_MAX } from "../../src/base/limits.ts";
import { readMultiPartitionPage } from "../../src/store/multi_partition_page.ts";
import { largeTest } from "../support/scale.ts";
import { keysOf, pageQuery, prepareOf, putOf, txn } from "./builders.ts";
import { Driver } from "./support.ts";
import { times } from "../support/arrays.ts";

/** Returns a store with the `keys`, in which the key `locked` is locked for reading. */
function storeOf(keys, locked?) {
  const driver = new Driver(Level.Tiering);
  for (const key of keys) driver.put(key);
  if (locked !== undefined) driver.apply(prepareOf(1, txn([putOf(locked)])));
  return driver.store;
}

function read(stores, fields = {}, atLocks = "stop") {
  const page = readMultiPartitionPage(stores, pageQuery(fields), atLocks);
  return page.records === undefined ? page : [keysOf(page.records).join(""), page.left[0]?.after];
}

Deno.test("records are merged in key order, each with its store, up to the limit or size", () => {
  const stores = ["ad", "", "bc"].map((keys) => storeOf(keys));
  const { positions, count, left } = readMultiPartitionPage(
    stores,
    pageQuery({ limit: 3 }),
    "stop",
  );
  assertEquals([positions, count, left], [[0, 2, 2], 3, [{ stores: [0, 1, 2], after: "c" }]]);
  assertEquals(read(stores, { reverse: true }), ["dcba", undefined]);
  assertEquals([4, 5].map((sizeBytesMax) => read(stores, { sizeBytesMax })), [
    ["ab", "b"],
    ["abc", "c"],
  ]);
});

Deno.test("a page stops at the first lock of any store, unless it passes locks", () => {
  const stores = [storeOf("ac", "c"), storeOf("bde", "d"), storeOf("")];
  assertEquals([read(stores), read(stores, { reverse: true })], [["ab", "b"], ["e", "e"]]);
  assertEquals(read(stores, {}, "pass"), ["abcde", undefined]);
  assertEquals(read(stores, { start: "d" }), { locked: "d", store: 1 });
  assertEquals(read(stores, { start: "d", want: "count" }), { locked: "d", store: 1 });
});

Deno.test("collections end a page beyond the rendering limit, but never before its first record", () => {
  const readWith = (share, fields = {}) => {
    const store = storeOf("abc");
    store.documentWorkBytes = () => share * READ_DOCUMENTS_WORK_BYTES_MAX;
    return read([store], fields)[0];
  };
  assertEquals([readWith(0.5), readWith(2), readWith(2, { want: "keys" })], ["ab", "a", "abc"]);
});

Deno.test("a page examines a limited number of records, even if all have expired", () => {
  const store = {
    recordsIn: () => times(SCAN_EXAMINED_MAX + 1, (key) => ({ key })).values(),
    copyForPage: () => undefined,
  };
  assertEquals(read([store], { want: "keys" }, "pass"), ["", SCAN_EXAMINED_MAX - 1]);
});

largeTest(
  "a count ends its page by the records that it examines, not by those that it finds",
  () => {
    const fill = (extra) => {
      const driver = new Driver(Level.Tiering);
      for (let i = 0; i < SCAN_EXAMINED_MAX; i++) driver.put(`k${i}`, "", extra);
      return driver;
    };
    const countTwice = ({ store }) => {
      const query = pageQuery({ want: "count", limit: 2 ** 32 - 1 });
      const { count, left } = readMultiPartitionPage([store, store], query, "stop");
      return [count, left];
    };
    assertEquals(countTwice(fill({})), [2 * SCAN_EXAMINED_MAX, []]);
    const expired = fill({ ttlMs: 10 });
    expired.advance(expired.timeMs + 20);
    assertEquals(countTwice(expired), [0, [{ stores: [1] }]]);
  },
);
