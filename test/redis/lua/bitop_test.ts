// Tests Lua's `bit` library. The expected results are those of Redis 7.0.

import { defineResults } from "./evaluate.ts";

Deno.test(defineResults("bit operations work on signed 32-bit integers", [
  ["return {bit.tobit(2^32 + 5), bit.tobit(2^31), bit.tobit(1.5), bit.bnot(0)}", [
    5,
    -2147483648,
    2,
    -1,
  ]],
  ["return {bit.band(7), bit.band(7, 6), bit.band(7, 6, 3), bit.bor(1, 2, 4), bit.bxor(1, 3, 4)}", [
    7,
    6,
    2,
    7,
    6,
  ]],
  ["return {bit.lshift(1, 33), bit.rshift(-1, 28), bit.arshift(-16, 2)}", [2, 15, -4]],
  ["return {bit.rol(0x80000001, 1), bit.ror(3, 1), bit.bswap(0x01020384)}", [
    3,
    -2147483647,
    -2080177663,
  ]],
  ["return bit.band(1, {})", "error: bad argument #2 to 'band' (number expected, got table)"],
]));

Deno.test(defineResults("bit.tohex writes up to eight digits, in capitals for a negative count", [
  ["return {bit.tohex(0xabc), bit.tohex(0xabc, 2), bit.tohex(0xabc, -4)}", [
    "00000abc",
    "bc",
    "0ABC",
  ]],
  ["return {bit.tohex(-1, 9), bit.tohex(1, 0)}", ["ffffffff", ""]],
]));
