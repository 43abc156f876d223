// Tests the commands and options of versions after Redis 7.0. The expected replies are those of
// Redis 8.

import { assertEquals, assertMatch } from "@std/assert";
import { defineExchanges } from "./exchanges.ts";
import { TestRedisServer } from "./harness.ts";

const SYNTAX = "error: ERR syntax error";
const WRONG_TYPE = "error: WRONGTYPE Operation against a key holding the wrong kind of value";

Deno.test(defineExchanges("SET and DELEX compare the stored string", [
  ["SET k a IFEQ a", null],
  ["SET k a IFNE a", "OK"],
  ["SET k get ifeq a EX 100", "OK"],
  ["SET k b IFEQ get KEEPTTL", "OK"],
  ["TTL k", 100],
  ["SET k c GET IFEQ x", "b"],
  ["SET k c IFNE b", null],
  ["SET k c IFEQ b GET", "b"],
  ["TTL k", -1],
  ["SET k d IFEQ", SYNTAX],
  ["SET k d IFEQ c IFNE x", SYNTAX],
  ["DELEX k IFEQ", "error: ERR wrong number of arguments for 'delex' command"],
  ["DELEX k IFEQ x", 0],
  ["DELEX k IFNE c", 0],
  ["DELEX k IFEQ c", 1],
  ["DELEX k IFNE c", 0],
  ["SADD s m", 1],
  ["SET s v IFNE x", WRONG_TYPE],
  ["DELEX s IFNE x", "error: ERR Key should be of string type if conditions are specified"],
  ["DELEX s", 1],
]));

Deno.test(defineExchanges("MSETEX sets all keys or none, also across partitions", [
  ["MSETEX 2 a 1 far 2 XX", 0],
  ["MSETEX 2 a 1 far 2 EX 100 NX", 1],
  ["MSETEX 2 b 3 far 4 NX", 0],
  ["MSETEX 2 a 5 far 6 XX KEEPTTL", 1],
  ["MGET a b far", ["5", null, "6"]],
  ["TTL far", 100],
  ["MSETEX 1 far 7", 1],
  ["TTL far", -1],
  ["MSETEX 0 a b", "error: ERR invalid numkeys value"],
  ["MSETEX 2 a b", "error: ERR wrong number of key-value pairs"],
  ["MSETEX 1 a b GET", SYNTAX],
  ["MSETEX 1 a b EX 0", "error: ERR invalid expire time in 'msetex' command"],
  ["COMMAND GETKEYS MSETEX 2 a b c d XX", ["a", "c"]],
]));

Deno.test(defineExchanges("HGETDEL, NOVALUES and WITHSCORE work in any database", [
  ["SELECT 2", "OK"],
  ["HSET h a 1 novalues 2", 2],
  ["HSCAN h 0 MATCH novalues", ["0", ["novalues", "2"]]],
  ["HSCAN h 0 NOVALUES MATCH a", ["0", ["a"]]],
  [
    "HGETDEL h FIELDS 2 a",
    "error: ERR The `numfields` parameter must match the number of arguments",
  ],
  ["HGETDEL h FIELDS 0 a", "error: ERR Number of fields must be a positive integer"],
  ["HGETDEL h FIELDS 3 a a x", ["1", null, null]],
  ["HGETDEL h FIELDS 1 novalues", ["2"]],
  ["EXISTS h", 0],
  ["ZADD z 1.5 a 2 b", 2],
  ["ZRANK z a WITHSCORE", [0, "1.5"]],
  ["ZREVRANK z a withscore", [1, "1.5"]],
  ["ZRANK z x WITHSCORE", null],
  ["ZRANK z a WITHSCORES", SYNTAX],
  ["ZRANK z a WITHSCORE x", "error: ERR wrong number of arguments for 'zrank' command"],
]));

Deno.test("monitoring tools find their commands and counts of errors", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.pipeline([
    ["SET", "k", "v"],
    ["LLEN", "k"],
    ["NOPE"],
    ["EVAL", "return {err='MINE x'}", 0],
  ]);
  assertEquals(
    await client.call("INFO", "errorstats"),
    "# Errorstats\r\nerrorstat_WRONGTYPE:count=1\r\nerrorstat_ERR:count=2\r\n",
  );
  assertMatch(await client.call("INFO", "stats"), /^total_error_replies:3\r$/m);
  assertEquals(await client.pipeline([["MODULE", "LIST"], ["ACL", "WHOAMI"]]), [[], "default"]);
  await client.call("HELLO", 3);
  assertEquals((await client.call("MEMORY", "STATS")).get("total.allocated"), 1);
});
