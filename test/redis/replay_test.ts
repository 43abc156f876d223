// Tests writes that are retried after a failover. Their results come from the idempotency table,
// which omits the records that they read.

import { assertEquals, assertMatch } from "@std/assert";
import { decodeWriteResponse, encodeJsonResponse } from "../../src/node/peer/peer_codec.ts";
import { failureOf } from "../http/fake_node.ts";
import { replies } from "./client.ts";
import { TestRedisServer } from "./harness.ts";

/** Makes the node apply the next write, run `meanwhile`, and return the result of a retry. */
function replayNextWrite({ node }: TestRedisServer, meanwhile = async () => {}): void {
  const { write } = node;
  node.write = async (...request) => {
    node.write = write;
    await write.apply(node, request);
    await meanwhile();
    return await write.apply(node, request);
  };
}

const LONG = "v".repeat(5000);

Deno.test("reads batched with a replayed write return the values that they read", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  await client.pipeline([["SET", "long", LONG, "PX", 5000], ["HSET", "h", "f", 1]]);
  replayNextWrite(test);
  assertEquals(await replies(client, "SET k v", "GET k", "GET none"), ["OK", "v", null]);
  replayNextWrite(test);
  const reads = ["GET long", "EXISTS long", "STRLEN long", "PTTL long", "TYPE h", "MGET k none"];
  assertEquals(
    (await replies(client, "MULTI", ...reads, "INCR n", "EXEC")).at(-1),
    [LONG, 1, 5000, 5000, "hash", ["v", null], 1],
  );
});

Deno.test("a replayed read returns the original value if the key has changed since", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await client.call("SET", "k", "old");
  replayNextWrite(test, async () => void await other.call("SET", "k", "other"));
  assertEquals(
    await replies(client, "GET k", "SET k a", "GET k", "DEL k", "GET k", "SET k b", "GET k"),
    ["old", "OK", "a", 1, null, "OK", "b"],
  );
  replayNextWrite(test);
  assertEquals(await replies(client, "SET k a", "GET k", "SET k b"), ["OK", "a", "OK"]);
});

Deno.test("a replayed read whose value is lost returns UNKNOWN instead of nil, and other commands succeed", async () => {
  await using test = await TestRedisServer.open();
  const [client, other] = [await test.client(), await test.client()];
  await client.call("SET", "k", LONG);
  test.node.eventsOutage = () => Promise.resolve(failureOf("history-gone"));
  replayNextWrite(test, async () => void await other.call("DEL", "k"));
  const [read, count] = await replies(client, "GET k", "INCR n");
  assertMatch(String(read), /^UNKNOWN /);
  assertEquals(count, 1);
});

Deno.test("a replayed transaction returns a value that it deleted, without any history", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  await client.call("SET", "k", LONG);
  test.node.eventsOutage = () => Promise.resolve(failureOf("history-gone"));
  replayNextWrite(test);
  assertEquals((await replies(client, "MULTI", "GET k", "DEL k", "EXEC")).at(-1), [LONG, 1]);
});

Deno.test("records that a leader of an older release omits are marked on arrival", () => {
  const resultWith = (results: unknown[]): unknown => ({
    ok: true,
    applied: { result: { kind: "txn", results } },
  });
  const sent = resultWith([
    { kind: "get", revision: 3 },
    { kind: "get", revision: 0 },
    { kind: "put", revision: 5, previous: { revision: 4 } },
    { kind: "put", revision: 5 },
  ]);
  assertEquals(
    decodeWriteResponse(encodeJsonResponse(sent)),
    resultWith([
      { kind: "get", revision: 3, omitted: true },
      { kind: "get", revision: 0 },
      { kind: "put", revision: 5, previous: { revision: 4, omitted: true } },
      { kind: "put", revision: 5 },
    ]),
  );
});
