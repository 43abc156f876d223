// Builders of cold indexes and tiered stores with small contents.

import { assert } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { ColdIndex } from "../../../src/store/cold/cold_index.ts";
import { encodedValueLength, writeEncodedValue } from "../../../src/store/value.ts";
import { viewOf } from "../builders.ts";
import { StrictValueLog, TieredDriver } from "./support.ts";

/** A value that is too long to be stored inline in the index. */
export const FILED = "v".repeat(30);

export function addCold(index, record) {
  const page = new Uint8Array(encodedValueLength(record.value));
  writeEncodedValue(page, 0, record.value);
  return index.add(viewOf(record.key), { ...record, bytes: page, valueAt: 0 });
}

export function coldIndexOf(records) {
  const index = new ColdIndex(new StrictValueLog());
  for (const record of records) assert(addCold(index, record));
  return index;
}

/** Returns a tiered driver that has applied the commands and evicted all records. */
export function spilled(...commands) {
  const driver = new TieredDriver(Level.Reservations);
  for (const command of commands) driver.apply(command);
  driver.spill();
  return driver;
}
