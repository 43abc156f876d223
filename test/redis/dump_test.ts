// Tests DUMP and RESTORE.

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { REDIS_DUMP_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { PayloadWriter } from "../../src/redis/dump_payload.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import { largeTest } from "../support/scale.ts";
import { plain } from "./comparable_replies.ts";
import { TestRedisServer } from "./harness.ts";

const BINARY = Uint8Array.of(0, 0xff, 0x22, 0xc3);

/** For each type, the requests that fill a key with `count` items, and the request that reads it. */
function listTypes(count) {
  const items = Array.from({ length: count }, (_, i) => i === 1 ? BINARY : `item-${i}`);
  return [
    [[["SET", "k", BINARY]], ["GET"]],
    [[["RPUSH", "k", ...items, ...items]], ["LRANGE", 0, -1]],
    [[["SADD", "k", ...items]], ["SORT_RO", "ALPHA"]],
    [[["HSET", "k", ...items.flatMap((item) => [item, item])]], ["HMGET", ...items]],
    [
      [["ZADD", "k", ...items.flatMap((item, i) => [i === 0 ? "-inf" : i % 7 / 3, item])]],
      ["ZRANGE", 0, -1, "WITHSCORES"],
    ],
    [
      [
        ...items.map((item, i) => ["XADD", "k", `${i + 1}-1`, "f", item]),
        ...["g", "idle"].map((group) => ["XGROUP", "CREATE", "k", group, 0]),
        ["XREADGROUP", "GROUP", "g", "a", "COUNT", 1, "STREAMS", "k", ">"],
        ["XREADGROUP", "GROUP", "g", "b", "STREAMS", "k", ">"],
        ["XDEL", "k", "2-1"],
      ],
      ["XINFO STREAM", "FULL", "COUNT", 0],
    ],
    [[["XGROUP", "CREATE", "k", "g", 0, "MKSTREAM"]], ["XINFO STREAM", "FULL"]],
  ];
}

async function dump(client, key) {
  return bytesFromLatin1(await client.call("DUMP", key));
}

largeTest(
  "RESTORE copies inline and large values of every type, with the given expiry",
  async () => {
    await using test = await TestRedisServer.openUnhurried();
    const client = await test.client();
    await test.setTime(client, Date.now());
    for (const [fill, [name, ...rest]] of [...listTypes(3), ...listTypes(1500)]) {
      await client.pipeline([["DEL", "k"], ...fill]);
      const read = async (key) => plain(await client.call(...name.split(" "), key, ...rest));
      const payload = await dump(client, "k");
      assertEquals(await client.call("RESTORE", "far", 100_000, payload, "REPLACE"), "OK");
      assertEquals(await read("far"), await read("k"), name);
      assertEquals(await client.call("TTL", "far"), 100);
      await client.call("RESTORE", "far", 0, payload, "REPLACE");
      assertEquals(await client.call("TTL", "far"), -1);
      await client.call("RESTORE", "far", 1, payload, "REPLACE", "ABSTTL");
      assertEquals(await client.call("EXISTS", "far"), 0);
    }
  },
);

Deno.test("a script and a transaction restore what they have just dumped", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call("SELECT", 3);
  const script =
    "redis.call('rpush', 'a', 1) redis.call('restore', 'b', 9000, redis.call('dump', 'a')) " +
    "redis.call('rpush', 'b', 2) return redis.call('dump', 'b')";
  const payload = bytesFromLatin1(await client.call("EVAL", script, 0));
  const replies = await client.pipeline(
    [["MULTI"], ["RESTORE", "c", 0, payload], ["LRANGE", "c", 0, -1], ["TTL", "b"], ["EXEC"]],
  );
  assertEquals(replies.at(-1), ["OK", ["1", "2"], 9]);
});

function forge(kind, ...documents) {
  const writer = new PayloadWriter("value");
  for (const value of documents) writer.add({ contentType: CONTENT_TYPES[kind], value });
  return writer.finish();
}

Deno.test("a damaged, contradictory or foreign payload is rejected and changes nothing", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.call("SET", "k", "kept");
  const valid = forge("list", '["a"]', '["b"]');
  const damaged = /^error: ERR DUMP payload version or checksum are wrong$/;
  const malformed = /^error: ERR Bad data format$/;
  const stream = (id) =>
    `{"entries":[["${id}",0,"v"]],"fields":[["f"]],"last":"9-0","added":9,"deleted":"0-0","groups":{}}`;
  for (
    const [payload, error] of [
      ...Array.from(valid, (_, i) => [valid.slice(0, i), damaged]),
      [valid.replace('"b"', '"c"'), damaged],
      [`${valid}x`, damaged],
      [forge("list"), malformed],
      [forge("list", "[]"), malformed],
      [forge("hash", '["a"]'), malformed],
      [forge("zset", '[["a",1]]', '[["a",2]]'), malformed],
      [forge("stream", stream("2-0"), stream("1-0")), malformed],
      ["\0\x01v\n\0\x91\x08\xce\xb2\x19\x38\x8a\xce", /are wrong: .*`kv import --redis`$/],
    ]
  ) {
    const [reply] = await client.pipeline([[
      "RESTORE",
      "k",
      0,
      bytesFromLatin1(payload),
      "REPLACE",
    ]]);
    assertMatch(String(plain(reply)), error, payload);
  }
  assertEquals(await client.call("GET", "k"), "kept");
});

Deno.test("no payload is longer than a request may be", () => {
  const half = "x".repeat(REDIS_DUMP_SIZE_BYTES_MAX / 2);
  assertThrows(() => forge("list", half, half), Error, "would exceed the limit");
});
