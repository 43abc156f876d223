// Tests BITFIELD. The expected replies are those of Redis 7.0.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_BITFIELD_OPERATIONS_MAX } from "../../../src/base/limits.ts";
import { Cost } from "../../../src/redis_data/budget.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { handle } from "./calls.ts";
import { defineEdits, defineWork, FakeCollections } from "./collections/fake_collections.ts";

Deno.test(defineEdits("each overflow mode applies at both ends of a signed and an unsigned field", [
  ["BITFIELD k SET i4 2 7 INCRBY i4 2 1 INCRBY i4 2 -1 GET u8 0", [0, -8, 7, 28], "k"],
  [
    "BITFIELD k OVERFLOW SAT INCRBY i4 2 1 INCRBY i4 2 -99 SET i4 2 -9 SET i4 2 -1",
    [7, -8, -8, -8],
    "k",
  ],
  [
    "BITFIELD k OVERFLOW SAT INCRBY u4 2 1 INCRBY u4 2 -99 SET u4 2 -1 GET u4 2",
    [15, 0, 0, 15],
    "k",
  ],
  ["BITFIELD k overflow fail INCRBY u4 2 1 SET i4 2 8 INCRBY u4 2 -15", [null, null, 0], "k"],
  ["BITFIELD k OVERFLOW FAIL OVERFLOW WRAP INCRBY u4 2 -1", [15], "k"],
  ["BITFIELD k SET u16 4 43981 GET u8 0 GET u8 #1 GET i8 #2", [49152, 58, 188, -48], "k"],
  ["BITFIELD k OVERFLOW OTHER", "error: ERR Invalid OVERFLOW type specified"],
  ["BITFIELD k OVERFLOW SAT", []],
  ["BITFIELD k GET u8", "error: ERR syntax error"],
  ["BITFIELD k OTHER u8 0 1", "error: ERR syntax error"],
  [
    "BITFIELD k GET x8 0",
    "error: ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.",
  ],
]));

Deno.test(defineEdits("BITFIELD changes a key only if a bit or its length changes", [
  ["BITFIELD k GET u8 64", [0]],
  ["BITFIELD k SET u8 0 0", [0], "k"],
  ["BITFIELD k SET u8 0 0", [0]],
  ["BITFIELD k INCRBY u8 0 0 GET u8 64", [0, 0]],
  // The string grows although the operation fails, and the growth must be stored.
  ["BITFIELD k OVERFLOW FAIL INCRBY u1 8 2", [null], "k"],
  ["BITFIELD k OVERFLOW FAIL INCRBY u1 8 2", [null]],
  ["BITFIELD_RO k GET u8 0", [0]],
]));

Deno.test("a string above the size limit can be read, but not written", () => {
  const collections = new FakeCollections(["BITFIELD k SET u8 #3 1"]);
  collections.context.service.valueSizeBytesMax = 3;
  assertEquals(collections.run("BITFIELD k GET u8 #3"), [1]);
  assertThrows(() => collections.start("BITFIELD k SET u8 0 1"), CommandError, "exceeds");
});

Deno.test("BITFIELD takes a limited number of subcommands", () => {
  const parse = (count) => handle("collection", `BITFIELD k${" OVERFLOW SAT".repeat(count)}`);
  parse(REDIS_BITFIELD_OPERATIONS_MAX);
  assertThrows(() => parse(REDIS_BITFIELD_OPERATIONS_MAX + 1), CommandError, "takes at most");
});

Deno.test(
  defineWork(
    "BITFIELD charges each access to a field",
    [],
    [["BITFIELD k GET u8 0 SET u8 0 1", 3 * Cost.search, 0]],
  ),
);
