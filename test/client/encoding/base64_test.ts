// Checks the base64 and Latin-1 conversions.

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  base64OfBytes,
  base64UrlOfLatin1,
  bytesOfBase64,
  bytesOfLatin1,
  latin1OfBase64Url,
  latin1OfBytes,
} from "../../../src/client/encoding/base64.ts";

Deno.test("base64 matches the test vectors of RFC 4648", () => {
  for (const [text, encoded] of [["", ""], ["f", "Zg=="], ["fo", "Zm8="], ["foobar", "Zm9vYmFy"]]) {
    const bytes = new TextEncoder().encode(text);
    assertEquals([base64OfBytes(bytes), bytesOfBase64(encoded)], [encoded, bytes]);
  }
});

Deno.test("base64url has its own two letters and no padding", () => {
  assertEquals(base64UrlOfLatin1("\xfb\xef\xff\xff"), "--___w");
  assertEquals(latin1OfBase64Url("--___w"), "\xfb\xef\xff\xff");
  assertThrows(() => latin1OfBase64Url("a!"), DOMException);
});

Deno.test("bytes keep their order across the slices of a long conversion", () => {
  for (const length of [8192, 8193, 16_384, 300_000]) {
    const text = "\x00\x7f\xff".repeat(length / 3 + 1).slice(0, length);
    assert(latin1OfBytes(bytesOfLatin1(text)) === text, `${length}`);
  }
});
