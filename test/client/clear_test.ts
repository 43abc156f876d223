// Checks the request that deletes a range.

import { assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { clearRange } from "../../src/client/clear.ts";
import { scripted } from "./scripted_executor.ts";
import { callResponse } from "./stubs.ts";

Deno.test("clear() needs a bound, and records the indexes at which the keys were gone", async () => {
  const { caller, applied } = scripted(callResponse({ deletedCount: 2, applied: { 1: 9 } }));
  await assertRejects(() => clearRange(caller, {}, {}), TypeError, "Cannot clear");
  assertEquals([await clearRange(caller, "", {}), applied], [{ deletedCount: 2 }, [{ 1: 9 }]]);
});

Deno.test("each deletion has its own idempotency key, and four minutes by default", async () => {
  const { caller, sent, options, applied } = scripted(callResponse({}), callResponse({}));
  assertEquals(await clearRange(caller, { start: "a", end: "b" }, {}), { deletedCount: undefined });
  await clearRange(caller, "p", { timeoutMs: 7 });
  assertEquals(sent.map(({ method, target, kind }) => `${method} ${target} ${kind}`), [
    "DELETE /keys?start=a&end=b keyed",
    "DELETE /keys?prefix=p keyed",
  ]);
  assertNotEquals(...sent.map(({ headers }) => headers["idempotency-key"]));
  assertEquals([options.map(({ timeoutMs }) => timeoutMs), applied], [[240_000, 7], [{}, {}]]);
});

Deno.test("with strict, clear() rejects a limit and a misspelled bound", async () => {
  const { caller } = scripted();
  await assertRejects(
    () => clearRange(caller, "p", { strict: true, limit: 1 }),
    TypeError,
    "limit",
  );
  const selector = { end: "b", strat: "a" };
  await assertRejects(() => clearRange(caller, selector, { strict: true }), TypeError, "start");
});
