// Tests hashes, lists, sets and sorted sets, and their storage as JSON values.

import { assertEquals, assertRejects } from "@std/assert";
import * as fc from "fast-check";
import {
  bytesFromLatin1,
  latin1FromBytes,
  utf8Bytes,
  utf8TextOrUndefined,
} from "../../src/base/bytes.ts";
import { ErrorReply } from "../../src/redis_data/resp/reply.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";
import { SortedSet } from "../../src/redis_data/sorted_set.ts";
import {
  CONTENT_TYPES,
  decodeStoredCollection,
  encodeCollection,
} from "../../src/redis_data/codec.ts";
import { expectInlineValue, plainValue } from "../../src/store/mod.ts";
import { testSeed } from "../support/seed.ts";
import { TestRedisServer } from "./harness.ts";

const text = fc.oneof(
  fc.uint8Array({ maxLength: 12 }).map(latin1FromBytes),
  fc.string({ unit: "binary", maxLength: 8 }).map((one) => latin1FromBytes(utf8Bytes(one))),
);

Deno.test("collections of arbitrary bytes round-trip through UTF-8 JSON", async () => {
  await fc.assert(
    fc.property(
      fc.uniqueArray(text, { maxLength: 8 }),
      fc.array(fc.double({ noNaN: true })),
      (texts, scores) => {
        const hash = new Map(texts.map((one, i) => [one, texts[texts.length - 1 - i]]));
        const sorted = new SortedSet(
          texts.map((member, i) => ({ member, score: scores[i] ?? -Infinity })),
        );
        const documents = [hash, texts, new Set(texts), sorted].map(encodeCollection);
        for (const one of documents) {
          const utf8 = utf8TextOrUndefined(bytesFromLatin1(one));
          JSON.parse(utf8!);
        }
        assertEquals(
          new Map([...decodeStoredCollection("hash", documents[0])!].sort()),
          new Map([...hash].sort()),
        );
        assertEquals(decodeStoredCollection("list", documents[1]), texts);
        assertEquals(decodeStoredCollection("set", documents[2]), new Set(texts));
        assertEquals(decodeStoredCollection("zset", documents[3])!.ranked, sorted.ranked);
      },
    ),
    { seed: testSeed(), numRuns: 300 },
  );
});

Deno.test("documents written through other frontends are decoded by their collection type", () => {
  const read = (document: string) =>
    Object.fromEntries(decodeStoredCollection("hash", latin1FromBytes(utf8Bytes(document))) ?? []);
  const euro = latin1FromBytes(utf8Bytes("€"));
  assertEquals(read('{"name":"€","age":5}'), { name: euro, age: "5" });
  assertEquals(read(String.raw`{"name":"\u20ac","path":"C:\\u20ac"}`), {
    name: euro,
    path: "C:\\u20ac",
  });
  for (const document of ["", "[]", "5", '{"a":{}}', '{"a":null}']) {
    assertEquals(decodeStoredCollection("hash", document), undefined);
  }
  assertEquals(decodeStoredCollection("zset", '[["a",1],["b"]]'), undefined);
  assertEquals(decodeStoredCollection("zset", '[["b",2],["a",1],["b",0]]')!.ranked, [
    { member: "b", score: 0 },
    { member: "a", score: 1 },
  ]);
});

Deno.test("an inline collection is one value whose content type identifies its Redis type", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HSET", "h", "name", "ann", "city", "Köln");
  const record = test.node.store.get("h")!;
  assertEquals(record.contentType, CONTENT_TYPES.hash);
  assertEquals(
    utf8TextOrUndefined(bytesFromLatin1(plainValue(expectInlineValue(record.value)))),
    '{"name":"ann","city":"Köln"}',
  );
  assertEquals(await client.call("HDEL", "h", "name", "city"), 2);
  assertEquals(await client.call("EXISTS", "h"), 0);
  await client.pipeline([["SADD", "s", "1"], ["HSET", "h", "a", "1"], ["SET", "t", "1"]]);
  assertEquals(await client.call("SCAN", 0, "TYPE", "set"), ["0", ["s"]]);
  const wrong = await assertRejects(() => client.call("INCR", "h"), ServerError);
  assertEquals(wrong.message.split(" ")[0], "WRONGTYPE");
  assertEquals(await client.call("MGET", "h", "t"), [null, "1"]);
});

