// Checks that the package exports the standard names alongside the original ones.

import { assertEquals } from "@std/assert";
import { findFlaw, register, verifyLinearization } from "../mod.ts";
import type * as checker from "../mod.ts";

Deno.test("verifyLinearization is findFlaw, and reports a Violation", () => {
  assertEquals(verifyLinearization, findFlaw);
  const write = { process: 0, call: 0, return: 1, input: { f: "write", value: 1 }, output: 1 };
  const violation: checker.Violation | undefined = verifyLinearization(register(), [write], [0, 0]);
  assertEquals(violation, { at: 1, reason: "repeated" });
});

// Compile-time checks: each alias is assignable to its original type.
export const watch = (value: checker.WatchViolation): checker.WatchFlaw => value;
export const summary = (value: checker.TransactionSummary): checker.ToldTransaction => value;
