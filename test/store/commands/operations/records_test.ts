// Tests the operations on entire records at their bounds.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../../../src/base/codec.ts";
import { Level } from "../../../../src/base/levels.ts";
import { KEY_SIZE_BYTES_MAX } from "../../../../src/base/limits.ts";
import { readOperation, writeOperation } from "../../../../src/store/commands/operations.ts";
import { STAMP_LENGTH } from "../../../../src/store/commands/operations/records.ts";
import {
  after,
  deleteOf,
  getOf,
  limited,
  operate,
  putOf,
  readerOf,
  roundTrip,
  touchOf,
} from "../../builders.ts";
import { Driver } from "../../support.ts";

const copied = (operation) => roundTrip(writeOperation, readOperation, operation);
const stampedOf = (suffix = "") => ({ ...putOf(""), kind: "putStamped", prefix: "{t}", suffix });

Deno.test("from level RevisionFloor, a stamped put never overwrites a key", () => {
  const key = "{t}0000000000000002";
  const stamp = (level) => {
    const driver = new Driver(level);
    driver.put(key);
    return operate(driver, stampedOf());
  };
  assertEquals(stamp(Level.RevisionFloor), { kind: "failed", error: "key-exists" });
  assertEquals(stamp(Level.RevisionFloor - 1), { kind: "put", created: false, revision: 2, key });
  assertEquals(operate(new Driver(Level.RevisionFloor), stampedOf()).created, true);
});

Deno.test("a stamped key must fit the key limit with its stamp", () => {
  const suffix = "s".repeat(KEY_SIZE_BYTES_MAX - STAMP_LENGTH - 3);
  assertEquals(copied(stampedOf(suffix)).suffix, suffix);
  assertThrows(() => copied(stampedOf(suffix + "s")), CodecError, "key of length");
});

Deno.test("a put's TTL is encoded as an expiry, and a delete has no other flag than `previous`", () => {
  assertEquals(copied(putOf("a", "v", { ttlMs: 5 })).expiry, after(5));
  assertEquals(copied(putOf("a")).expiry, { kind: "none" });
  assertThrows(() => readOperation(readerOf([2, 1, 0, 1, 97])), CodecError, "unknown flags");
});

Deno.test("a record that exceeds the response limit fails the transaction before any write", () => {
  const driver = new Driver();
  driver.put("a", "old");
  for (const operation of [getOf("a"), putOf("a"), deleteOf("a")]) {
    const result = operate(
      driver,
      { ...operation, previous: true },
      limited({ answerSizeBytesMax: 1 }),
    );
    assertEquals([result, driver.store.get("a").value], [{ kind: "txn-too-large" }, "old"]);
  }
});

Deno.test("a touch that must move the expiry ignores an equal one", () => {
  const touches = (only, ttlMs) => {
    const driver = new Driver();
    driver.put("a", "v", { ttlMs: 10 });
    return operate(driver, { ...touchOf("a", after(ttlMs)), only }).touched;
  };
  assertEquals([9, 10, 11].map((ttlMs) => touches("later", ttlMs)), [false, false, true]);
  assertEquals([9, 10, 11].map((ttlMs) => touches("earlier", ttlMs)), [true, false, false]);
});
