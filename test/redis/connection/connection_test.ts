// Tests the lifecycle of a Redis connection: authentication, reply order, failures, MULTI and
// shutdown.

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import type { Principal } from "../../../src/auth/mod.ts";
import type { Access } from "../../../src/redis/mod.ts";
import { ServerError } from "../../../src/redis_data/resp/reply_parser.ts";
import { failureOf } from "../../http/fake_node.ts";
import { encodeRequest } from "../client.ts";
import { ManualClock, TestRedisServer } from "../harness.ts";
import { MemoryNetwork } from "../memory_network.ts";

function createPrincipal(name: string, more: Partial<Principal> = {}): Principal {
  return {
    name,
    roles: new Set(["read", "write"]),
    prefixes: undefined,
    requestsPerSecond: undefined,
    concurrency: undefined,
    ...more,
  };
}

function guarded(holders: Record<string, Principal>): Access {
  return {
    requiresAuth: () => true,
    find: (token) => holders[token],
    begin: () => undefined,
    end: () => {},
  };
}

async function assertErrorReply(promise: Promise<unknown>, text: string): Promise<void> {
  const error = await assertRejects(() => promise, ServerError);
  assertEquals(error.message, text);
}

Deno.test("commands require a token and are restricted to its roles and key prefixes", async () => {
  const holders = {
    all: createPrincipal("ann"),
    reader: createPrincipal("bob", { roles: new Set(["read"]) }),
    some: createPrincipal("cid", { prefixes: ["a:"] }),
  };
  await using test = await TestRedisServer.open({ access: guarded(holders) });
  const client = await test.client();
  await assertErrorReply(client.call("GET", "a"), "NOAUTH Authentication required.");
  await assertErrorReply(
    client.call("AUTH", "wrong"),
    "WRONGPASS invalid username-password pair or user is disabled.",
  );
  await assertErrorReply(
    client.call("AUTH", "ann", "reader"),
    "WRONGPASS invalid username-password pair or user is disabled.",
  );
  assertEquals(await client.call("AUTH", "ann", "all"), "OK");
  assertEquals(await client.call("SET", "a", 1), "OK");
  await assertErrorReply(
    client.call("CLIENT", "KILL", "ID", 1),
    "NOPERM this user has no permissions to run the 'client|kill' command",
  );
  assertEquals(await client.call("AUTH", "reader"), "OK");
  assertEquals(await client.call("GET", "a"), "1");
  await assertErrorReply(
    client.call("SET", "a", 2),
    "NOPERM this user has no permissions to run the 'set' command",
  );
  assertEquals(await client.call("AUTH", "default", "some"), "OK");
  assertEquals(await client.call("SET", "a:1", 1), "OK");
  await assertErrorReply(
    client.call("MGET", "a:1", "a"),
    "NOPERM this user has no permissions to access one of the keys used as arguments",
  );
  assertEquals(await client.call("KEYS", "*"), ["a:1"]);
  Reflect.deleteProperty(holders, "some");
  await assertErrorReply(client.call("GET", "a:1"), "NOAUTH Authentication required.");
});

Deno.test("HELLO authenticates and selects the protocol in one command", async () => {
  await using test = await TestRedisServer.open({ access: guarded({ t: createPrincipal("ann") }) });
  const client = await test.client();
  const error = await assertRejects(() => client.call("HELLO", 3), ServerError);
  assertStringIncludes(error.message, "NOAUTH HELLO must be called");
  const hello = await client.call("HELLO", 3, "AUTH", "default", "t", "SETNAME", "me");
  assert(hello instanceof Map && hello.get("proto") === 3);
  assertEquals(await client.call("CLIENT", "GETNAME"), "me");
});

Deno.test("replies are sent in request order, even if some commands take longer", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const replies = await client.pipeline([
    ["SET", "a", "1"],
    ["PING"],
    ["GET", "a"],
    ["SCAN", "0"],
    ["GET"],
    ["SET", "far", "2"],
    ["MGET", "far", "a"],
    ["DEL", "a", "far", "none"],
    ["ECHO", "end"],
  ]);
  assertEquals(replies.slice(0, 4), ["OK", "PONG", "1", ["0", ["a"]]]);
  assert(replies[4] instanceof ServerError);
  assertEquals(replies.slice(5), ["OK", ["2", "1"], 2, "end"]);
});

Deno.test("CLIENT REPLY SKIP and OFF suppress replies", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  client.send("CLIENT REPLY SKIP\r\nPING 1\r\nPING 2\r\n");
  assertEquals(await client.reply(), "2");
  client.send("CLIENT REPLY OFF\r\nPING 3\r\nCLIENT REPLY ON\r\nPING 4\r\n");
  assertEquals([await client.reply(), await client.reply()], ["OK", "4"]);
});

