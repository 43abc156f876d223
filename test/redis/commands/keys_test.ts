// Tests the commands on keys of any type. The expected replies are those of Redis 7.0.

import { assertEquals, assertThrows } from "@std/assert";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { defineExchanges } from "../exchanges.ts";
import { handle } from "./calls.ts";

Deno.test(defineExchanges("RENAMENX and COPY replace a key only if they are told to", [
  ["RENAME a b", "error: ERR no such key"],
  ["COPY a b", 0],
  ["MSET a 1 b 2", "OK"],
  ["RENAMENX a b", 0],
  ["COPY a b", 0],
  ["COPY a b OTHER 1", "error: ERR syntax error"],
  ["COPY a b DB 0 REPLACE", 1],
  ["RENAMENX a c", 1],
  ["MGET a b c", [null, "1", "1"]],
  ["EXISTS a b b c", 3],
  ["DEL a b b", 1],
  ["SELECT 2", "OK"],
  ["SET a 3", "OK"],
  ["COPY a d", 1],
  ["COPY a d DB 0", 1],
  ["GET d", "3"],
  ["SELECT 0", "OK"],
  ["GET d", "3"],
]));

Deno.test("COPY has only database 0 in cluster mode", () => {
  const copy = (to) =>
    handle("readModifyWrite", `COPY a b DB ${to}`, { client: { isClusterMode: true } });
  assertEquals(copy(0).keys, ["a", "b"]);
  assertThrows(() => copy(1), CommandError, "ERR DB index is out of range");
});
