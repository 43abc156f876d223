// Tests the string commands. The expected replies are those of Redis 7.0.

import { assertEquals } from "@std/assert";
import { resolveRange } from "../../../src/redis/commands/strings.ts";
import { defineExchanges } from "../exchanges.ts";

Deno.test(defineExchanges("SET combines one condition, one expiry and GET", [
  ["SET k 1 XX", null],
  ["SET k 1 NX NX EX 1000", "OK"],
  ["SET k 2 nx", null],
  ["SET k 2 NX XX", "error: ERR syntax error"],
  ["SET k 2 EX 1 KEEPTTL", "error: ERR syntax error"],
  ["SET k 2 OTHER", "error: ERR syntax error"],
  ["SET k 2 XX get KEEPTTL", "1"],
  ["TTL k", 1000],
  ["SET k 3 NX GET", "2"],
  ["SET k get", "OK"],
  ["TTL k", -1],
  ["SETNX k 4", 0],
  ["SETNX n 4", 1],
  ["MSETNX n 5 m 5", 0],
  ["MSETNX m n o n", 1],
  ["MGET k n m none", ["get", "4", "n", null]],
]));

Deno.test(defineExchanges("GETEX changes a TTL only as it is told, and GETSET clears it", [
  ["SETEX k 1000 a", "OK"],
  ["GETEX k", "a"],
  ["TTL k", 1000],
  ["GETEX k EX 2000", "a"],
  ["TTL k", 2000],
  ["GETEX k PERSIST", "a"],
  ["TTL k", -1],
  ["GETEX k KEEPTTL", "error: ERR syntax error"],
  ["PSETEX k 3000000 b", "OK"],
  ["TTL k", 3000],
  ["GETSET k c", "b"],
  ["TTL k", -1],
  ["GETDEL k", "c"],
  ["GETDEL k", null],
]));

Deno.test(defineExchanges("string commands reject a collection, which MGET reads as nil", [
  ["SADD s m", 1],
  ["STRLEN s", "error: WRONGTYPE Operation against a key holding the wrong kind of value"],
  ["APPEND s x", "error: WRONGTYPE Operation against a key holding the wrong kind of value"],
  ["SET s x GET", "error: WRONGTYPE Operation against a key holding the wrong kind of value"],
  ["MGET s", [null]],
  ["STRLEN k", 0],
  [["SETRANGE", "k", "5", ""], 0],
  ["EXISTS k", 0],
  ["APPEND k abc", 3],
  ["STRLEN k", 3],
  ["GETRANGE k 1 -1", "bc"],
]));

Deno.test("negative indexes count from the end, and are clamped to the first byte", () => {
  for (
    const [start, end, range] of [
      [0, 0, [0, 1]],
      [-1, -1, [2, 3]],
      [-9, 9, [0, 3]],
      [0, -9, [0, 1]],
      [-9, -9, [0, 1]],
      [-8, -9, [0, 0]],
      [1, -1, [1, 3]],
      [2, 1, [0, 0]],
      [3, 9, [0, 0]],
    ]
  ) assertEquals(resolveRange(start, end, 3), range, `${start} ${end}`);
});
