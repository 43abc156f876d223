// Tests the optimized byte helpers against naive equivalents.

import { assertEquals } from "@std/assert";
import {
  bytesFromLatin1,
  copyWords,
  latin1FromBytes,
  utf8Bytes,
  utf8TextOrUndefined,
} from "../../src/base/bytes.ts";

Deno.test("copyWords() copies ranges of any length and leaves adjacent bytes unchanged", () => {
  const from = Uint8Array.from({ length: 400 }, (_, i) => i * 31 + 1);
  for (let length = 0; length < 300; length++) {
    const into = new Uint8Array(400).fill(0xee);
    // Both views start at a nonzero offset in their buffers.
    copyWords(new DataView(from.buffer, 3), 5, 5 + length, new DataView(into.buffer, 1), 9);
    const expected = new Uint8Array(400).fill(0xee);
    expected.set(from.subarray(8, 8 + length), 10);
    assertEquals(into, expected);
  }
});

Deno.test("bytes of any value and length round-trip through latin1", () => {
  for (const length of [0, 1, 63, 64, 65, 511, 512, 513, 5000]) {
    for (const [first, last] of [[0, 127], [0, 255], [128, 255]]) {
      const bytes = Uint8Array.from({ length }, (_, i) => i < 70 ? first + i % 50 : last - i % 100);
      assertEquals(bytesFromLatin1(latin1FromBytes(bytes)), bytes);
    }
  }
});

Deno.test("utf8TextOrUndefined() preserves byte order marks and rejects invalid UTF-8", () => {
  for (const text of ["", "a\u0000\u007f", "\ufeffé漢😀", "é".repeat(5000)]) {
    assertEquals(utf8TextOrUndefined(utf8Bytes(text)), text);
  }
  // The cases are an overlong form, a lone surrogate, a code point beyond Unicode and a truncation.
  for (const bytes of [[0xc0, 0x80], [0xed, 0xa0, 0x80], [0xf4, 0x90, 0x80, 0x80], [0x61, 0xc3]]) {
    assertEquals(utf8TextOrUndefined(Uint8Array.from(bytes)), undefined);
  }
});
