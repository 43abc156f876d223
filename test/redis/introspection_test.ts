// Tests introspection (INFO, CLIENT, COMMAND) and argument parsing for compatibility with Redis.

import { assertEquals, assertMatch } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import type { TestClient } from "./client.ts";
import { ManualClock, TestRedisServer } from "./harness.ts";

/** Returns the fields of one INFO section. */
async function infoOf(client: TestClient, section: string): Promise<Record<string, string>> {
  const lines = String(await client.call("INFO", section)).split("\r\n").slice(1, -1);
  return Object.fromEntries(lines.map((line) => line.split(":")));
}

Deno.test("INFO reports keys per database, hits, misses and rates", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  const client = await test.client();
  assertEquals(await infoOf(client, "keyspace"), {});
  const view = test.node.cluster();
  test.node.cluster = () => ({ ...view, partitions: [{ ...view.partitions[0], keys: 3 }] });
  await client.pipeline([["MSET", "a", 1, "b", 1], ["MGET", "a", "b", "none"], ["HGET", "h", "f"]]);
  await client.pipeline([["SELECT", 3], ["SET", "a", 1], ["SELECT", 0]]);
  clock.nowMs = 10_000;
  const stats = await infoOf(client, "stats");
  assertEquals([stats.keyspace_hits, stats.keyspace_misses], ["2", "2"]);
  assertEquals([stats.total_commands_processed, stats.instantaneous_ops_per_sec], ["8", "1"]);
  assertMatch(stats.total_net_input_bytes, /^\d{3}$/);
  assertMatch(stats.instantaneous_output_kbps, /^0\.\d\d$/);
  assertEquals(await infoOf(client, "keyspace"), {
    db0: "keys=2,expires=0,avg_ttl=0",
    db3: "keys=1,expires=0,avg_ttl=0",
  });
});

Deno.test("client IDs stay unique after CONFIG RESETSTAT", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  assertEquals(await client.call("CONFIG", "RESETSTAT"), "OK");
  const third = await test.client();
  const ids = await Promise.all([client, other, third].map((one) => one.call("CLIENT", "ID")));
  assertEquals(new Set(ids).size, 3);
  assertEquals((await infoOf(client, "stats")).total_connections_received, "1");
});

Deno.test("CLIENT LIST has all of Redis's fields and distinguishes subscribers", async () => {
  await using test = await TestRedisServer.open();
  const [client, other, listener] = [await test.client(), await test.client(), await test.client()];
  listener.send("SUBSCRIBE a b\r\n");
  await until(
    "the client is subscribed",
    2000,
    async () => String(await client.call("CLIENT", "LIST", "TYPE", "pubsub")).includes(" sub=2 "),
  );
  await client.call("SELECT", 2);
  await client.call("MULTI");
  const shown = String(await other.call("CLIENT", "LIST", "TYPE", "normal"));
  assertEquals(shown.split("\n").length, 3);
  // These are the field names of Redis 7.0.
  const names =
    "id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem " +
    "multi-mem rbs rbp obl oll omem tot-mem events cmd user redir resp";
  const [line] = shown.split("\n");
  assertEquals(
    line.split(" ").map((field) => field.split("=")[0]).join(" ").slice(0, names.length),
    names,
  );
  assertMatch(line, / flags=x db=2 sub=0 .* multi=0 /);
  await client.call("DISCARD");

  assertEquals(await client.call("CLIENT", "KILL", "TYPE", "normal"), 1);
  assertEquals(await client.call("PUBLISH", "a", "still there"), 1);
  assertEquals(await client.call("CLIENT", "KILL", "TYPE", "pubsub"), 1);
  await until(
    "the subscriber is disconnected",
    2000,
    async () => await client.call("PUBLISH", "a", "x") === 0,
  );
});

Deno.test("COMMAND INFO reports routing tips and ACL categories", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const reported = await client.call("COMMAND", "INFO", "dbsize", "blpop") as unknown[][];
  assertEquals(reported[0][7], ["request_policy:all_shards", "response_policy:agg_sum"]);
  assertEquals((reported[1][6] as string[]).includes("@blocking"), true);
});

Deno.test("EXEC with wrong arguments aborts a transaction, but a nested MULTI or WATCH does not", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const last = async (...requests: string[]) => {
    const replies = await client.pipeline(requests.map((request) => request.split(" ")));
    const reply = replies.at(-1);
    return reply instanceof Error ? reply.message : reply;
  };
  const cause = "wrong number of arguments for 'exec' command";
  assertEquals(
    await last("MULTI", "EXEC x"),
    `EXECABORT Transaction discarded because of: ${cause}`,
  );
  assertEquals(await last("EXEC"), "ERR EXEC without MULTI");
  assertEquals(await last("EXEC x"), `EXECABORT Transaction discarded because of: ${cause}`);
  // These commands fail when they execute, not when they are queued, so EXEC still succeeds.
  assertEquals(await last("MULTI", "MULTI", "WATCH a", "SET a 1", "EXEC"), ["OK"]);
});

Deno.test("floating-point arguments are parsed as in Redis", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  assertEquals(await client.call("INCRBYFLOAT", "f", "0x10"), "16");
  assertEquals(await client.call("ZADD", "z", "-0x10", "hex", "-0", "zero"), 2);
  assertEquals(await client.call("ZRANGE", "z", 0, -1, "WITHSCORES"), ["hex", "-16", "zero", "0"]);
  for (const score of ["1e400", "-1e400", "1e-400", "0x", "0x1g"]) {
    const error = await client.call("ZADD", "z", score, "a").catch(({ message }) => message);
    assertEquals(error, "ERR value is not a valid float", score);
  }
});

Deno.test("an expiry option may be repeated, and the last value wins", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  assertEquals(await client.call("SET", "a", 1, "EX", 0, "NX", "EX", 20), "OK");
  assertEquals(await client.call("TTL", "a"), 20);
  assertEquals(await client.call("GETEX", "a", "PX", 1, "PX", 30_000), "1");
  assertEquals(await client.call("TTL", "a"), 30);
  assertEquals(await client.call("SET", "a", 1, "KEEPTTL", "KEEPTTL"), "OK");
  assertEquals(await client.call("GETEX", "a", "PERSIST", "PERSIST"), "1");
  assertEquals(await client.call("TTL", "a"), -1);
  const wrong = [["EX", 1, "PX", 1], ["KEEPTTL", "EX", 1], ["EX", 1, "EX"], ["NX", "XX"]];
  for (const options of wrong) {
    const error = await client.call("SET", "a", 1, ...options).catch(({ message }) => message);
    assertEquals(error, "ERR syntax error", String(options));
  }
});
