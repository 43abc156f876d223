// Tests the bitmap commands. The expected replies are those of Redis 7.0.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_BITOP_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { defineExchanges } from "../exchanges.ts";
import { handle, recordWith, resultsWith } from "./calls.ts";
import { defineEdits, FakeCollections } from "./collections/fake_collections.ts";

const read = (request, text) => handle("operations", request).reply(resultsWith(text));

Deno.test(defineEdits("SETBIT changes a key only if a bit or its length changes", [
  ["SETBIT k 9 0", 0, "k"],
  ["SETBIT k 9 0", 0],
  ["SETBIT k 9 1", 0, "k"],
  ["SETBIT k 9 1", 1],
  ["GETBIT k 9", 1],
  ["GETBIT k 8", 0],
  ["SETBIT k 9 0", 1, "k"],
]));

Deno.test("SETBIT can write the last byte below the size limit", () => {
  const collections = new FakeCollections();
  collections.context.service.valueSizeBytesMax = 2;
  assertEquals(collections.run("SETBIT k 15 1"), 0);
  assertThrows(() => collections.start("SETBIT k 16 1"), CommandError, "exceeds");
});

Deno.test("BITCOUNT and BITPOS agree with a search of the bits, in every range", () => {
  const [text, bits] = ["\x00\xff\x5a", "000000001111111101011010"];
  for (let first = 0; first < bits.length; first++) {
    for (let last = first; last < bits.length; last++) {
      const range = bits.slice(first, last + 1);
      const find = (bit) => range.includes(bit) ? first + range.indexOf(bit) : -1;
      const replies = ["BITCOUNT k", "BITPOS k 0", "BITPOS k 1"]
        .map((start) => read(`${start} ${first} ${last} BIT`, text));
      assertEquals(replies.join(), [range.split("1").length - 1, find("0"), find("1")].join());
    }
  }
});

Deno.test(defineExchanges("a string is followed by clear bits, unless BITPOS is given an end", [
  ["BITPOS k 0", 0],
  ["BITPOS k 1", -1],
  ["BITFIELD k SET i16 0 -1", [0]],
  ["BITPOS k 0", 16],
  ["BITPOS k 0 1", 16],
  ["BITPOS k 0 2", -1],
  ["BITPOS k 0 0 -1", -1],
  ["BITPOS k 1 -1 -1 BYTE", 8],
  ["BITPOS k 1 1 0", -1],
  ["BITCOUNT k", 16],
  ["BITCOUNT k -1 -1 byte", 8],
  ["BITCOUNT none", 0],
  ["SETBIT z 7 0", 0],
  ["BITPOS z 1", -1],
]));

Deno.test(defineExchanges("BITOP pads with zeros, and stores no empty result", [
  ["MSET a abcde b c", "OK"],
  ["BITOP AND d a b", 5],
  ["GET d", "a\x00\x00\x00\x00"],
  ["BITOP or d b a none", 5],
  ["GET d", "cbcde"],
  ["BITOP XOR d a b b", 5],
  ["GET d", "abcde"],
  ["BITOP NOT d b", 1],
  ["GET d", "\x9c"],
  ["SADD s m", 1],
  ["BITOP AND d a s", "error: WRONGTYPE Operation against a key holding the wrong kind of value"],
  ["BITOP OR d none", 0],
  ["EXISTS d", 0],
]));

Deno.test("BITOP checks the types of all its sources before their size", () => {
  const half = recordWith("x".repeat(REDIS_BITOP_SIZE_BYTES_MAX / 2 + 1));
  const set = recordWith("[]", { contentType: "application/x-redis-set+json" });
  const { decide } = handle("readModifyWrite", "BITOP OR d a b c");
  assertThrows(() => decide([undefined, half, half, half]), CommandError, "combines at most");
  assertThrows(() => decide([undefined, half, half, set]), CommandError, "WRONGTYPE");
});
