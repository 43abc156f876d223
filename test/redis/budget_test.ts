// The limits on the reply and on the work of one request.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { ServerError } from "../../src/redis/protocol/reply_parser.ts";
import { TestDoor } from "./harness.ts";

const REPLY_LIMIT = "reply would exceed the limit of 75497472 bytes";
const LARGE = "m".repeat(500_000);

function repeat<T>(count: number, ...words: T[]): T[] {
  return Array.from({ length: count }, () => words).flat();
}

Deno.test("a reply that repeats one large member is rejected with the reply limit", async () => {
  await using test = await TestDoor.open();
  const client = await test.client();
  await client.call("SADD", "set", LARGE);
  await client.call("ZADD", "zset", 1, LARGE);
  await client.call("HSET", "hash", "field", LARGE);
  await client.call("SET", "string", LARGE);
  await client.call("RPUSH", "list", ...repeat(200, "string"));
  for (
    const request of [
      ["SRANDMEMBER", "set", -900_000],
      ["ZRANDMEMBER", "zset", -900_000, "WITHSCORES"],
      ["HRANDFIELD", "hash", -900_000, "WITHVALUES"],
      ["HMGET", "hash", ...repeat(200, "field")],
      ["MGET", ...repeat(200, "string")],
      ["SORT_RO", "list", "BY", "nosort", "GET", "*"],
    ]
  ) {
    await assertRejects(() => client.call(...request), ServerError, REPLY_LIMIT, `${request[0]}`);
  }
  assertEquals(await client.call("SRANDMEMBER", "set", -2), [LARGE, LARGE]);
});

Deno.test("a transaction whose reply is too large changes nothing", async () => {
  await using test = await TestDoor.open();
  const client = await test.client();
  await client.call("HSET", "hash", "field", LARGE);
  const replies = await client.pipeline([
    ["MULTI"],
    ["RPUSH", "list", "a"],
    ...repeat(200, ["HGET", "hash", "field"]),
    ["EXEC"],
    ["EXISTS", "list"],
  ]);
  const [exec, exists] = replies.slice(-2);
  assert(exec instanceof ServerError && exec.message.includes(REPLY_LIMIT), `${exec}`);
  assertEquals(exists, 0);
});

Deno.test("a request over budget does not fail its neighbours in a pipeline", async () => {
  await using test = await TestDoor.open();
  const client = await test.client();
  const [added, sample, pushed] = await client.pipeline([
    ["SADD", "set", LARGE],
    ["SRANDMEMBER", "set", -1000],
    ["RPUSH", "list", "a"],
  ]);
  assert(sample instanceof ServerError && sample.message.includes(REPLY_LIMIT));
  assertEquals([added, pushed], [1, 1]);
});
