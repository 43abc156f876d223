// Tests commands whose work exceeds one budget, and which therefore finish only by pausing.

import { assertEquals } from "@std/assert";
import { finish, sortInSteps } from "../../src/redis_data/steps.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";
import { times } from "../support/arrays.ts";

const OPTIONS = { requestTimeoutMs: 60_000 };

Deno.test("one command adds, combines, sorts and removes tens of thousands of members", async () => {
  await using test = await TestRedisServer.open(OPTIONS);
  const client = await test.client();
  const count = 20_000;
  const pairs = (from: number) => times(count, (i) => [i * 7919 % count, `m${from + i}`]).flat();
  // The repeated member is moved after all others have been added.
  assertEquals(await client.call("ZADD", "{a}1", ...pairs(0), -1, "m7"), count);
  assertEquals(await client.call("ZADD", "{a}2", ...pairs(count / 2)), count);
  assertEquals(
    await replies(
      client,
      "ZUNIONSTORE {a}all 2 {a}1 {a}2",
      "ZRANGE {a}all 0 1 WITHSCORES",
      "ZINTERCARD 2 {a}1 {a}2",
      "SORT {a}all ALPHA DESC LIMIT 0 2",
    ),
    [count * 1.5, ["m7", "-1", "m0", "0"], count / 2, ["m9999", "m9998"]],
  );
  assertEquals(await client.call("ZREM", "{a}all", ...times(count, (i) => `m${i}`)), count);
  assertEquals(await client.call("ZCARD", "{a}all"), count / 2);
});

Deno.test("a read combines hundreds of inline sets", async () => {
  await using test = await TestRedisServer.open(OPTIONS);
  const client = await test.client();
  const keys = times(300, (i) => `{a}${i}`);
  await client.pipeline(keys.map((key, at) => ["SADD", key, ...times(1000, (i) => at + i)]));
  assertEquals((await client.call("SUNION", ...keys) as string[]).length, 1299);
});

Deno.test("a transaction reads parts of one large string hundreds of times", async () => {
  await using test = await TestRedisServer.open(OPTIONS);
  const client = await test.client();
  await client.call("SETRANGE", "text", 1_000_000, "x");
  const all = await replies(client, "MULTI", ...times(200, () => "GETRANGE text -1 -1"), "EXEC");
  assertEquals(all.at(-1), times(200, () => "x"));
});

Deno.test("a script deletes tens of thousands of keys of which few exist", async () => {
  await using test = await TestRedisServer.open(OPTIONS);
  const client = await test.client();
  await client.call("SET", "{a}7", "job");
  const script = `local count = 0
    for i = 1, 25000, 2 do count = count + redis.call('DEL', '{a}' .. i, '{a}' .. (i + 1)) end
    return count`;
  assertEquals(await client.call("EVAL", script, 1, "{a}7"), 1);
  assertEquals(await client.call("EXISTS", "{a}7"), 0);
});

Deno.test("a sort in steps is stable, and agrees with the built-in sort", () => {
  const items = times(5000, (i) => ({ i, weight: i * 7919 % 101 }));
  const compare = (a: { weight: number }, b: { weight: number }) => a.weight - b.weight;
  assertEquals(finish(sortInSteps(items, compare)), items.toSorted(compare));
});
