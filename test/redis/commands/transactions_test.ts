// Tests how MULTI, DISCARD and rejected requests change a connection's transaction.

import { assertEquals, assertThrows } from "@std/assert";
import { REDIS_QUEUED_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { Client, NO_CONNECTION } from "../../../src/redis/client.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { abortMulti, queue } from "../../../src/redis/commands/transactions.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { failureOf } from "../../http/fake_node.ts";
import { replies } from "../client.ts";
import { defineExchanges } from "../exchanges.ts";
import { TestRedisServer } from "../harness.ts";
import { handle } from "./calls.ts";

/** Creates a client that watches a key and has sent MULTI. */
function begin({ isClusterMode = false } = {}) {
  const client = new Client(1, "a:1", "b:1", isClusterMode, 0, NO_CONNECTION);
  client.watched.set("k", { revision: 1, seenAt: 1 });
  handle("respond", "MULTI", { client });
  const { transaction } = client;
  const add = (...words) => queue(client, transaction, COMMAND_TABLE.find(words));
  return { client, transaction, add };
}

Deno.test(defineExchanges("the first WATCH lasts until EXEC, DISCARD or UNWATCH", [
  ["DISCARD", "error: ERR DISCARD without MULTI"],
  ["WATCH k", "OK"],
  ["SET k 1", "OK"],
  ["WATCH k", "OK"],
  ["MULTI", "OK"],
  ["EXEC", null],
  ["MULTI", "OK"],
  ["EXEC", []],
  ["WATCH k", "OK"],
  ["SET k 2", "OK"],
  ["MULTI", "OK"],
  ["DISCARD", "OK"],
  ["MULTI", "OK"],
  ["EXEC", []],
  ["WATCH k", "OK"],
  ["SET k 3", "OK"],
  ["UNWATCH", "OK"],
  ["MULTI", "OK"],
  ["EXEC", []],
]));

Deno.test("a rejected request breaks a transaction, and a rejected EXEC discards it", () => {
  const { client, transaction } = begin();
  assertEquals(abortMulti(client, "get", "ERR why"), "ERR why");
  assertEquals([client.transaction.isBroken, client.watched.size], [true, 1]);
  assertEquals(
    abortMulti(client, "EXEC", "ERR why"),
    "EXECABORT Transaction discarded because of: why",
  );
  assertEquals([client.transaction, client.watched.size, transaction.queued], [undefined, 0, []]);
});

Deno.test("EXEC aborts after a WATCH that has failed", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  test.node.nextFailure = failureOf("forbidden");
  const answers = await replies(client, "WATCH k", "MULTI", "EXEC");
  assertEquals(answers.map((text) => text.split(" ")[0]), ["NOPERM", "OK", "EXECABORT"]);
});

Deno.test("queued arguments may fill the size limit, and count for at least 16 bytes", () => {
  const { transaction, add } = begin();
  add("SET", "k", "x".repeat(REDIS_QUEUED_SIZE_BYTES_MAX - 3 * 16));
  add("PING");
  assertThrows(() => add("PING"), CommandError, "the transaction exceeds the limit");
  assertEquals(transaction.queued.length, 2);
});

Deno.test("a queued SELECT sets the database of later commands, except in cluster mode", () => {
  for (const [isClusterMode, expected] of [[false, [true, 3]], [true, [false, 0]]]) {
    const { transaction, add } = begin({ isClusterMode });
    add("GET", "5");
    assertEquals([transaction.selects, transaction.database], [false, 0]);
    add("SELECT", "3");
    add("SELECT", "99");
    assertEquals([transaction.selects, transaction.database], expected);
  }
});
