// Tests when a cold record reads its value, and the runs in which values are fetched.

import { assert, assertEquals } from "@std/assert";
import { holdsCollection } from "../../../src/store/cold/cold_record.ts";
import { FILE_SPAN_BYTES } from "../../../src/store/cold/value_log.ts";
import { COLLECTION_MARKER } from "../../../src/store/value.ts";
import { PACKED, recordOf } from "../builders.ts";
import { coldIndexOf, FILED } from "./fixtures.ts";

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
