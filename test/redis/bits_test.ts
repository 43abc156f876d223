// Tests edge cases and limits of the bitmap commands.

import { assertEquals } from "@std/assert";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

Deno.test("BITPOS clamps offsets before the start of the string to the first byte", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SET", "k", "x");
  assertEquals(await client.call("BITPOS", "k", 1, -1, -2), 1);
  assertEquals(await client.call("BITCOUNT", "k", -1, -2), 0);
  await client.call("SET", "k", "xy");
  assertEquals(await client.call("BITPOS", "k", 1, -1, -2), -1);
});

Deno.test("BITFIELD saturates on overflow and keeps the key's TTL", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const increment = "BITFIELD k OVERFLOW SAT INCRBY u16 #2 40000";
  assertEquals(
    await replies(
      client,
      increment,
      "EXPIRE k 100",
      increment,
      "BITFIELD_RO k GET u16 32",
      "TTL k",
    ),
    [[40000], 1, [65535], [65535], 100],
  );
});

Deno.test("BITFIELD and BITOP reject requests that exceed a limit, and change nothing", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SETBIT", "large", 8 * 1024 ** 2 - 1, 1);
  assertEquals(
    await replies(
      client,
      "BITFIELD k SET u8 0 1 SET u8 4294967295 1",
      `BITFIELD k${" SET u8 0 1".repeat(10_001)}`,
      `BITOP OR k${" large".repeat(33)}`,
      "BITFIELD k GET u8 4294967295",
      "EXISTS k",
    ),
    [
      "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
      "ERR BITFIELD takes at most 10000 subcommands",
      "ERR BITOP combines at most 33554432 bytes: the number of keys times the longest value",
      [0],
      0,
    ],
  );
});
