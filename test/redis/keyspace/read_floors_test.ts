// Tests the proof that keys have not changed since before a read (invariant: one-round-reads).

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { ReadFloors } from "../../../src/redis/keyspace/read_floors.ts";
import { Driver } from "../../store/support.ts";

const remove = (driver, key) => driver.apply({ kind: "delete", key });

/** Takes a floor, applies `change`, reads the keys, and returns how many count as unchanged. */
function countUnchanged(keys, change, replica = (state) => state) {
  const driver = new Driver(NEWEST_LEVEL);
  driver.put("old");
  driver.put("brief", "v", { ttlMs: 100 });
  driver.put("gone");
  remove(driver, "gone");
  const applied = () =>
    replica({
      appliedIndex: driver.index,
      hasStayedAbsent: (absent, index) => driver.store.hasStayedAbsent(absent, index),
    });
  const floors = new ReadFloors({ service: { applied } });
  floors.raise(1, driver.index);
  const floor = floors.take(1);
  change(driver);
  const found = keys.map((key) => ({ key, revision: driver.store.metadata(key)?.revision ?? 0 }));
  return floors.countUnchanged({ partition: 1, floor, appliedIndex: driver.index, keys: found });
}

const writeOther = (driver) => driver.put("other");

Deno.test("writes of other keys leave old and absent keys unchanged, also after a snapshot", () => {
  const keys = ["old", "brief", "gone", "never"];
  assertEquals(countUnchanged(keys, writeOther), 4);
  assertEquals(countUnchanged(keys, (driver) => (writeOther(driver), driver.reload())), 4);
});

Deno.test("a key counts as changed after any write or removal", () => {
  for (
    const [key, change] of [
      ["old", (driver) => driver.put("old")],
      ["old", (driver) => remove(driver, "old")],
      ["old", (driver) => (remove(driver, "old"), driver.put("old"))],
      ["old", (driver) => (remove(driver, "old"), driver.reload())],
      ["never", (driver) => (driver.put("never"), remove(driver, "never"))],
    ]
  ) assertEquals(countUnchanged(["brief", key], change), 1, `${change}`);
});

Deno.test("a key that has expired counts as changed before it is reaped", () => {
  assertEquals(countUnchanged(["old", "brief"], (driver) => driver.advance(100)), 1);
});

Deno.test("an absent key needs a replica that has reached the read, and its history", () => {
  const keys = ["old", "never"];
  assertEquals(countUnchanged(keys, writeOther, () => undefined), 1);
  assertEquals(countUnchanged(keys, writeOther, (state) => ({ ...state, appliedIndex: 4 })), 1);
  const trim = (driver) => driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 100 });
  assertEquals(countUnchanged(keys, (driver) => (remove(driver, "brief"), trim(driver))), 1);
  // A partition that has applied nothing since the floor needs neither.
  assertEquals(countUnchanged(keys, () => {}, () => undefined), 2);
});
