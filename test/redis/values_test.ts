// Tests the conversions between Redis strings and store values.

import { assertEquals } from "@std/assert";
import {
  BYTES_TYPE,
  REDIS_BYTES_TYPE,
  REDIS_TEXT_TYPE,
  TEXT_TYPE,
} from "../../src/base/content_type.ts";
import { valueTooLong } from "../../src/redis/errors.ts";
import { checkValueSizes, toStoreValue } from "../../src/redis/values.ts";
import { replies } from "./client.ts";
import { get, put } from "./doubles.ts";
import { TestRedisServer } from "./harness.ts";

Deno.test("a string is stored as text only if it is valid UTF-8, and may fill the size limit", () => {
  assertEquals(["\xc3\xa9", "\xff"].map((text) => toStoreValue(text).contentType), [
    REDIS_TEXT_TYPE,
    REDIS_BYTES_TYPE,
  ]);
  assertEquals([1, 0].map((limit) => checkValueSizes({ operations: [get(), put()] }, limit)), [
    undefined,
    valueTooLong(0),
  ]);
});

Deno.test("a command that breaks a JSON value leaves text or bytes, which Redis does not own", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const options = { timeoutMs: 1000, forward: "forward" };
  const rows = [
    [["APPEND k x"], TEXT_TYPE],
    [["SETRANGE k 1 7"], "application/json"],
    [["SETBIT k 0 1"], BYTES_TYPE],
    [["BITFIELD k SET u8 #0 65 SET u8 #4000 65"], TEXT_TYPE],
    [["BITFIELD k SET u8 #1 55 SET u8 #4001 55"], "application/json"],
    [["MULTI", "APPEND k x", "LPUSH list a", "APPEND k y", "EXEC"], TEXT_TYPE],
    [["MULTI", "SETRANGE k 6000 ,", "APPEND k 2]", "EXEC"], "application/json"],
  ];
  for (const [commands, expected] of rows) {
    const value = new TextEncoder().encode(JSON.stringify(Array(3000).fill(1)));
    await test.node.write(
      { kind: "put", key: "k", value, contentType: "application/json" },
      undefined,
      options,
    );
    await replies(client, ...commands);
    assertEquals(test.node.store.get("k").contentType, expected, commands.join());
  }
});