Deno.test("a connection that sends an HTTP request is closed before any command runs", async () => {
  await using test = await TestRedisServer.open();
  for (
    const text of [
      "POST / HTTP/1.1\r\nHost: x\r\n\r\nSET a 1\r\n",
      "GET / HTTP/1.1\r\nHost: x\r\nSET a 1\r\n",
    ]
  ) {
    const client = await test.client();
    client.send(text);
    await client.closed;
  }
  assertEquals(await (await test.client()).call("GET", "a"), null);
});

Deno.test("commands pipelined after a rejected write are rejected too", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  test.node.nextFailure = failureOf("no-leader");
  const count = 3000; // This is more than one batch.
  const replies = await client.pipeline(Array.from({ length: count }, (_, i) => ["SET", "a", i]));
  const texts = replies.map((reply) => reply instanceof ServerError ? reply.message : reply);
  assertEquals(new Set(texts), new Set(["CLUSTERDOWN because of no-leader"]));
  assertEquals(await client.call("GET", "a"), null);
  assertEquals(await client.call("SET", "a", "later"), "OK");
});

Deno.test("a write with an unknown outcome returns an UNKNOWN error", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  test.node.nextFailure = failureOf("timeout", "unknown");
  const error = await assertRejects(() => client.call("SET", "a", 1), ServerError);
  assertEquals(error.message.split(" ")[0], "UNKNOWN");
});

Deno.test("graceful shutdown replies to all received commands, then closes the connections", async () => {
  const test = await TestRedisServer.open();
  const client = await test.client();
  const idle = await test.client();
  await idle.call("PING");
  const replies = client.pipeline(Array.from({ length: 2500 }, (_, i) => ["SET", `k${i % 7}`, i]));
  await new Promise((resolve) => setTimeout(resolve)); // The first commands start.
  await test.server.stop(5000);
  const texts = new Set(
    (await replies).map((reply) => reply instanceof Error ? reply.message : reply),
  );
  assertEquals(texts, new Set(["OK"]));
  await Promise.all([client.closed, idle.closed]);
});

Deno.test("a client that stops reading, or stalls within a large request, is disconnected after 30 s", async () => {
  const clock = new ManualClock({ holdsTimers: true });
  await using test = await TestRedisServer.open({ clock });
  const write = async (text: string) => {
    const connection = await test.network.dial("127.0.0.1:1");
    const resume = MemoryNetwork.stall(connection);
    await connection.write(new TextEncoder().encode(text));
    return { connection, resume };
  };
  const stalled = [
    await write(encodeRequest(["PING"])),
    await write("*2\r\n$4\r\nECHO\r\n$9000000\r\n" + "x".repeat(1_000_000)),
  ];
  const other = await test.client();
  assertEquals(await other.call("ECHO", "x".repeat(500_000)), "x".repeat(500_000));
  clock.advanceSync(29_000);
  assertEquals(await other.call("PING"), "PONG");
  assertEquals([...test.door.clients()].length, 3);
  clock.advanceSync(6_000);
  for (const { connection, resume } of stalled) {
    resume();
    assertEquals(await connection.read(new Uint8Array(10)), null);
  }
  assertEquals(await other.call("PING"), "PONG");
});

Deno.test("the frontend retries a write that a leader change discarded", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  test.node.nextFailure = failureOf("unavailable");
  assertEquals(await client.call("INCR", "a"), 1);
  assertEquals(await client.call("CLIENT", "HELP") instanceof Array, true);
});

Deno.test("commands in a transaction read the transaction's earlier writes", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.pipeline([["SET", "a", "5", "EX", 100], ["SET", "b", "text"], ["MULTI"]]);
  const queued = await client.pipeline([
    ["INCRBY", "a", 2],
    ["INCRBYFLOAT", "a", "0.5"],
    ["RENAME", "a", "c"],
    ["GET", "c"],
    ["INCR", "b"],
    ["COPY", "c", "b"],
    ["COPY", "c", "b", "REPLACE"],
    ["APPEND", "b", "!"],
    ["RENAME", "none", "x"],
    ["PING"],
  ]);
  assertEquals(new Set(queued), new Set(["QUEUED"]));
  const replies = await client.call("EXEC") as unknown[];
  const shown = replies.map((reply) => reply instanceof ServerError ? reply.message : reply);
  assertEquals(shown, [
    7,
    "7.5",
    "OK",
    "7.5",
    "ERR value is not an integer or out of range",
    0,
    1,
    4,
    "ERR no such key",
    "PONG",
  ]);
  assertEquals(await client.call("MGET", "a", "b", "c"), [null, "7.5!", "7.5"]);
  assertEquals(await client.call("TTL", "b"), 100);
});

Deno.test("a transaction may contain keyspace-wide commands, each as a separate step", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SET", "old", 1);
  const transaction = [
    ["MULTI"],
    ["SET", "a", 1],
    ["DBSIZE"],
    ["FLUSHALL"],
    ["SET", "b", 2],
    ["APPEND", "b", "3"],
    ["KEYS", "*"],
    ["EVAL", "return 'done'", 0],
    ["EXEC"],
  ];
  assertEquals((await client.pipeline(transaction)).at(-1), [
    "OK",
    2,
    "OK",
    "OK",
    2,
    ["b"],
    "done",
  ]);
  await client.call("WATCH", "b");
  await (await test.client()).call("SET", "b", 3);
  const watched = await client.pipeline([["MULTI"], ["FLUSHALL"], ["EXEC"]]);
  assertEquals(watched.at(-1), null);
  assertEquals(await client.call("GET", "b"), "3");
});

