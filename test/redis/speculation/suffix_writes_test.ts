// Tests the replacement of a document's put by a splice.

import { assertEquals, assertStrictEquals } from "@std/assert";
import { bytesFromLatin1 } from "../../../src/base/bytes.ts";
import { REDIS_SUFFIX_LENGTH_MIN } from "../../../src/base/limits.ts";
import { partialWrite } from "../../../src/redis/speculation/suffix_writes.ts";
import { CONTENT_TYPES } from "../../../src/redis_data/codec.ts";
import { largeRecord, put, record } from "../doubles.ts";

Deno.test("a document is spliced if it is long and keeps at least its first half", () => {
  const length = REDIS_SUFFIX_LENGTH_MIN;
  const [contentType, expiry] = [CONTENT_TYPES.list, { kind: "keep" } as const];
  const whole = put({ contentType, expiry });
  const write = (old: string, next: string, lengthMax = Infinity) =>
    partialWrite(
      whole,
      record("k", { value: old, contentType }),
      record("k", { value: next, contentType }),
      lengthMax,
    );
  const splice = (offset: number, text: string) =>
    ({
      kind: "splice",
      key: "k",
      offset,
      bytes: bytesFromLatin1(text),
      contentType,
      expiry,
    }) as const;
  const [a, b] = ["a", "b"].map((sign) => (count: number) => sign.repeat(count));
  const half = length / 2;
  assertEquals(write(a(length), a(length) + "b", length), splice(length, "b"));
  assertEquals(write(a(length), a(length) + "b", length - 1), whole);
  assertEquals(write(a(length), a(length)), splice(length - 1, "a"));
  assertEquals(write(a(length - 1), a(length - 1)), whole);
  assertEquals(write(a(length), a(half) + b(half)), splice(half, b(half)));
  assertEquals(write(a(length), a(half - 1) + b(half + 1)), whole);
  const padding = " ".repeat(length / 8);
  assertEquals(write(a(length + padding.length), a(length)), splice(length - 1, "a" + padding));
  assertEquals(write(a(length + padding.length + 1), a(length)), whole);
});

Deno.test("only an inline document of the same type, with an explicit expiry, is spliced", () => {
  const value = "a".repeat(REDIS_SUFFIX_LENGTH_MIN);
  const list = { contentType: CONTENT_TYPES.list };
  const expiry = { kind: "keep" } as const;
  for (
    const [operation, before] of [
      [put({ expiry }), record("k", { value })],
      [put(list), record("k", { value, ...list })],
      [put({ ...list, expiry }), record("k", { value, contentType: CONTENT_TYPES.set })],
      [put({ ...list, expiry }), largeRecord("k", list)],
      [put({ ...list, expiry }), undefined],
    ]
  ) {
    assertStrictEquals(
      partialWrite(operation, before, record("k", { value }), Infinity),
      operation,
    );
  }
});