Deno.test("concurrent updates to one collection are not lost", async () => {
  await using test = await TestRedisServer.open();
  const clients = await Promise.all(Array.from({ length: 20 }, () => test.client()));
  await Promise.all(clients.map((client, i) =>
    client.pipeline(
      Array.from({ length: 50 }, (_, n) => [["HINCRBY", "h", "n", 1], ["RPUSH", "l", `${i}:${n}`]])
        .flat(),
    )
  ));
  assertEquals(await clients[0].call("HGET", "h", "n"), "1000");
  const list = await clients[0].call("LRANGE", "l", 0, -1) as string[];
  assertEquals(new Set(list).size, 1000);
  for (let i = 0; i < clients.length; i++) {
    const own = list.filter((one) => one.startsWith(`${i}:`));
    assertEquals(own, Array.from({ length: 50 }, (_, n) => `${i}:${n}`));
  }
});

Deno.test("a transaction reads its own writes to a collection and preserves the TTL", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.pipeline([["ZADD", "z", 1, "a", 2, "b"], ["EXPIRE", "z", 100], ["MULTI"]]);
  await client.pipeline([
    ["ZREMRANGEBYSCORE", "z", "-inf", 1],
    ["ZCARD", "z"],
    ["ZADD", "z", 3, "c"],
    ["TTL", "z"],
    ["GET", "z"],
    ["LPUSH", "z", "x"],
    ["ZRANGE", "z", 0, -1],
  ]);
  const replies = await client.call("EXEC") as unknown[];
  const shown = replies.map((reply) => reply instanceof ServerError ? "WRONGTYPE" : reply);
  assertEquals(shown, [1, 1, 1, 100, "WRONGTYPE", "WRONGTYPE", ["b", "c"]]);
  assertEquals(await client.call("TTL", "z"), 100);
});

Deno.test("an internal error in one command does not fail the rest of its batch", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const [caller] = [...test.door.clients()];
  const speculation = (tryOut: () => string) =>
    test.door.dispatcher.speculate(caller, test.node.partitionOf("a"), {
      keys: ["a"],
      execute: tryOut,
    });
  const outcomes = await Promise.all([
    speculation(() => "before"),
    speculation(() => {
      throw new TypeError("unforeseen");
    }),
    speculation(() => "after"),
    client.call("HSET", "a", "b", "c"),
  ]);
  assertEquals(outcomes, [
    { ok: true, reply: "before" },
    {
      ok: true,
      reply: new ErrorReply("ERR the command failed, and nothing was done: TypeError: unforeseen"),
    },
    { ok: true, reply: "after" },
    1,
  ]);
});

Deno.test("SORT orders members by value or by external keys", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.pipeline([
    ["RPUSH", "l", 3, 10, 2],
    ["MSET", "w2", 9, "w3", 1, "name3", "three", "name10", "ten"],
    ["HSET", "h2", "rank", 5],
    ["HSET", "h10", "rank", -1],
    ["SADD", "s", "b", "a", "c"],
  ]);
  assertEquals(await client.call("SORT", "l"), ["2", "3", "10"]);
  assertEquals(await client.call("SORT", "l", "ALPHA", "DESC"), ["3", "2", "10"]);
  assertEquals(await client.call("SORT", "l", "BY", "w*", "GET", "#", "GET", "name*"), [
    ...["10", "ten"],
    ...["3", "three"],
    ...["2", null],
  ]);
  assertEquals(await client.call("SORT_RO", "l", "BY", "h*->rank", "LIMIT", 0, 2), ["10", "3"]);
  assertEquals(await client.call("SORT", "l", "BY", "nosort", "DESC"), ["2", "10", "3"]);
  assertEquals(await client.call("SORT", "l", "GET", "name*", "STORE", "sorted"), 3);
  assertEquals(await client.call("LRANGE", "sorted", 0, -1), ["", "three", "ten"]);
  assertEquals(await client.call("SORT", "none", "STORE", "sorted"), 0);
  assertEquals(await client.call("EXISTS", "sorted"), 0);
  const rejected = await assertRejects(() => client.call("SORT", "s"), ServerError);
  assertEquals(rejected.message, "ERR One or more scores can't be converted into double");
  assertEquals(await client.call("EVAL", "return redis.call('SORT', KEYS[1], 'ALPHA')", 1, "s"), [
    ...["a", "b", "c"],
  ]);
});

