// Tests commands such as MSET and MGET, which run as one part per partition. Each part must be
// atomic, and the reply must not deny the effect of any part. No other command may be divided.

import { assertEquals, assertRejects } from "@std/assert";
import { READ_RECORDS_MAX, TXN_OPERATIONS_MAX } from "../../src/base/limits.ts";
import { failureOf } from "../http/fake_node.ts";
import { TestRedisServer } from "./harness.ts";

for (const outcomes of [["none", "unknown"], ["unknown", "none"]] as const) {
  Deno.test(`MSET returns UNKNOWN if its parts have the outcomes ${outcomes.join(", ")}`, async () => {
    await using test = await TestRedisServer.open();
    test.node.isLeader = false;
    const client = await test.client();
    const failures = outcomes.map((outcome) => failureOf("timeout", outcome));
    test.node.write = () => Promise.resolve(failures.shift() ?? failureOf("no-leader"));
    await assertRejects(() => client.call("MSET", "a", 1, "far", 2), Error, "UNKNOWN");
    await assertRejects(() => client.call("MSET", "a", 1, "far", 2), Error, "CLUSTERDOWN");
  });
}

Deno.test("DEL returns UNKNOWN if one part is applied and the other has too many conflicts", async () => {
  await using test = await TestRedisServer.open();
  const { node } = test;
  const client = await test.client();
  await client.call("MSET", "a", 1, "far", 2);
  // Every transaction on the partition of `a` fails a comparison.
  const write = node.write.bind(node);
  node.write = (command, ...rest) => {
    const conflicts = command.kind === "txn" &&
      command.then.some((operation) => "key" in operation && operation.key.includes("{a}"));
    const compares = [{ target: "exists", key: "{a}none", exists: true }] as const;
    return write(conflicts ? { ...command, compares } : command, ...rest);
  };
  // The collection command makes its partition execute the deletion optimistically.
  const remove = async (...keys: string[]) => {
    const [, reply] = await client.pipeline([["SADD", "{a}set", "m"], ["DEL", ...keys]]);
    return (reply as Error).message.split(" ")[0];
  };
  await client.call("SET", "{a}key", 1);
  assertEquals(await remove("{a}key"), "TRYAGAIN");
  assertEquals(await remove("{a}key", "far"), "UNKNOWN");
  assertEquals(await client.call("MGET", "{a}key", "far"), ["1", null]);
});

Deno.test("MGET reads one state, whatever the size of its values and of the reads before it", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const value = "x".repeat(700_000);
  await client.call("MSET", "{t}a", value, "{t}b", value, "{t}c", value);
  const reads: (readonly string[])[] = [];
  const readMany = test.node.readMany.bind(test.node);
  test.node.readMany = async (partition, query, options) => {
    const response = await readMany(partition, query, options);
    if (response.ok) reads.push(query.keys);
    return response;
  };
  for (const keys of [["{t}a", "{t}b", "{t}c"], ["{t}x", "{t}y", "{t}z"]]) {
    for (const count of [0, 2, READ_RECORDS_MAX - 2]) {
      const before = Array(count).fill(["GET", count === 2 ? "{t}a" : "{t}none"]);
      await client.pipeline([...before, ["MGET", ...keys]]);
      assertEquals(reads.at(-1)!.slice(-3), keys, `after ${count} reads`);
    }
  }
});

Deno.test("MSET is one transaction even if the pipeline before it almost fills one", async () => {
  await using test = await TestRedisServer.open();
  test.node.isLeader = false;
  const client = await test.client();
  const pairs = (count: number) => Array.from({ length: count }, (_, i) => [`{t}${i}`, 1]).flat();
  await client.pipeline([["MSET", ...pairs(TXN_OPERATIONS_MAX - 1)], ["MSET", ...pairs(3)]]);
  assertEquals(
    test.node.writes.map(({ command }) => command.kind === "txn" && command.then.length),
    [TXN_OPERATIONS_MAX - 1, 3],
  );
});

Deno.test("a connection reads the large parts of an MGET one partition at a time", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const value = "x".repeat(700_000);
  const keys = ["{a}1", "{a}2", "{far}1", "{far}2"];
  assertEquals(new Set(keys.map((key) => test.node.partitionOf(key))).size, 2);
  for (const key of keys) await client.call("SET", key, value);
  let [inFlight, inFlightMax] = [0, 0];
  const readMany = test.node.readMany.bind(test.node);
  test.node.readMany = async (partition, query, options) => {
    if (query.sizeBytesMax !== undefined) return await readMany(partition, query, options);
    inFlightMax = Math.max(inFlightMax, ++inFlight);
    await new Promise((resolve) => setTimeout(resolve, 5));
    return await readMany(partition, query, options).finally(() => inFlight--);
  };
  assertEquals(await client.call("MGET", ...keys), keys.map(() => value));
  assertEquals(inFlightMax, 1);
});

Deno.test("MGET is not divided to get past a damaged value, which may be repaired meanwhile", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  const readMany = test.node.readMany.bind(test.node);
  test.node.readMany = () => {
    test.node.readMany = readMany;
    return Promise.resolve(failureOf("value-damaged"));
  };
  await assertRejects(() => client.call("MGET", "{t}a", "{t}b"));
  assertEquals(await client.call("MGET", "{t}a", "{t}b"), [null, null]);
});

Deno.test("MULTI is one transaction even if it starts with more reads than one batch holds", async () => {
  await using test = await TestRedisServer.openUnhurried();
  test.node.isLeader = false;
  const client = await test.client();
  const reads = Array.from({ length: READ_RECORDS_MAX + 1 }, (_, i) => ["GET", `{t}${i}`]);
  await client.pipeline([["MULTI"], ...reads, ["SET", "{t}written", 1], ["EXEC"]]);
  assertEquals(
    test.node.writes.map(({ command }) => command.kind === "txn" && command.then.length),
    [reads.length + 1],
  );
});

Deno.test("SUNION reads one state even if it has more keys than one batch holds", async () => {
  await using test = await TestRedisServer.openUnhurried();
  test.node.isLeader = false;
  const [client, other] = [await test.client(), await test.client()];
  const keys = Array.from({ length: READ_RECORDS_MAX + 1 }, (_, i) => `{t}${i}`);
  await client.call("SADD", keys[0], "first");
  await client.call("SADD", keys.at(-1)!, "last");
  const readMany = test.node.readMany.bind(test.node);
  let deleted: Promise<unknown> | undefined;
  test.node.readMany = async (...request) => {
    test.node.readMany = readMany;
    const response = await readMany(...request);
    await (deleted = other.call("DEL", keys[0], keys.at(-1)!));
    return response;
  };
  const members = (await client.call("SUNION", ...keys) as string[]).sort();
  assertEquals(members, members.length === 0 ? [] : ["first", "last"]);
  assertEquals(await deleted, 2);
});
