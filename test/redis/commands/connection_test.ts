// Tests HELLO, AUTH, SELECT, PING, RESET and QUIT.

import { assertEquals, assertThrows } from "@std/assert";
import { parseDatabase, selectedDatabase } from "../../../src/redis/commands/connection.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { replies } from "../client.ts";
import { TestRedisServer } from "../harness.ts";
import { readFields } from "../report_fields.ts";
import { handle, openGuarded, show } from "./calls.ts";

Deno.test("HELLO changes only the protocol and the name that it is given", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  for (
    const [request, resp, name] of [
      ["HELLO", "2", ""],
      ["HELLO 3 SETNAME a AUTH default any", "3", "a"],
      ["HELLO", "3", "a"],
      ["HELLO 2 AUTH default any SETNAME b", "2", "b"],
    ]
  ) {
    await replies(client, request);
    const fields = await readFields(client, "CLIENT INFO");
    assertEquals([fields.resp, fields.name], [resp, name], request);
  }
  assertEquals(await replies(client, "HELLO 3 OTHER a b"), [
    "ERR Syntax error in HELLO option 'OTHER'",
  ]);
});

Deno.test("AUTH takes a token with or without its user, and HELLO needs one", async () => {
  await using test = await openGuarded({ ann: {} });
  const answers = await replies(
    await test.client(),
    "HELLO 2",
    "AUTH bob ann",
    "AUTH ann ann",
    "AUTH ann",
  );
  assertEquals(answers.map((text) => text.split(" ")[0]), ["NOAUTH", "WRONGPASS", "OK", "OK"]);
});

Deno.test("there are 16 databases, and only the first in cluster mode", () => {
  assertEquals(["x", "-1", "0", "15", "16"].map(parseDatabase), [
    undefined,
    undefined,
    0,
    15,
    undefined,
  ]);
  const client = { isClusterMode: true };
  assertEquals(selectedDatabase(client, "0"), 0);
  assertThrows(() => selectedDatabase(client, "1"), CommandError, "not allowed in cluster mode");
});

Deno.test("PING replies like a message only to a subscribed RESP2 client", () => {
  const ping = (resp, subscriptionCount) =>
    ["PING", "PING a"].map((request) =>
      show(
        handle("respond", request, {
          client: { resp, subscriptionCount },
          context: { sentinel: {} },
        }),
      )
    );
  assertEquals(ping(2, 1), [["pong", ""], ["pong", "a"]]);
  assertEquals([ping(3, 1), ping(2, 0)], [["PONG", "a"], ["PONG", "a"]]);
});

Deno.test("RESET ends tracking and subscriptions, and QUIT the connection", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await replies(client, "HELLO 3", "CLIENT TRACKING ON");
  client.send("SUBSCRIBE c\r\n");
  assertEquals(await replies(client, "RESET", "CLIENT GETREDIR", "PUBLISH c m", "QUIT"), [
    "RESET",
    -1,
    0,
    "OK",
  ]);
  await client.closed;
});

Deno.test("a name in HELLO identifies a client that needs a standalone server", async () => {
  await using test = await TestRedisServer.openUnhurried();
  for (const [name, mode] of [["web(SE.Redis-v2.8)", "standalone"], ["web", "cluster"]]) {
    const hello = await (await test.client()).call("HELLO", 3, "SETNAME", name);
    assertEquals(hello.get("mode"), mode);
  }
});
