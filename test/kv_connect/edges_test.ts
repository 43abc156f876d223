// Tests the encodings of the KV Connect frontend on both sides of each change of width or type.

import { assertEquals, assertThrows } from "@std/assert";
import { serialize } from "node:v8";
import { deserializeV8 } from "../../src/deno_kv_data/v8_value.ts";
import { KvConnectError } from "../../src/kv_connect/errors.ts";
import { encodeVersionstamp, parseRevision } from "../../src/kv_connect/key_layout.ts";
import { Encoding, MutationType } from "../../src/kv_connect/messages.ts";
import { withSums } from "../../src/kv_connect/numeric_sums.ts";
import { MessageWriter, readFields } from "../../src/kv_connect/protobuf.ts";

const v8 = (value) => ({ data: new Uint8Array(serialize(value)), encoding: Encoding.V8 });
const u64 = (value) => ({
  data: new Uint8Array(BigUint64Array.of(value).buffer),
  encoding: Encoding.U64,
});
const mutation = (type, value = v8(0)) => ({ type, key: "k", ...value });

/** Returns the value of a key that holds `stored`, after `earlier` and then a sum of `amount`. */
function sum(stored, amount, ...earlier) {
  const mutations = [...earlier, mutation(MutationType.Sum, v8(amount))];
  const { type, data, encoding } = withSums(mutations, new Map([["k", stored]])).at(-1);
  assertEquals(type, MutationType.Set);
  return encoding === Encoding.V8 ? deserializeV8(data) : { data, encoding };
}

Deno.test("a varint is written in as few bytes as possible", () => {
  for (let size = 1; size <= 7; size++) {
    for (const [value, length] of [[128 ** size - 1, size], [128 ** size, size + 1]]) {
      const message = new MessageWriter().number(1, value).take();
      assertEquals([[...readFields(message)][0].varint, message.length - 1], [value, length]);
    }
  }
});

Deno.test("a versionstamp yields its revision only in its own generation", () => {
  for (const revision of [1, 2 ** 32, Number.MAX_SAFE_INTEGER]) {
    const stamp = encodeVersionstamp(3, revision);
    assertEquals([3, 2, 4].map((generation) => parseRevision(stamp, generation)), [
      revision,
      undefined,
      undefined,
    ]);
    assertEquals(parseRevision(stamp.subarray(0, -1), 3), undefined);
  }
  for (const revision of [0, 2 ** 53]) {
    assertEquals(parseRevision(encodeVersionstamp(3, revision), 3), undefined);
  }
});

Deno.test("a sum adds numbers of one type, of any size and sign", () => {
  assertEquals([sum(undefined, 2), sum(v8(0.5), -2)], [2, -1.5]);
  for (const bits of [0n, 8n, 63n, 64n, 448n, 504n, 512n]) {
    for (const value of [2n ** bits, -(2n ** bits)]) {
      assertEquals([sum(v8(value), 0n), sum(v8(value), -1n)], [value, value - 1n]);
    }
  }
  assertEquals([sum(u64(1n), 2n), sum(u64(2n), 2n ** 64n - 1n)], [u64(3n), u64(1n)]);
});

Deno.test("a sum rejects every other pair of types", () => {
  const bytes = { ...v8(1), encoding: Encoding.Bytes };
  const short = { ...u64(1n), data: new Uint8Array(7) };
  const pairs = [
    ...[v8(1n), v8("1"), u64(1n), bytes].map((stored) => [stored, 1]),
    ...[v8(1), v8("1"), short, { ...u64(1n), encoding: Encoding.Bytes }].map((
      stored,
    ) => [stored, 1n]),
    ...[-1n, 2n ** 64n].map((amount) => [u64(1n), amount]),
    [undefined, "1"],
  ];
  for (const [stored, amount] of pairs) assertThrows(() => sum(stored, amount), KvConnectError);
});

Deno.test("a sum sees the earlier mutations of its key", () => {
  const { Set, Sum, Delete, SetStamped, Max } = MutationType;
  const after = (type) => sum(v8(100), 1, mutation(type, v8(10)));
  assertEquals([Set, Sum, Delete, SetStamped].map(after), [11, 111, 1, 101]);
  assertThrows(() => after(Max), KvConnectError);
});
