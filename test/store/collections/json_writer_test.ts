// Tests the JSON writer's limit, comparison and growth.

import { assertEquals } from "@std/assert";
import { JsonWriter } from "../../../src/store/collections/json_writer.ts";
import { bytes } from "../builders.ts";
import { times } from "../../support/arrays.ts";

Deno.test("the JSON fits up to exactly its limit", () => {
  const out = new JsonWriter(4).raw("123");
  assertEquals(
    [out.fits(1), out.fits(2), out.char("4").fits(), out.char("5").fits()],
    [true, false, true, false],
  );
});

Deno.test("the JSON equals only the same text, and not a prefix of it", () => {
  const out = new JsonWriter().raw("abc");
  assertEquals(["abc", "ab", "xbc", "abx"].map((text) => out.equals(text)), [
    true,
    false,
    false,
    false,
  ]);
});

Deno.test("numbers are formatted as String() does around each power of ten", () => {
  const numbers = [...times(17, (i) => [10 ** i - 1, 10 ** i, 10 ** i + 1]).flat(), -1, 0.5];
  assertEquals(
    numbers.map((number) => new JsonWriter().number(number).take()),
    numbers.map(String),
  );
});

Deno.test("escapes are written in full wherever the buffer has to grow", () => {
  const text = '\x1f \x7f\x80"\\x';
  for (let length = 1000; length < 1025; length++) {
    const out = new JsonWriter().raw("0".repeat(length)).string(bytes(text), 0, text.length);
    assertEquals(out.take().slice(length - 1), '0"\\u001f \x7f\\udc80\\"\\\\x"');
  }
});
