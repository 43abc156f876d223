// Tests the bytes of opaque cursors, and the rejection of malformed cursors.

import { assertEquals, assertThrows } from "@std/assert";
import { CURSOR_LENGTH_MAX } from "../../src/base/limits.ts";
import { encodeBase64Url } from "../../src/base/base64url.ts";
import {
  CursorWriter,
  readCursor,
  readWatchCursor,
  watchCursor,
} from "../../src/http/cursor_codec.ts";
import { WHOLE_REVISION } from "../../src/store/mod.ts";
import { assertRows } from "./unit_fixtures.ts";

const encode = (bytes) => encodeBase64Url(String.fromCharCode(...bytes));
const at = (partition, revision, subIndex = WHOLE_REVISION) => ({
  partition,
  position: { revision, subIndex },
});

Deno.test("numbers are LEB128 up to the largest safe integer", () => {
  const rows = [
    [0, [0]],
    [127, [127]],
    [128, [128, 1]],
    [16_384, [128, 128, 1]],
    [Number.MAX_SAFE_INTEGER, [...Array(7).fill(255), 15]],
  ];
  for (const [number, bytes] of rows) {
    assertEquals(new CursorWriter().number(number).finish(), encode(bytes));
    assertEquals(readCursor(encode(bytes), (reader) => reader.number()), number);
  }
});

Deno.test("a truncated or unsafe number, and trailing bytes, are malformed", () =>
  assertRows(
    (bytes) => readCursor(encode(bytes), (reader) => reader.number()),
    [[], [128], [1, 0], [...Array(7).fill(128), 16]].map((bytes) => [bytes, undefined]),
  ));

Deno.test("a byte string has a length prefix, which must lie within the cursor", async () => {
  assertEquals(new CursorWriter().bytes("a\xff").finish(), encode([2, 97, 255]));
  await assertRows((bytes) => readCursor(encode(bytes), (reader) => reader.bytes()), [
    [[0], ""],
    [[2, 97, 255], "a\xff"],
    [[3, 97, 255], undefined],
  ]);
});

Deno.test("positions store partition gaps and zigzag differences of revisions", () => {
  const positions = [at(2, 10), at(3, 7, 0), at(6, 7, 4), at(7, 0)];
  const cursor = encode([1, 4, 2, 20, 0, 0, 5, 1, 2, 0, 5, 0, 13, 0]);
  assertEquals(watchCursor(positions), cursor);
  assertEquals(readWatchCursor(cursor), positions);
});

Deno.test("a watch cursor needs its tag, safe revisions and 32-bit partitions", () => {
  const write = (...numbers) =>
    numbers.reduce((writer, number) => writer.number(number), new CursorWriter()).finish();
  const step = 2 ** 53 - 2;
  return assertRows(readWatchCursor, [
    [write(1, 0), []],
    [write(2, 0), undefined],
    ["*", undefined],
    [write(1, 9), undefined],
    [write(1, 1, 0, 1, 0), undefined],
    [write(1, 1, 0xffffffff, 0, 0), [at(0xffffffff, 0)]],
    [write(1, 1, 2 ** 32, 0, 0), undefined],
    [write(1, 3, 0, step, 0, 0, step, 0, 0, step, 0), undefined],
  ]);
});

Deno.test("a cursor may have exactly the maximum length", () => {
  // The length prefix takes three bytes.
  const longest = CURSOR_LENGTH_MAX / 4 * 3 - 3;
  return assertRows((length) => {
    const cursor = new CursorWriter().bytes("x".repeat(length)).finish();
    return readCursor(cursor, (reader) => reader.bytes().length);
  }, [[longest, longest], [longest + 1, undefined]]);
});

Deno.test("a fault in the caller's decoder is not mistaken for a malformed cursor", () => {
  assertThrows(() => readCursor("AA", (reader) => reader.missing()), TypeError);
});
