// Tests collections that another frontend, an import or an earlier release stored as one JSON value
// far above the inline size.

import { assert, assertEquals } from "@std/assert";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { CONTENT_TYPES, type Kind } from "../../src/redis_data/codec.ts";
import { encodeRequest, replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";
import { times } from "../support/arrays.ts";

async function store(test: TestRedisServer, key: string, kind: Kind, document: unknown) {
  const value = bytesFromLatin1(JSON.stringify(document));
  const put = { kind: "put", key, value, contentType: CONTENT_TYPES[kind] } as const;
  const written = await test.node.write(put, undefined, { timeoutMs: 1000, forward: "forward" });
  assertEquals(written.ok, true);
}

function stream(count: number, field: string) {
  return {
    entries: times(count, (i) => [`1-${i + 1}`, 0, "v"]),
    fields: [[field]],
    last: `1-${count}`,
    added: count,
    deleted: "0-0",
    groups: {
      g: { last: "1-1", read: 1, consumers: { c: { seen: 0, pending: [["1-1", 0, 1]] } } },
    },
  };
}

Deno.test("a collection of every type that is stored as one large document can be changed", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  await store(test, "list", "list", times(100_000, String));
  await store(test, "set", "set", times(90_000, String));
  await store(test, "hash", "hash", Object.fromEntries(times(70_000, (i) => [`f${i}`, "v"])));
  await store(test, "zset", "zset", times(50_000, (i) => [String(i), i]));
  await store(test, "stream", "stream", stream(50_000, "f"));
  const writes = ["LPOP list", "SREM set 7", "HSET hash new v", "ZADD zset 0.5 new"];
  assertEquals(await replies(client, ...writes, "XDEL stream 1-2"), ["0", 1, 1, 1, 1]);
  assertEquals(
    await replies(client, "LLEN list", "SCARD set", "HLEN hash", "ZRANK zset new", "XLEN stream"),
    [99_999, 89_999, 70_001, 1, 49_999],
  );
  assertEquals(await replies(client, "LINDEX list -1", "XACK stream g 1-1"), ["99999", 1]);
});

Deno.test("a transaction changes a large document, its TTL and its name", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  await store(test, "{a}from", "zset", times(40_000, (i) => [String(i), i]));
  const changes = ["ZREM {a}from 0", "EXPIRE {a}from 100", "RENAME {a}from {a}to", "ZREM {a}to 1"];
  assertEquals((await replies(client, "MULTI", ...changes, "EXEC")).at(-1), [1, 1, "OK", 1]);
  assertEquals(await replies(client, "ZRANGE {a}to 0 0", "TTL {a}to"), [["2"], 100]);
});

Deno.test("a document whose items would not fit in a log entry stays a changeable document", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  // The document names the field once, but each item would repeat it.
  const field = "f".repeat(3000);
  await store(test, "stream", "stream", stream(3000, field));
  assertEquals(
    await replies(client, `XADD stream 2-1 ${field} v`, "XDEL stream 1-2", "XLEN stream"),
    ["2-1", 1, 3000],
  );
  assertEquals(await replies(client, "XTRIM stream MAXLEN 10", "XLEN stream"), [2990, 10]);
});

Deno.test("a transaction changes several documents whose items exceed one log entry together", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  const keys = ["{a}1", "{a}2", "{a}3"];
  for (const key of keys) await store(test, key, "stream", stream(1000, "f".repeat(3000)));
  const all = await replies(client, "MULTI", ...keys.map((key) => `XDEL ${key} 1-2`), "EXEC");
  assertEquals(all.at(-1), [1, 1, 1]);
});

Deno.test("XREADGROUP delivers a part of a backlog that exceeds one reply", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  await store(test, "jobs", "stream", stream(1300, "f".repeat(60_000)));
  client.send(encodeRequest(["CLIENT", "REPLY", "SKIP"]));
  client.send(encodeRequest("XREADGROUP GROUP g c STREAMS jobs >".split(" ")));
  const [count] = await client.call("XPENDING", "jobs", "g") as number[];
  assert(count > 500 && count < 1300, `${count} entries were delivered`);
});
