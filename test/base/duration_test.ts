// Tests the spellings of a duration.

import { assertEquals } from "@std/assert";
import { parseDurationMs } from "../../src/base/duration.ts";

Deno.test("a duration is a number in the default unit, or a sum of numbers with units", () => {
  for (
    const text of ["5400", "5.4e3", "90m", "1.5h", "1h30m", "1h 30m", "1h29m59s1000ms", " 1h30m0s"]
  ) {
    assertEquals(parseDurationMs(text, "s"), 5_400_000, text);
  }
});

Deno.test("an ambiguous or malformed duration is rejected", () => {
  for (const text of ["", "h", "1h30", "30 1h", "1M", "1,5h", "-1s", "1h-5m", "1e999s", "1month"]) {
    assertEquals(parseDurationMs(text, "s"), undefined, text);
  }
});
