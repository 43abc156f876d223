// Tests shared and exclusive locks on keys, and shared locks on ranges.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../../src/base/assert.ts";
import { conflictsWith, LockTable } from "../../../src/store/txn/lock_table.ts";
import { readOf, spanOf, writeOf } from "../builders.ts";
import { times } from "../../support/arrays.ts";

const RANGE = { start: "c", end: "f" };

Deno.test("an access writes into a range only if it writes one of its keys", () => {
  const inside = [
    writeOf("c"),
    writeOf("e"),
    spanOf("a", "c\0", true),
    spanOf("a", undefined, true),
  ];
  const outside = [
    writeOf("b"),
    writeOf("f"),
    readOf("d"),
    spanOf("a", "c", true),
    spanOf("a", "z"),
  ];
  for (const access of inside) assert(conflictsWith(access, RANGE), JSON.stringify(access));
  for (const access of outside) assert(!conflictsWith(access, RANGE), JSON.stringify(access));
});

Deno.test("a shared lock is held until its last holder unlocks it", () => {
  const locks = new LockTable();
  locks.lock("a", false);
  locks.lock("a", false);
  assertEquals([locks.isFree("a", false), locks.isFree("a", true)], [true, false]);
  assertEquals(times(2, () => (locks.unlock("a"), locks.has("a"))), [true, false]);
  assertThrows(() => locks.unlock("a"), InvariantError);
});

Deno.test("an exclusive lock admits no second holder", () => {
  const locks = new LockTable();
  locks.lock("a", true);
  assertEquals([locks.isWriting("a"), locks.isFree("a", false)], [true, false]);
  assertThrows(() => locks.lock("a", false), InvariantError);
});

Deno.test("unlocking a range releases one lock with exactly its bounds", () => {
  const locks = new LockTable();
  const others = [{ start: "c", end: "z" }, { start: "a", end: "f" }];
  for (const range of [...others, RANGE, RANGE]) locks.lockRange(range);
  const clone = locks.clone();
  locks.unlockRange(RANGE);
  locks.unlockRange(RANGE);
  assertThrows(() => locks.unlockRange(RANGE), InvariantError);
  assertEquals(["a", "y"].map((key) => locks.isBlockedByRange(writeOf(key))), [true, true]);
  locks.unlockRange(others[0]);
  assertEquals([locks.rangeCount, clone.rangeCount], [1, 4]);
  clone.lock("k", true);
  assertEquals(clone.size, 5);
  clone.clear();
  assertEquals(clone.size, 0);
});

Deno.test("locked keys are listed for half-open ranges in both orders", () => {
  const locks = new LockTable();
  for (const key of "abcd") locks.lock(key, true);
  for (const [end, expected] of [["d", ["b", "c"]], [undefined, ["b", "c", "d"]]]) {
    assertEquals([...locks.within("b", end)], expected);
    assertEquals([...locks.within("b", end, true)], expected.toReversed());
  }
});
