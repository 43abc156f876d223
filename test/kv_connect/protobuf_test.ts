// Tests varint decoding and length validation in the protobuf codec.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../src/base/codec.ts";
import { fieldSize, MessageWriter, readFields } from "../../src/kv_connect/protobuf.ts";

/** Encodes `value` as field 1 of type int64. */
function int64(value) {
  const bytes = [1 << 3];
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return new Uint8Array([...bytes, Number(rest)]);
}

Deno.test("a varint of any length is decoded as int64", () => {
  const values = [0n, 1n, 127n, 128n, 2n ** 49n - 1n, 2n ** 49n, 2n ** 53n - 1n, -1n, -(2n ** 63n)];
  for (const value of values) {
    assertEquals([...readFields(int64(value))].map(({ varint }) => varint), [Number(value)]);
  }
  const text = new Uint8Array(300).fill(7);
  const [field] = readFields(new MessageWriter().bytes(200, text).take());
  assertEquals([field.number, field.bytes], [200, text]);
});

Deno.test("a truncated message or an invalid length is rejected", () => {
  const long = int64(-1n).with(0, 1 << 3 | 2);
  for (const bytes of [[8], [8, 0x80], [10, 5, 1], [8, ...Array(10).fill(0xff)], [...long]]) {
    assertThrows(() => [...readFields(new Uint8Array(bytes))], CodecError);
  }
});

Deno.test("a varint is written in as few bytes as possible", () => {
  for (let size = 1; size <= 7; size++) {
    for (const [value, length] of [[128 ** size - 1, size], [128 ** size, size + 1]]) {
      const message = new MessageWriter().number(1, value).take();
      assertEquals([[...readFields(message)][0].varint, message.length - 1], [value, length]);
    }
  }
});

Deno.test("fixed-width fields are skipped, even at the end of a message", () => {
  const [fixed64, fixed32] = [[9, ...new Array(8).fill(8)], [13, 8, 8, 8, 8]];
  const fields = [...readFields(Uint8Array.from([...fixed64, 16, 5, ...fixed32]))];
  assertEquals(fields, [{ number: 2, varint: 5, bytes: undefined }]);
});

Deno.test("each kind of malformed message is named", () => {
  const rows = [
    [[8], "ends within a number"],
    [[13, 1, 2, 3], "ends within a field"],
    [[8, ...new Array(10).fill(0x80), 0], "more than 64 bits"],
    [[11], "wire type 3 of field 1"],
  ];
  for (const [bytes, message] of rows) {
    assertThrows(() => [...readFields(Uint8Array.from(bytes))], CodecError, message);
  }
});

Deno.test("a field's size is predicted on both sides of each width of its length", () => {
  for (const length of [0, 127, 128, 16_383, 16_384]) {
    assertEquals(
      fieldSize(length),
      new MessageWriter().bytes(15, new Uint8Array(length)).take().length,
    );
  }
});

Deno.test("writers that are open together never share a buffer", () => {
  for (let round = 0; round < 2; round++) {
    const writers = Array.from({ length: 20 }, (_, i) => new MessageWriter().number(1, i));
    assertEquals(writers.map((writer) => [...writer.take()]), writers.map((_, i) => [8, i]));
  }
});
