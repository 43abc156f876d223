// Tests the encoding and the results of the lease operations.

import { assertEquals, assertThrows } from "@std/assert";
import { BytesWriter, CodecError } from "../../../../src/base/codec.ts";
import { Level } from "../../../../src/base/levels.ts";
import { grant } from "../../../../src/store/commands/operations/leases.ts";
import { f64, grantOf, operate, readerOf } from "../../builders.ts";
import { Driver } from "../../support.ts";

Deno.test("a lease with a TTL of 0 can be neither encoded nor decoded", () => {
  assertThrows(() => grant.write(new BytesWriter(), grantOf("l", 0)), CodecError, "TTL of 0");
  assertThrows(() => grant.read(readerOf([...f64(0), 0, 1, 108])), CodecError, "TTL of 0");
});

Deno.test("a drop tells an empty lease from a missing one", () => {
  const driver = new Driver(Level.Leases);
  assertEquals(operate(driver, grantOf("l", 9)), { kind: "lease", lease: 1, ttlMs: 9 });
  for (const dropped of [true, false]) {
    const result = operate(driver, { kind: "drop", key: "l", lease: 1 });
    assertEquals(result, { kind: "dropped", dropped, deletedCount: 0 });
  }
});