Deno.test("NaN, infinity and unusual number strings are handled as in Redis", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.pipeline([
    ["RPUSH", "l", "2", "\0", "1\0x"],
    ["ZADD", "a", "1", "m", "2", "n"],
    ["ZADD", "b", "inf", "m", "5", "n", "1", "o"],
  ]);
  assertEquals(await client.call("SORT", "l"), ["\0", "1\0x", "2"]);
  const weights = ["WEIGHTS", 1, 0, "WITHSCORES"];
  const replies = await client.pipeline([
    ["ZINTER", 2, "a", "b", ...weights],
    ["ZUNION", 2, "a", "b", ...weights],
    ["ZINTER", 2, "a", "b", "AGGREGATE", "MIN", ...weights],
  ]);
  assertEquals(replies, [
    ["m", "0", "n", "2"],
    ["o", "0", "m", "1", "n", "2"],
    ["n", "0", "m", "1"],
  ]);
  await client.pipeline([["ZADD", "zero", 0, "m"], ["ZUNIONSTORE", "c", 1, "zero", "WEIGHTS", -1]]);
  assertEquals(await client.call("ZSCORE", "c", "m"), "0");
  assertEquals(await client.call("ZADD", "b", "NX", "INCR", "-inf", "m"), null);
});

Deno.test("the next command sees a write to a collection through another frontend", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HSET", "h", "a", 1);
  assertEquals(await client.call("HGET", "h", "a"), "1");
  test.node.applyAlone({
    kind: "put",
    key: "h",
    value: new TextEncoder().encode('{"a":"2"}'),
    contentType: "application/x-redis-hash+json",
  });
  assertEquals(await client.call("HGET", "h", "a"), "2");
  assertEquals(await client.call("HINCRBY", "h", "a", 1), 3);
});

Deno.test("storing an identical result clears the TTL and aborts a watching transaction", async () => {
  await using test = await TestRedisServer.open();
  const [client, watcher] = [await test.client(), await test.client()];
  // The documents are long enough to be written as splices.
  const members = Array.from({ length: 30 }, (_, i) => `${i}`.padStart(80, "m"));
  await client.call("SADD", "{t}set", ...members);
  for (
    const store of [
      ["SINTERSTORE", "{t}a", "{t}set"],
      ["ZUNIONSTORE", "{t}b", "1", "{t}set"],
      ["SORT", "{t}set", "ALPHA", "STORE", "{t}c"],
      ["COPY", "{t}set", "{t}d", "REPLACE"],
    ]
  ) {
    const key = store.find((word) => /^\{t\}.$/.test(word))!;
    await client.pipeline([store, ["EXPIRE", key, 100]]);
    await client.call(...store);
    assertEquals(await client.call("TTL", key), -1, store[0]);
    await watcher.call("WATCH", key);
    await client.call(...store);
    assertEquals((await watcher.pipeline([["MULTI"], ["PING"], ["EXEC"]]))[2], null, store[0]);
  }
});

Deno.test("a transaction that changes only the TTL of a long document twice keeps the last TTL", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("HSET", "h", "field", "v".repeat(3000));
  const commands = [["EXPIRE", "h", 100], ["HLEN", "h"], ["EXPIRE", "h", 200]];
  await client.pipeline([["MULTI"], ...commands, ["EXEC"]]);
  assertEquals(await client.call("TTL", "h"), 200);
});
