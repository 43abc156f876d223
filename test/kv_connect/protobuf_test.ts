// Tests varint decoding and length validation in the protobuf codec.

import { assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../src/base/codec.ts";
import { MessageWriter, readFields } from "../../src/kv_connect/protobuf.ts";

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
