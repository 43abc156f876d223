// Tests that a request pays for a stored value once, however many of its commands use it.

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { crc32, zstdCompressSync } from "node:zlib";
import { latin1FromBytes } from "../../src/base/bytes.ts";
import { readValue } from "../../src/redis/collections/accessor.ts";
import { spentFraction, withBudget } from "../../src/redis_data/budget.ts";
import { copyInto } from "../../src/redis_data/conversion.ts";
import { LargeStream } from "../../src/redis_data/large_stream.ts";
import { Stream } from "../../src/redis_data/stream.ts";
import { CollectionEditBuilder } from "../../src/store/mod.ts";
import { largeTest } from "../support/scale.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";
import { times } from "../support/arrays.ts";

largeTest("a transaction reads and sets hundreds of bits of a large bitmap", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SETBIT", "seen", 8_000_000, 1);
  await client.call("EXPIRE", "seen", 100);
  const exec = async (lines: string[]) => (await replies(client, "MULTI", ...lines, "EXEC")).at(-1);
  const offsets = times(200, (i) => i * 30_001);
  assertEquals(await exec(offsets.map((at) => `GETBIT seen ${at}`)), times(200, () => 0));
  const changes = offsets.flatMap((at) => [
    `SETBIT seen ${at} 1`,
    `GETBIT seen ${at}`,
    `BITFIELD seen INCRBY u2 ${at + 8} 2`,
  ]);
  assertEquals(await exec([...changes, "BITCOUNT seen"]), [
    ...offsets.flatMap(() => [0, 1, [2]]),
    401,
  ]);
  assertEquals(await replies(client, "BITCOUNT seen", "TTL seen"), [401, 100]);
});

Deno.test("bit changes and other commands on the same key see each other in a transaction", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const steps = [
    ["GETBIT k 1", 0],
    ["RPUSH k a", 1],
    ["DEL k", 1],
    ["SETBIT k 1 1", 0],
    ["EXISTS k", 1],
    ["APPEND k b", 2],
    ["SETBIT k 7 1", 0],
    ["GET k", "Ab"],
    ["SETBIT k 6 1", 0],
    ["SET k x", "OK"],
    ["SETBIT k 7 1", 0],
  ] as const;
  const all = await replies(client, "MULTI", ...steps.map(([line]) => line), "EXEC", "GET k");
  assertEquals(all.slice(-2), [steps.map(([, reply]) => reply), "y"]);
});

Deno.test("repeated reads of a compressed value decompress it once", () => {
  const compress = (fill: number) => {
    const plain = new Uint8Array(1_000_000).fill(fill);
    const zstd = latin1FromBytes(zstdCompressSync(plain));
    return { zstd, plainLength: plain.length, plainChecksum: crc32(plain) };
  };
  const [first, second] = [compress(1), compress(2)];
  withBudget(() => {
    for (let i = 0; i < 1000; i++) assert(readValue({ ...first }).startsWith("\x01"));
    assertNotEquals(readValue(second)[0], "\x01");
  });
});

largeTest("a transaction rewrites a thousand hashes with one long field each", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  await client.pipeline(times(1000, (i) => ["HSET", `{q}${i}`, "data", "x".repeat(6000)]));
  const all = await replies(client, "MULTI", ...times(1000, (i) => `HSET {q}${i} delay 0`), "EXEC");
  assertEquals(all.at(-1), times(1000, () => 1));
});

largeTest("trimming a small share of a large sorted set changes its key once", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (let at = 0; at < 10_000; at += 2000) {
    await client.call("ZADD", "z", ...times(2000, (i) => [at + i, `member-${at + i}`]).flat());
  }
  assertEquals(await client.call("ZREMRANGEBYRANK", "z", 0, 1100), 1101);
  await client.call("WATCH", "z");
  for (let i = 0; i < 20; i++) assertEquals(await client.call("ZSCORE", "z", "member-7"), null);
  assertEquals((await replies(client, "MULTI", "ZCARD z", "EXEC")).at(-1), [8899]);
});

Deno.test("using one group of a stream takes the same work beside a thousand others", () => {
  const [few, many] = [2, 1000].map((count) => {
    const inline = new Stream();
    for (let i = 0; i < count; i++) inline.addGroup(`g${i}`, `${i}-0`, i);
    const builder = new CollectionEditBuilder([]);
    Array.from(copyInto(builder, inline));
    return withBudget(() => {
      const stream = new LargeStream(builder);
      assertEquals(stream.groups.get("g1").last, "1-0");
      stream.flush();
      return spentFraction();
    });
  });
  assertEquals(many, few);
});
