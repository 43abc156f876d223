// Tests the bounds of the fixed-point arithmetic behind INCRBYFLOAT.

import { assertEquals } from "@std/assert";
import { decimalSum, parseDecimal } from "../../../src/redis/commands/decimal.ts";

Deno.test("a decimal has at most 5,000 characters, and the exponent of a long double", () => {
  const texts = ["0.".padEnd(5000, "0"), "0.".padEnd(5001, "0"), "1e4931", "1e4932"];
  assertEquals(texts.map((text) => parseDecimal(text) !== undefined), [true, false, true, false]);
});

Deno.test("a decimal is rounded to 17 places", () => {
  const texts = ["1e-17", "5e-18", "4e-18", "-15e-18", "1e-99999"];
  assertEquals(texts.map(parseDecimal), [1n, 1n, 0n, -2n, 0n]);
});

Deno.test("a sum of zero has no sign, and an infinite operand has no sum", () => {
  const sums = [[5n, -5n], [1n, "infinite"], ["infinite", 1n]].map(([a, b]) => decimalSum(a, b));
  assertEquals(sums, ["0", undefined, undefined]);
});
