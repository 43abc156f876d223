// Tests commands that combine sets or sorted sets, including the limit on items that they read.

import { assertEquals } from "@std/assert";
import { REDIS_ITEMS_READ_MAX } from "../../src/base/limits.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

Deno.test("combining a sorted set that is too large reports the limit only if it must be listed", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (let from = 0; from <= REDIS_ITEMS_READ_MAX; from += 5000) {
    const members = Array.from({ length: 5000 }, (_, i) => [from + i, `m${from + i}`]);
    await client.call("ZADD", "large", ...members.flat());
  }
  const [limit] = await replies(client, "ZRANGE large 0 -1");
  assertEquals(String(limit).includes(String(REDIS_ITEMS_READ_MAX)), true, String(limit));
  for (
    const command of ["ZINTER", "ZUNION", "ZDIFF", "ZINTERCARD"]
      .concat("ZINTERSTORE into", "ZUNIONSTORE into", "ZDIFFSTORE into")
  ) assertEquals(await replies(client, `${command} 2 large large`), [limit], command);

  // A small set can be intersected with the large one, or have it subtracted.
  await client.call("ZADD", "small", 1, "m7", 2, "other");
  assertEquals(
    await replies(client, "ZINTER 2 large small WITHSCORES", "ZDIFF 2 small large"),
    [["m7", "8"], ["other"]],
  );
});

Deno.test("SMOVE does not touch a destination that already has the member", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await replies(client, "SADD from a b", "SADD to a", "WATCH to");
  assertEquals(
    await replies(client, "SMOVE from to a", "MULTI", "SMEMBERS from", "EXEC"),
    [1, "OK", "QUEUED", [["b"]]],
  );
});
