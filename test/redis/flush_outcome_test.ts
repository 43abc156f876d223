// Checks the outcome that FLUSHDB reports when partitions fail in different ways.

import { assertRejects } from "@std/assert";
import { failureOf } from "../http/fake_node.ts";
import { TestRedisServer } from "./harness.ts";

Deno.test("FLUSHDB returns UNKNOWN if one partition rejects it and another may have applied it", async () => {
  await using test = await TestRedisServer.open();
  const client = await test.client();
  for (const key of ["a", "far"]) await client.call("SET", key, "x");
  const failures = [failureOf("no-leader"), failureOf("timeout", "unknown")];
  test.node.clear = () => Promise.resolve(failures.shift() ?? failureOf("no-leader"));
  await assertRejects(() => client.call("FLUSHDB"), Error, "UNKNOWN");
  await assertRejects(() => client.call("FLUSHDB"), Error, "CLUSTERDOWN");
});
