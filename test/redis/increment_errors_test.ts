// The error of an increment depends on the type that its key had at that moment.

import { assertEquals } from "@std/assert";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
const NOT_INTEGER = "ERR value is not an integer or out of range";

Deno.test("INCR tells a collection from a string that is no number", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await replies(client, "HSET h f v", "SET s text");
  assertEquals(
    await replies(client, "INCR s", "INCR n", "INCR h", "INCR n"),
    [NOT_INTEGER, 1, WRONG_TYPE, 2],
  );
});

Deno.test("INCR on a hash is WRONGTYPE although a later command removes it", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const removals = [
    "DEL k",
    "SET k v",
    "MSET k v",
    "EXPIRE k -1",
    "PEXPIREAT k 1 NX",
    "GETDEL k",
  ];
  for (const removal of removals) {
    await replies(client, "DEL k", "HSET k f v");
    assertEquals((await replies(client, "INCR k", removal))[0], WRONG_TYPE, removal);
    await replies(client, "DEL k", "HSET k f v");
    const [reply] = (await replies(client, "MULTI", "INCR k", removal, "EXEC")).at(-1) as Error[];
    assertEquals(reply.message, WRONG_TYPE, removal);
  }
});
