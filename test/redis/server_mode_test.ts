// Tests the mode that the plain port reports, by which tools choose a standalone or cluster client.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { replies, type TestClient } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

async function readClaims(client: TestClient, database: number): Promise<unknown[]> {
  const requests = ["INFO", "HELLO 2", "CONFIG GET cluster-enabled", "CLUSTER INFO"];
  const [, info, hello, setting, state] = await replies(client, `SELECT ${database}`, ...requests);
  return [
    String(info).match(/redis_mode:\w+|cluster_enabled:\d/g),
    (hello as unknown[])[9],
    (setting as unknown[])[1],
    String(state).split(/[:\r]/)[0],
  ];
}

Deno.test("a connection is told of a standalone server while it uses a database other than 0", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  assertEquals(await readClaims(client, 3), [
    ["redis_mode:standalone", "cluster_enabled:0"],
    "standalone",
    "no",
    "ERR This instance has cluster support disabled",
  ]);
  assertEquals(await readClaims(client, 0), [
    ["redis_mode:cluster", "cluster_enabled:1"],
    "cluster",
    "yes",
    "cluster_state",
  ]);
});

Deno.test("the table name of a subcommand is not a command name", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (const reply of await replies(client, "CONFIG|GET port port", "client|id x", "CLIENT|ID")) {
    assertStringIncludes(String(reply), "ERR unknown command");
  }
});
