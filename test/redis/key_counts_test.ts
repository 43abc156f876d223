// Tests the cached key counts that INFO reports.

import { assertEquals } from "@std/assert";
import { KeyCounts } from "../../src/redis/key_counts.ts";
import { failureOf, FakeNode } from "../http/fake_node.ts";
import { ManualClock } from "./harness.ts";

Deno.test("key counts are cached for five seconds, and survive a failed scan", async () => {
  const [node, clock] = [new FakeNode(), new ManualClock()];
  const counts = new KeyCounts(node, clock, 1000);
  await Promise.all([counts.count(), counts.count()]);
  assertEquals(node.pages.length, node.partitions.length);
  const countAfterPut = async (nowMs: number) => {
    const key = `redis-select-15/${clock.nowMs = nowMs}`;
    node.applyAt(key, { kind: "put", key, value: new Uint8Array(1), contentType: "x" });
    await counts.count();
    return counts.all[15].keys;
  };
  assertEquals([await countAfterPut(4999), await countAfterPut(5000)], [0, 2]);
  node.nextFailure = failureOf("no-leader");
  assertEquals([await countAfterPut(10_000), await countAfterPut(15_000)], [2, 4]);
});
