// Tests commands such as MSET and MGET, which run as one part per partition. Each part must be
// atomic, and the reply must not deny the effect of any part.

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
