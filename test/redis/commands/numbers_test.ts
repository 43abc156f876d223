// Tests the counter commands. The expected replies are those of Redis 7.0.

import { assertEquals } from "@std/assert";
import { defineExchanges } from "../exchanges.ts";
import { handle, recordWith } from "./calls.ts";

Deno.test(defineExchanges("counters reject amounts and values that they cannot represent", [
  ["DECRBY k -9223372036854775808", "error: ERR decrement would overflow"],
  ["DECRBY k -9223372036854775807", 9223372036854775807n],
  ["SET k 1.5 EX 1000", "OK"],
  ["INCRBYFLOAT k x", "error: ERR value is not a valid float"],
  ["INCRBYFLOAT k inf", "error: ERR increment would produce NaN or Infinity"],
  ["INCRBYFLOAT k -1.5", "0"],
  ["TTL k", 1000],
  ["SET k x", "OK"],
  ["INCRBYFLOAT k 1", "error: ERR value is not a valid float"],
]));

Deno.test("INCRBYFLOAT keeps the content type of its key", () => {
  const record = recordWith("1", { contentType: "application/json" });
  const [{ contentType }] =
    handle("readModifyWrite", "INCRBYFLOAT k 1").decide([record]).operations;
  assertEquals(contentType, "application/json");
});
