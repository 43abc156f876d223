// Tests which reads and writes the locks of prepared transactions block.

import { assertEquals } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { hasWriteLocks } from "../../../src/store/txn/conflicts.ts";
import {
  deleteOf,
  existsIs,
  getOf,
  grantOf,
  leasedPut,
  prepareOf,
  putOf,
  rangeIs,
  readOf,
  run,
  spanOf,
  txn,
  writeOf,
} from "../builders.ts";
import { Driver } from "../support.ts";

/** Returns a store in which "w" is locked exclusively, and "r" and the range [m, p) are shared. */
function lockedStore() {
  const driver = new Driver(Level.RangeComparisons);
  for (const key of "arwz") driver.put(key);
  driver.apply(prepareOf(1, txn([putOf("w")], [existsIs("r"), rangeIs("m", "p")])));
  return driver.store;
}

/** Returns a store with the exclusive lock "e", and an overdue lease with the keys "c" and "g". */
function overdueStore() {
  const driver = new Driver(Level.RangeComparisons);
  run(driver, [grantOf("name", 10), leasedPut("c"), leasedPut("g")]);
  driver.apply(prepareOf(1, txn([putOf("e")], [{ target: "lease", key: "name", lease: 1 }])));
  driver.advance(10);
  return driver.store;
}

Deno.test("write locks are found by key and by range, and shared locks are ignored", () => {
  const { locks } = lockedStore().transactions;
  const accesses = [readOf("w"), spanOf("s", "x"), writeOf("r"), spanOf("a", "w")];
  assertEquals(accesses.map((one) => hasWriteLocks(locks, [one])), [true, true, false, false]);
});

Deno.test("a write conflicts with every lock, and a read only with an exclusive lock", () => {
  const store = lockedStore();
  const rows = [
    [putOf("r"), ["r"]],
    [{ kind: "touch", key: "n" }, ["n"]],
    [deleteOf("p"), []],
    [txn([getOf("r"), getOf("n"), getOf("w")]), ["w"]],
    [txn([{ kind: "deleteRange", start: "a", end: "z" }]), ["a", "r", "w"]],
    [prepareOf(2, txn([], [rangeIs("a", "z")])), ["w"]],
    [{ kind: "time" }, []],
  ];
  assertEquals(rows.map(([command]) => store.lockedFor(command)), rows.map(([, keys]) => keys));
});

Deno.test("an overdue lease blocks reads and prepares of its keys, but no plain write", () => {
  const store = overdueStore();
  const rows = [
    [putOf("c"), []],
    [txn([getOf("c")]), ["c"]],
    [prepareOf(2, txn([putOf("c")])), ["c"]],
    [txn([], [rangeIs("f", "h")]), ["g"]],
    [txn([{ kind: "deleteRange", start: "f", end: "h" }]), []],
    [prepareOf(2, txn([], [rangeIs("name", "name\0")])), ["name"]],
  ];
  assertEquals(rows.map(([command]) => store.lockedFor(command)), rows.map(([, keys]) => keys));
});

Deno.test("a scan stops at a lock or at an overdue key, whichever comes first", () => {
  const store = overdueStore();
  const rows = [
    ["a", "f", "c", "e"],
    ["d", "h", "e", "g"],
    ["a", "d", "c", "c"],
    ["d", "f", "e", "e"],
  ];
  for (const [start, end, ...expected] of rows) {
    const found = [false, true].map((reverse) => store.firstLockedIn({ start, end, reverse }));
    assertEquals(found, expected);
  }
});

Deno.test("a limited range reports a lock up to and including its last key", () => {
  const store = lockedStore();
  const locked = (limit, reverse, start = "") => {
    const query = { keys: [], ranges: [{ start, end: undefined, limit, reverse }] };
    return store.lockedAmong(query, store.readMany(query));
  };
  assertEquals([2, 3, 9].map((limit) => locked(limit, false)), [[], ["w"], ["w"]]);
  assertEquals([1, 2, 9].map((limit) => locked(limit, true)), [[], ["w"], ["w"]]);
  assertEquals(locked(9, false, "x"), []);
});

Deno.test("a range that ends before its limit reports a locked key that does not exist yet", () => {
  const driver = new Driver(Level.RangeComparisons);
  driver.put("a");
  driver.apply(prepareOf(1, txn([putOf("b")])));
  const query = { keys: ["a"], ranges: [{ start: "", end: undefined, limit: 2, reverse: false }] };
  assertEquals(driver.store.lockedAmong(query, driver.store.readMany(query)), ["b"]);
});
