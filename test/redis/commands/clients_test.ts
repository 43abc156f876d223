// Tests the CLIENT subcommands that name, list, unblock and close connections.

import { assertEquals, assertObjectMatch } from "@std/assert";
import { replies } from "../client.ts";
import { ManualClock, TestRedisServer } from "../harness.ts";
import { readFields } from "../report_fields.ts";

Deno.test("CLIENT INFO and CLIENT LIST report names, ages and modes", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  const [client, other] = [await test.client(), await test.client()];
  await client.call("PING");
  clock.nowMs = 2000;
  assertEquals(
    await replies(
      client,
      "CLIENT SETNAME n",
      "CLIENT SETINFO lib-name library",
      "CLIENT SETINFO LIB-VER 1.2",
      "CLIENT SETINFO other x",
    ),
    ["OK", "OK", "OK", "ERR Unrecognized option 'other'"],
  );
  assertObjectMatch(await readFields(client, "CLIENT INFO"), {
    flags: "N",
    multi: "-1",
    redir: "-1",
    user: "default",
    name: "n",
    "lib-name": "library",
    "lib-ver": "1.2",
  });
  await replies(client, "CLIENT TRACKING ON BCAST", "MULTI", "GET k");
  clock.nowMs = 5999;
  const expected = { id: "1", age: "5", idle: "3", flags: "xtB", multi: "1" };
  assertObjectMatch(await readFields(other, "CLIENT LIST ID 1"), expected);
});

Deno.test("CLIENT KILL closes the connections that match every filter", async () => {
  for (
    const [filters, reply, closed] of [
      ["ID 2", 1, [2]],
      ["ID 1", 0, []],
      ["ID 1 SKIPME no", 1, [1]],
      ["LADDR 127.0.0.1:2", 1, [3]],
      ["LADDR 127.0.0.1:2 ID 2", 0, []],
      ["ADDR client:1 SKIPME yes", 2, [2, 3]],
      ["ADDR client:2", 0, []],
      ["USER default", 2, [2, 3]],
      ["client:1", "OK", [1]],
    ] as const
  ) {
    await using test = await TestRedisServer.openUnhurried();
    const clients = [];
    for (const isClusterMode of [false, false, true]) {
      clients.push(await test.client({ isClusterMode }));
    }
    assertEquals(await replies(clients[0], `CLIENT KILL ${filters}`), [reply], filters);
    const found = [];
    for (const [i, client] of clients.entries()) {
      if (await Promise.race([client.closed, client.call("PING").catch(() => {})])) continue;
      found.push(i + 1);
    }
    assertEquals(found, [...closed], filters);
  }
});
