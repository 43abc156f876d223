// Checks the outcome that a command reports when its parts in different partitions end differently.

import { assertEquals, assertRejects } from "@std/assert";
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
