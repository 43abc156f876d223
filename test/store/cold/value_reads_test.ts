// Tests the prediction of the values that an entry reads (`cold/value_reads.ts`).

import { assert, assertEquals } from "@std/assert";
import { BATCHED_WRITES_MAX, TXN_READ_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { readsTooMuch, touchesLargeValue } from "../../../src/store/cold/value_reads.ts";
import { txnLimits } from "../../../src/store/commands/limits.ts";
import { Store } from "../../../src/store/store.ts";
import {
  appendOf,
  batchOf,
  deleteOf,
  editOf,
  entryOf,
  existsIs,
  getOf,
  incrementOf,
  keysOf,
  moveOf,
  PACKED_BYTES,
  prepareOf,
  putOf,
  revisionIs,
  SET,
  settleOf,
  touchOf,
  txn,
  valueIs,
} from "../builders.ts";
import { FILED, spilled } from "./fixtures.ts";
import { put } from "../support.ts";

const LIMIT = TXN_READ_SIZE_BYTES_MAX;
const spliceOf = (key, offset) => ({ ...appendOf(key, "x"), kind: "splice", offset });

/** Returns a marked state whose records have only the given sizes and fields. */
function stateWith(values, timeMs = 0) {
  const get = (key) =>
    values[key] && { commandValue: {}, ...values[key], sizeBytes: key.length + values[key].size };
  const valueSizeBytesMax = Math.max(0, ...Object.values(values).map(({ size }) => size));
  return { isTiered: true, timeMs, records: { get, valueSizeBytesMax } };
}

/** Asserts that a transaction counts exactly `sizeBytes`, by filling up to the limit. */
function assertCounts(sizeBytes, values, operations, compares = [], timeMs = 0) {
  const command = txn([getOf("fill")], compares, { else: operations, limits: txnLimits(1000) });
  const exceeds = (extra) =>
    readsTooMuch(
      stateWith({ ...values, fill: { size: LIMIT - sizeBytes + extra } }),
      command,
      timeMs,
    );
  assertEquals([exceeds(0), exceeds(1)], [false, true]);
}

Deno.test("a value that has expired by the entry's or the state's time does not count", () => {
  assertCounts(10, { a: { size: 10, expiresAtMs: 6 } }, [getOf("a")], [], 5);
  assertCounts(0, { a: { size: 10, expiresAtMs: 5 } }, [getOf("a")], [], 5);
  const state = stateWith({ a: { size: LIMIT + 1, expiresAtMs: 5 } }, 5);
  assert(!readsTooMuch(state, txn([getOf("a")]), 0));
});

Deno.test("an append to a compressed value may reach the value limit", () => {
  const grow = (key) => [appendOf(key, "x"), touchOf(key)];
  const packed = { a: { size: 10, commandValue: PACKED_BYTES } };
  assertCounts(10 + 1000, packed, grow("a"));
  assertCounts(10 + 1000, packed, [moveOf("a", "b"), ...grow("b")]);
  assertCounts(10 + 11, { a: { size: 10 } }, [moveOf("a", "b"), ...grow("b")]);
  assertCounts(1000, {}, [{ ...putOf("a"), value: PACKED_BYTES }, ...grow("a")]);
  assertCounts(1, { a: { ...packed.a, expiresAtMs: 5 } }, grow("a"), [], 5);
});

Deno.test("copies count even if all stored values are small, but only after the tiering mark", () => {
  const command = txn([spliceOf("a", LIMIT / 4 - 1), ...Array(5).fill(touchOf("a"))], [], {
    limits: txnLimits(LIMIT / 4),
  });
  assert(readsTooMuch(stateWith({}), command, 0));
  assert(!readsTooMuch({ ...stateWith({}), isTiered: false }, command, 0));
});

const coldStore = () =>
  spilled(put("a", FILED), put("b", FILED, { ttlMs: 10 }), put("c", FILED), put("inline"));

Deno.test("an entry announces each live value in a file that it may read, once", () => {
  const { store } = coldStore();
  const touch = (key) => entryOf({ kind: "touch", key });
  const rows = [
    [touch("a"), "a"],
    [entryOf(put("a")), ""],
    [entryOf(txn([getOf("a"), getOf("inline")], [valueIs("c", "")], { else: [getOf("a")] })), "ca"],
    [entryOf(txn([getOf("b")], [existsIs("a")]), 9), "b"],
    [entryOf(txn([getOf("b")]), 10), ""],
    [entryOf(prepareOf(1, txn([getOf("c")]))), "c"],
    [batchOf(touch("a"), entryOf(put("b")), touch("c")), "ac"],
  ];
  for (const [entry, keys] of rows) assertEquals(keysOf(store.valuesReadBy(entry)), [...keys]);
  assertEquals(new Store().valuesReadBy(touch("a")), []);
});

Deno.test("a commit announces its part's values, and the compared ones unless its vote binds", () => {
  const announced = (prepare, settle = settleOf(1)) => {
    const driver = coldStore();
    driver.apply(prepare);
    driver.timeMs = 50;
    driver.apply({ kind: "time" });
    assert(!driver.store.copiesColdValue(settle));
    return keysOf(driver.store.valuesReadBy(entryOf(settle)));
  };
  const part = txn([touchOf("b")], [valueIs("a", FILED)]);
  assertEquals(announced(prepareOf(1, part)), ["b"]);
  assertEquals(announced(prepareOf(1, part, {})), ["a", "b"]);
  assertEquals(announced(prepareOf(1, part), settleOf(1, false)), []);
  assertEquals(announced(prepareOf(1, part), settleOf(2)), []);
  assertEquals(announced(prepareOf(1, txn([incrementOf("a")]))), []);
});

Deno.test("a command copies a cold value only if it touches or moves one in a file", () => {
  const { store } = coldStore();
  const operations = [
    touchOf("a"),
    moveOf("a", "x"),
    getOf("a"),
    touchOf("inline"),
    moveOf("x", "a"),
  ];
  assertEquals(operations.map((one) => store.copiesColdValue(txn([one]))), [
    true,
    true,
    false,
    false,
    false,
  ]);
  assert(!new Store().copiesColdValue(txn([touchOf("a")])));
});

Deno.test("a value is found by key and revision, as bytes or as its location", () => {
  const driver = coldStore();
  driver.apply(txn([editOf("long", SET, '["x"]'), putOf("hot")], [revisionIs("long", 0)]));
  const { store, index } = driver;
  assertEquals(store.findValue("a", 1), store.cold.locate("a"));
  for (const found of [store.findValue("inline", 4), store.findValue("hot", index)]) {
    assertEquals([...found], [0, 0, 0, 0, 1, 118]);
  }
  const missing = [["a", 2], ["absent", 1], ["long", index]];
  assertEquals(missing.map((one) => store.findValue(...one)), [undefined, undefined, undefined]);
});

Deno.test("a touch is too large for a batch if its record exceeds an equal share of the limit", () => {
  const shareBytes = Math.floor(LIMIT / BATCHED_WRITES_MAX);
  const state = stateWith({
    a: { size: shareBytes - 1 },
    b: { size: shareBytes },
    c: { size: LIMIT },
  });
  const commands = [...["a", "b", "absent"].map((key) => ({ kind: "touch", key })), deleteOf("b")];
  assertEquals(commands.map((one) => touchesLargeValue(state, entryOf(one))), [
    false,
    true,
    false,
    false,
  ]);
});

Deno.test("one trial of a check misses all of its live compared values", () => {
  const driver = coldStore();
  driver.timeMs = 10;
  driver.apply({ kind: "time" });
  const compares = ["absent", "a", "b", "c"].map((key) => valueIs(key, FILED));
  const misses = driver.log.trial(() => driver.store.check({ compares, since: 0 }));
  assertEquals(keysOf(misses), ["a", "c"]);
});
