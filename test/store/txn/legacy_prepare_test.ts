// Tests the replacement of comparisons that read the watch history.

import { assertEquals } from "@std/assert";
import { withoutHistory } from "../../../src/store/txn/legacy_prepare.ts";
import { existsIs, revisionIs } from "../builders.ts";

Deno.test("a history comparison becomes a test for absence if it held, and false otherwise", () => {
  const compares = [existsIs("a"), { target: "absentSince", key: "b", revision: 3 }];
  assertEquals(withoutHistory(compares, true), [existsIs("a"), existsIs("b", false)]);
  const never = { ...revisionIs("b", 0), operator: "<" };
  assertEquals(withoutHistory(compares, false), [existsIs("a"), never]);
});
