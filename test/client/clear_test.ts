// Checks the request that deletes a range.

import { assertEquals, assertRejects } from "@std/assert";
import { clearRange } from "../../src/client/clear.ts";
import { scripted } from "./scripted_executor.ts";
import { callResponse } from "./stubs.ts";

Deno.test("clear() needs a bound, and records the indexes at which the keys were gone", async () => {
  const { caller, applied } = scripted(callResponse({ deletedCount: 2, applied: { 1: 9 } }));
  await assertRejects(() => clearRange(caller, {}, {}), TypeError, "Cannot clear");
  assertEquals([await clearRange(caller, "a", {}), applied], [{ deletedCount: 2 }, [{ 1: 9 }]]);
});
