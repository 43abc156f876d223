// Tests what readers see of leased keys, large collections and cold values.

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { Level } from "../../src/base/levels.ts";
import { READ_DOCUMENTS_WORK_BYTES_MAX } from "../../src/base/limits.ts";
import { measureDocumentWork } from "../../src/store/collections/layouts.ts";
import { readKeysAndRanges, readScanPage } from "../../src/store/reads.ts";
import { PartitionState } from "../../src/store/state.ts";
import { Store } from "../../src/store/store.ts";
import { COLLECTION_MARKER } from "../../src/store/value.ts";
import {
  deleteOf,
  editOf,
  grantOf,
  leasedPut,
  pageQuery,
  putOf,
  rangeIs,
  recordOf,
  run,
  SET,
  TEXT,
} from "./builders.ts";
import { Driver } from "./support.ts";

const JSON_TEXT = '["x","y"]';
const everything = { start: "", end: undefined, limit: 9, reverse: false };

/** Returns a store with the leased key "a", the large collection "b" and the plain key "c". */
function mixed(
  operations = [grantOf("name", 50), leasedPut("a"), editOf("b", SET, JSON_TEXT), putOf("c")],
) {
  const driver = new Driver(Level.Tiering);
  run(driver, operations);
  return driver.store;
}

/** Returns a state with collections whose rendering takes the given shares of a read's limit. */
function costly(...shares) {
  const keys = shares.map((_, i) => `${i}`);
  const state = new PartitionState(mixed(keys.map((key) => editOf(key, SET, JSON_TEXT))).freeze());
  const lists = state.records.lists.bind(state.records);
  // A set has only list 0, so a second list adds to the work without being rendered.
  state.records.lists = (key) => {
    const itemBytes = shares[key] * READ_DOCUMENTS_WORK_BYTES_MAX - measureDocumentWork(lists(key));
    return [...lists(key), { size: 0, itemBytes, sizeBytes: 0 }];
  };
  return { state, keys };
}

Deno.test("every read gives a leased key its expiry, and renders a collection", () => {
  const parts = [[grantOf("name", 50), leasedPut("a")], [editOf("b", SET, JSON_TEXT)]];
  const expected = [
    recordOf("a", "v", 1, { expiresAtMs: 50 }),
    recordOf("b", JSON_TEXT, 1, { contentType: SET }),
  ];
  for (const [i, record] of expected.entries()) {
    const store = mixed([...parts[i], putOf("c")]);
    const both = [record, recordOf("c")];
    const many = store.readMany({ keys: [record.key, "c", "x"], ranges: [everything] });
    assertEquals(many, { records: [...both, undefined], ranges: [both] });
    assertEquals([store.read(record.key), store.read("x")], [record, undefined]);
    assertEquals(store.page(pageQuery(), "stop").records, both);
    assertEquals(
      Array.from(store.recordsIn(pageQuery()), (one) => store.copyForPage(one, false)),
      both,
    );
  }
});

Deno.test("metadata has the lease's expiry and no value", () => {
  const store = mixed();
  assertEquals(
    [store.metadata("a"), store.metadata("x")],
    [recordOf("a", "", 1, { expiresAtMs: 50 }), undefined],
  );
});

Deno.test("items are paged only for a large collection of a known type", () => {
  const store = mixed([editOf("b", SET, JSON_TEXT), putOf("c"), {
    ...editOf("d", SET, "[]"),
    contentType: TEXT,
  }]);
  const read = (key) => store.readItems({ key, itemsMax: 1 });
  assertEquals(
    [read("b").record.value, read("b").next],
    ['["x"]', {
      list: 0,
      key: "x",
      place: 1,
    }],
  );
  assertEquals(
    [..."cdx"].map(read),
    [recordOf("c"), recordOf("d", COLLECTION_MARKER), undefined].map((record) => ({ record })),
  );
});

Deno.test("collections end a page beyond the rendering limit, but never before its first record", () => {
  const read = (shares, fields) => {
    const { count, resume } = readScanPage(costly(...shares).state, pageQuery(fields), "pass");
    return [count, resume];
  };
  assertEquals([read([0.5, 0.5, 0.5]), read([2, 2])], [[2, "1"], [1, "0"]]);
  assertEquals(read([2, 2], { want: "keys" }), [2, undefined]);
});

Deno.test("a multi-get is rejected if it renders several collections beyond the limit", () => {
  const fits = (shares, fields) => {
    const { state, keys } = costly(...shares);
    return readKeysAndRanges(state, { keys: [...keys, "absent"], ranges: [], ...fields }) !==
      undefined;
  };
  assertEquals([fits([0.5, 0.5]), fits([0.5, 0.75]), fits([2])], [true, false, true]);
  assert(fits([2, 2], { ignoresValues: true }));
  const explain = (sizeBytesMax) =>
    mixed().explainRejectedRead({ keys: ["c"], ranges: [], sizeBytesMax });
  assertEquals(explain(1), "the keys and values exceed 1 bytes");
  assertMatch(explain(2), /too many large collections/);
});

Deno.test("a read set depends on the history only for keys that were absent", () => {
  const driver = new Driver(Level.Tiering);
  driver.put("a");
  driver.put("b");
  driver.apply(deleteOf("b"));
  const isUnchanged = ([key, revision]) =>
    driver.store.isUnchanged({ appliedIndex: 1, keys: [{ key, revision }] });
  const reads = [["a", 1], ["a", 0], ["b", 0], ["c", 0]];
  assertEquals(reads.map(isUnchanged), [true, false, false, true]);
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 9 });
  assertEquals(reads.map(isUnchanged), [true, false, false, false]);
});

Deno.test("a range comparison cannot be evaluated alone", () => {
  assertThrows(() => new Store().holds(rangeIs("a", "b")), InvariantError);
});
