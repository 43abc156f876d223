// Tests LCS. The expected replies are those of Redis 7.0.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_LCS_CELLS_MAX } from "../../../src/base/limits.ts";
import { Cost } from "../../../src/redis_data/budget.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { defineExchanges } from "../exchanges.ts";
import { handle, resultsWith } from "./calls.ts";
import { measureWork } from "./work.ts";

const measureCommon = (a, b) => handle("operations", "LCS a b LEN").reply(resultsWith(a, b));

Deno.test(defineExchanges("LCS returns a common subsequence, its length or its ranges", [
  ["MSET a xabcyde b abzcdew", "OK"],
  ["LCS a b", "abcde"],
  ["LCS b a IDX", ["matches", [[[4, 5], [5, 6]], [[3, 3], [3, 3]], [[0, 1], [1, 2]]], "len", 5]],
  ["LCS a b LEN", 5],
  ["LCS a b IDX WITHMATCHLEN MINMATCHLEN 2", [
    "matches",
    [[[5, 6], [4, 5], 2], [[1, 2], [0, 1], 2]],
    "len",
    5,
  ]],
  ["LCS a a IDX", ["matches", [[[0, 6], [0, 6]]], "len", 7]],
  ["LCS a none", ""],
  ["LCS a b OTHER 1", "error: ERR syntax error"],
  [
    "MSET a the_quick_brown_fox_jumps_over_the_lazy_dog_twice b pack_my_box_with_five_dozen_liquor_jugs_and_the_dog",
    "OK",
  ],
  ["LCS a b", "ck_bow_fo_jus__the_dog"],
  ["LCS b a", "th_i_on_o_jus__the_dog"],
]));

Deno.test("LCS is charged by its cells, whose number is limited", () => {
  const units = 3 * 10 * Cost.cell + (2 + 9) * Cost.element;
  assertEquals(measureWork(() => measureCommon("ab", "b".repeat(9))).units, units);
  const side = "x".repeat(Math.sqrt(REDIS_LCS_CELLS_MAX) - 1);
  assertEquals(measureCommon(side, side), side.length);
  assertThrows(() => measureCommon(side, `${side}x`), CommandError, "too long to be compared");
});
