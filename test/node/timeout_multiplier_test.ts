// Tests of the scaling of failure timeouts with the number of replicas per node.

import { assertEquals } from "@std/assert";
import { timeoutMultiplier } from "../../src/node/timeout_multiplier.ts";
import { createMembers } from "./fake_members.ts";

Deno.test("timeouts triple above 128 replicas per voting member", () => {
  const members = createMembers("abcde", { e: { role: "read-replica" } });
  const multiplier = (length, replication) =>
    timeoutMultiplier({ members, replication, partitions: { length } });
  assertEquals([multiplier(256, 2), multiplier(257, 2)], [1, 3]);
  assertEquals([multiplier(128, 5), multiplier(129, 5)], [1, 3]);
});
