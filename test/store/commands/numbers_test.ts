// Tests the exact 64-bit integer helpers.

import { assertEquals } from "@std/assert";
import {
  decodeUint64,
  encodeUint64,
  INT64_MAX,
  INT64_MIN,
  parseInt64,
  wrapIntoRange,
} from "../../../src/store/commands/numbers.ts";

Deno.test("parseInt64() accepts exactly the canonical signed 64-bit integers", () => {
  for (const number of [INT64_MIN, -1n, 0n, INT64_MAX]) {
    assertEquals(parseInt64(`${number}`), number);
  }
  for (
    const text of [`${INT64_MIN - 1n}`, `${INT64_MAX + 1n}`, "", "-0", "01", "+1", " 1", "1.0"]
  ) {
    assertEquals(parseInt64(text), undefined, text);
  }
});

Deno.test("unsigned integers are 8 little-endian bytes", () => {
  const text = "\x01\x02\x03\x04\x05\x06\x07\xf8";
  assertEquals(encodeUint64(0xf807060504030201n), text);
  assertEquals(decodeUint64(text), 0xf807060504030201n);
});

Deno.test("wrapping enters the range from the opposite bound", () => {
  const wrapped = [-4n, 0n, 1n, 5n, 6n, 11n].map((number) => wrapIntoRange(number, 1n, 5n));
  assertEquals(wrapped, [1n, 5n, 1n, 5n, 1n, 1n]);
});
