// Tests the read set of a speculative execution.

import { assertEquals, assertThrows } from "@std/assert";
import { MissingKeys, ReadTracker } from "../../../src/redis/speculation/read_tracker.ts";
import { hasRevision, largeRecord, record, spy, toSource } from "../doubles.ts";

const NOW_MS = 100;

Deno.test("a read set treats a key as absent from the moment it expires", () => {
  const source = toSource(
    record("due", { expiresAtMs: 100 }),
    record("live", { expiresAtMs: 101 }),
  );
  const readSet = new ReadTracker(source, NOW_MS);
  for (let i = 0; i < 2; i++) assertEquals(readSet.get("live"), source.get("live"));
  assertEquals([readSet.needsLogEntry, readSet.sizeBytes], [false, 3]);
  assertEquals(readSet.get("due"), undefined);
  assertEquals([readSet.needsLogEntry, readSet.sizeBytes, readSet.nextExpiryMs], [true, 3, 101]);
  assertEquals(readSet.listRevisions(), [
    { key: "live", revision: 1 },
    { key: "due", revision: 0 },
  ]);
});

Deno.test("a read set reports the keys that it lacks, and those that have changed since", () => {
  const earlier = new ReadTracker(toSource(record("a"), record("b"), record("c")), NOW_MS);
  const missing = assertThrows(() => earlier.need(["a", "x", "y", "x"]), MissingKeys);
  assertEquals(missing.keys, ["x", "y"]);
  for (const key of ["a", "b", "c"]) earlier.get(key);
  const later = new ReadTracker(
    toSource(record("a"), record("b", { revision: 2 })),
    NOW_MS,
    true,
  );
  for (const key of ["a", "b", "x"]) later.get(key);
  assertEquals([earlier.changedIn(later), [...later.guessed]], [["b"], ["x"]]);
});

/** Returns a read set on which the key "k" is cold until it is added to `source`. */
function createWithColdKey(more = {}, guesses = false) {
  const source = toSource();
  const findColdMetadata = (key: string) =>
    key === "k" && !source.has(key) ? record(key, { value: "", ...more }) : undefined;
  return {
    source,
    readSet: new ReadTracker(Object.assign(source, { findColdMetadata }), NOW_MS, guesses),
  };
}

Deno.test("the metadata of a cold key is readable, and its value is missing until it is fetched", () => {
  const { source, readSet } = createWithColdKey();
  assertEquals([readSet.hasMetadata("k"), readSet.hasMetadata("other")], [true, false]);
  assertEquals(readSet.getMetadata("k"), record("k", { value: "" }));
  assertEquals(readSet.compares(), [hasRevision("k", 1)]);
  assertThrows(() => readSet.get("k"), MissingKeys);
  assertThrows(() => readSet.need(["k"]), MissingKeys);
  source.set("k", record("k"));
  assertEquals(
    [readSet.get("k"), readSet.get("k"), readSet.sizeBytes],
    [record("k"), record("k"), 3],
  );
});

Deno.test("a value that was read stays readable after it has become cold", () => {
  const { source, readSet } = createWithColdKey();
  for (const key of ["k", "other"]) {
    source.set(key, record(key));
    assertEquals([readSet.hasMetadata(key), readSet.hasRead(key)], [true, false]);
    readSet.get(key);
    source.clear();
    readSet.need([key]);
    assertEquals(
      [readSet.hasMetadata(key), readSet.getMetadata(key), readSet.get(key)],
      [true, record(key), record(key)],
    );
  }
});

Deno.test("a value of another revision never completes the metadata that was read", () => {
  const { source, readSet } = createWithColdKey();
  readSet.getMetadata("k");
  source.set("k", record("k", { revision: 2 }));
  assertThrows(() => readSet.get("k"), Error, "changed while it was read");
  assertEquals(readSet.compares(), [hasRevision("k", 1)]);
});

Deno.test("an expired cold key stays absent once its value arrives, and a missing value can be guessed", () => {
  const expired = createWithColdKey({ expiresAtMs: 100 });
  assertEquals(expired.readSet.getMetadata("k"), undefined);
  expired.source.set("k", record("k"));
  assertEquals(expired.readSet.get("k"), undefined);
  const { readSet } = createWithColdKey({}, true);
  readSet.getMetadata("k");
  assertEquals([readSet.get("k"), [...readSet.guessed]], [undefined, ["k"]]);
});

Deno.test("a key that was absent stays absent for the rest of the execution", () => {
  const source = { has: () => true, get: spy(undefined, record("k")) };
  const readSet = new ReadTracker(source, NOW_MS);
  assertEquals([readSet.get("k"), readSet.get("k"), readSet.size], [undefined, undefined, 1]);
});

Deno.test("a read set names its locked keys and the first collection without items", () => {
  const source = Object.assign(toSource(largeRecord("a"), largeRecord("b"), largeRecord("c")), {
    isLocked: (key: string) => key !== "a",
    lists: (key: string) => key === "a" ? [] : undefined,
  });
  const readSet = new ReadTracker(source, NOW_MS);
  for (const key of ["a", "b"]) readSet.get(key);
  assertEquals([readSet.locked, readSet.lists("a"), readSet.withoutItems], [["b"], [], undefined]);
  readSet.get("c");
  assertEquals(
    [readSet.lists("b"), readSet.lists("c"), readSet.withoutItems],
    [undefined, undefined, largeRecord("b")],
  );
});

Deno.test("a demand needs a log entry", () => {
  const readSet = ReadTracker.empty();
  assertEquals(readSet.needsLogEntry, false);
  readSet.demands.push(hasRevision("k", 0));
  assertEquals([readSet.needsLogEntry, readSet.compares()], [true, [hasRevision("k", 0)]]);
});
