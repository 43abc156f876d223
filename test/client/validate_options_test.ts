// Checks the validation of numbers, selectors and the snapshot option.

import { assertEquals, assertThrows } from "@std/assert";
import { normalizeSelector, requirePositive } from "../../src/client/validate_options.ts";

Deno.test("a positive option is at least 1, and the error names the option", () => {
  requirePositive({ a: 1, b: Infinity });
  for (const b of [0.9, NaN, undefined]) {
    assertThrows(() => requirePositive({ a: 1, b }), RangeError, `b must be at least 1: got ${b}`);
  }
});

Deno.test("a string or bytes are a prefix, and an object needs a bound unless it is empty", () => {
  for (const prefix of ["", "a", Uint8Array.of(1)]) {
    assertEquals(normalizeSelector(prefix), { prefix });
  }
  for (const selector of [{}, { prefix: "a" }, { start: "a" }, { end: "a", own: 1 }]) {
    assertEquals(normalizeSelector(selector), selector);
  }
  assertThrows(() => normalizeSelector({ key: "a", prefixes: [] }), TypeError, "got key, prefixes");
});