Deno.test("a command that Redis forbids inside MULTI is rejected when it is queued", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const replies = await client.pipeline([["MULTI"], ["SET", "a", 1], ["SAVE"], ["EXEC"]]);
  const shown = replies.map((reply) => reply instanceof ServerError ? reply.message : reply);
  assertEquals(shown, [
    "OK",
    "QUEUED",
    "ERR Command not allowed inside a transaction",
    "EXECABORT Transaction discarded because of previous errors.",
  ]);
  assertEquals(await client.call("EXISTS", "a"), 0);
});

Deno.test("INFO reports the memory limit, and CONFIG SET accepts an immutable setting's current value", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const info = String(await client.call("INFO", "memory"));
  assertStringIncludes(info, "maxmemory:400000000\r\nmaxmemory_human:381.47M\r\n");
  assertEquals(await client.call("CONFIG", "SET", "appendonly", "yes"), "OK");
  await assertErrorReply(
    client.call("CONFIG", "SET", "appendonly", "no"),
    "ERR CONFIG SET failed (possibly related to argument 'appendonly') - can't set immutable config",
  );
});

Deno.test("commands reject values above the cluster's size limit", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const long = "x".repeat(test.node.valueSizeBytesMax + 1);
  const error = "ERR string exceeds maximum allowed size (proto-max-bulk-len): " +
    `the limit is ${test.node.valueSizeBytesMax} bytes (--value-size-max)`;
  await assertErrorReply(client.call("SET", "a", long), error);
  const huge = await client.call("SET", "a", "x".repeat(17_000_000)).catch((error) => error);
  assertStringIncludes(huge.message, "bytes for a value (--value-size-max)");
  await assertErrorReply(client.call("GETSET", "a", long), error);
  await assertErrorReply(client.call("APPEND", "a", long), error.split(":")[0]);
  const replies = await client.pipeline([
    ["MULTI"],
    ["MSET", "a", long, "b", 1],
    ["INCR", "n"],
    ["EXEC"],
  ]);
  const [first, second] = replies.at(-1) as unknown[];
  assertEquals([(first as Error).message, second], [error, 1]);
  assertEquals(await client.call("EXISTS", "a", "b"), 0);
});

for (
  const request of [
    ["AUTH", "all"],
    ["HELLO", "2"],
    ["PUBSUB", "NUMPAT"],
    ["SCRIPT", "LOAD", "return 1"],
    ["CLIENT", "TRACKING", "OFF"],
  ]
) {
  Deno.test(`${request.slice(0, 2).join(" ")} inside MULTI keeps the transaction atomic`, async () => {
    await using test = await TestRedisServer.open({
      access: guarded({ all: createPrincipal("ann") }),
    });
    const client = await test.client();
    await client.call("AUTH", "all");
    const exec = async (...requests: (string | number)[][]) =>
      (await client.pipeline([["MULTI"], ...requests, ["EXEC"]])).at(-1);
    const alone = await client.call(...request);
    assertEquals(await exec(["INCR", "n"], request, ["INCR", "n"], ["ECHO", "e"]), [
      1,
      alone,
      2,
      "e",
    ]);

    // The last command exceeds the reply limit, which must also undo the first.
    await client.call("SADD", "set", "m".repeat(500_000));
    const failed = await exec(["INCR", "n"], request, ["SRANDMEMBER", "set", -1000]);
    assert(failed instanceof ServerError, `${failed}`);
    assertEquals(await client.call("GET", "n"), "2");
  });
}

Deno.test("AUTH inside MULTI takes effect after the transaction, and not if it aborts", async () => {
  const holders = {
    all: createPrincipal("ann"),
    reader: createPrincipal("bob", { roles: new Set(["read"]) }),
  };
  await using test = await TestRedisServer.open({ access: guarded(holders) });
  const client = await test.client();
  const transaction = [["MULTI"], ["AUTH", "reader"], ["INCR", "n"], ["EXEC"]];
  await client.pipeline([["AUTH", "all"], ["WATCH", "n"], ["SET", "n", 1]]);
  assertEquals((await client.pipeline(transaction)).at(-1), null);
  assertEquals((await client.pipeline(transaction)).at(-1), ["OK", 2]);
  await assertRejects(() => client.call("INCR", "n"), ServerError, "NOPERM");
});

Deno.test("a transaction can run a script that it has loaded", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
  const replies = await client.pipeline([
    ["MULTI"],
    ["SCRIPT", "LOAD", "return 1"],
    ["EVALSHA", digest, 0],
    ["EXEC"],
  ]);
  assertEquals(replies.at(-1), [digest, 1]);
});
