// Tests the HyperLogLog commands. `e2e/against_redis_long_test.ts` compares their counts with those of Redis.

import { assert, assertEquals } from "@std/assert";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

Deno.test("PFADD and PFMERGE keep the key's TTL, and report only real changes", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const setup = ["PFADD a", "PFADD a", "EXPIRE a 100", "PFADD a x y", "PFADD a y", "PFADD b y z"];
  assertEquals(await replies(client, ...setup), [1, 0, 1, 1, 0, 1]);
  assertEquals(
    await replies(client, "PFCOUNT a b none", "PFMERGE a b", "PFCOUNT a", "TTL a", "TYPE a"),
    [3, "OK", 3, 100, "string"],
  );
});

Deno.test("a large count is within three percent, and its value has a fixed size", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (let start = 0; start < 40_000; start += 4000) {
    await client.call("PFADD", "k", ...Array.from({ length: 4000 }, (_, i) => start + i));
  }
  const [count, length] = await replies(client, "PFCOUNT k", "STRLEN k");
  assert(Math.abs(count - 40_000) < 1200, `${count}`);
  assertEquals(length, 12_304);
});

Deno.test("the count that PFCOUNT stores never outlives a change", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const isOutdated = async () => await client.call("GETBIT", "k", 15 * 8) === 1;
  await client.call("PFADD", "k", "a");
  assertEquals([await isOutdated(), await client.call("PFCOUNT", "k")], [true, 1]);
  assertEquals(await isOutdated(), false);
  for (let count = 2; count < 20; count += 2) {
    const pipeline = [`PFADD k ${count}`, "PFCOUNT k", `PFADD k ${count + 1}`];
    assertEquals(await replies(client, ...pipeline), [1, count, 1]);
    assertEquals(await client.call("PFCOUNT", "k"), count + 1);
  }
});

Deno.test("PFCOUNT of very many keys counts each sketch, wherever it is named", async () => {
  await using test = await TestRedisServer.open({ requestTimeoutMs: 60_000 });
  const client = await test.client();
  await replies(client, "PFADD k0 x y", "PFADD k5000 y z", "PFADD k9999 w");
  const keys = Array.from({ length: 10_000 }, (_, i) => `k${i}`);
  assertEquals(await client.call("PFCOUNT", ...keys), 4);
  assertEquals(await client.call("PFCOUNT", ...keys.fill("k0")), 2);
});
