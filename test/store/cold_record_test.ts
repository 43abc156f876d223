// Tests when a cold record reads its value, and the runs in which values are fetched.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { COLD_RUN_RECORDS_MAX, COLD_RUN_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { holdsCollection, withFetches } from "../../src/store/cold/cold_record.ts";
import { FILE_SPAN_BYTES } from "../../src/store/cold/value_log.ts";
import { COLLECTION_MARKER } from "../../src/store/value.ts";
import { keysOf, PACKED, recordOf } from "./builders.ts";
import { coldIndexOf, FILED } from "./cold_support.ts";

Deno.test("a cold record knows its sizes and location without its value", () => {
  const index = coldIndexOf([recordOf("key", PACKED, 5, { expiresAtMs: 9 })]);
  const record = index.get("key");
  assertEquals([record.keyLength, record.sizeBytes, holdsCollection(record)], [3, 8, false]);
  assertEquals(record.location, { key: "key", revision: 5, address: FILE_SPAN_BYTES, length: 18 });
  assertEquals(record.view(""), recordOf("key", "", 5, { expiresAtMs: 9 }));
  assert(holdsCollection(recordOf("key", COLLECTION_MARKER)));
});

Deno.test("a value reads as zeros in a trial that misses it, and is kept once it is loaded", () => {
  const index = coldIndexOf([recordOf("a", FILED)]);
  const record = index.get("a");
  const misses = index.log.trial(() => {
    assertEquals([record.value, record.commandValue], ["\0".repeat(30), new Uint8Array(30)]);
  });
  assert(index.log.withFetched(misses, () => record.load()));
  assertEquals([record.view(), record.copy()], [recordOf("a", FILED), recordOf("a", FILED)]);
});

/** Returns the steps of `withFetches`: the keys of a fetch, or 1 for an item. */
function listSteps(index, items) {
  const steps = [];
  index.log.withFetched([...index.values("")], () => {
    for (const step of withFetches(items)) steps.push(step.fetch ? keysOf(step.fetch) : 1);
  });
  return steps;
}

Deno.test("a run ends with the record that reaches its size, and fetches only values in files", () => {
  const half = "v".repeat(COLD_RUN_SIZE_BYTES_MAX / 2 - 1);
  const index = coldIndexOf(
    [half, half, FILED, "", FILED].map((value, i) => recordOf(`${i}`, value)),
  );
  const steps = listSteps(index, index.range("", undefined));
  assertEquals(steps, [["0", "1"], 1, 1, ["2", "4"], 1, 1, 1]);
});

Deno.test("a run ends at its number of items, and a run of hot items needs no fetch", () => {
  const index = coldIndexOf([recordOf("a", FILED)]);
  for (
    const [hotCount, fetchAt] of [[COLD_RUN_RECORDS_MAX - 1, 0], [
      COLD_RUN_RECORDS_MAX,
      COLD_RUN_RECORDS_MAX,
    ]]
  ) {
    const steps = listSteps(index, [...Array(hotCount).fill(7), index.get("a")]);
    assertEquals([steps.findIndex(Array.isArray), steps.length], [fetchAt, hotCount + 2]);
  }
});

Deno.test("a run must not be read in a trial", () => {
  const index = coldIndexOf([recordOf("a", FILED)]);
  assertThrows(() => index.log.trial(() => [...withFetches([index.get("a")])]), InvariantError);
});
