// Tests that a TTL moves between partitions as a duration if their times differ.

import { assertAlmostEquals, assertEquals } from "@std/assert";
import { PartitionTimes } from "../../../src/redis/keyspace/partition_times.ts";
import { TestRedisServer } from "../harness.ts";

Deno.test("a request computes in the latest time, and ignores differences that delays explain", () => {
  const times = new PartitionTimes();
  times.add(1, { timeMs: 1000, sentMs: 0, receivedMs: 10 });
  times.add(2, { timeMs: 9000, sentMs: 0, receivedMs: 10 });
  times.add(3, { timeMs: 8600, sentMs: -500, receivedMs: 10 });
  assertEquals([times.timeMs, [1, 2, 3].map((one) => times.skewMs(one))], [8600, [-8000, 0, 0]]);
  times.add(4, { timeMs: 12_000, sentMs: 3000, receivedMs: 3010 });
  assertAlmostEquals(times.skewMs(4), 0);
});

const CARRY = "redis.call('SET', KEYS[2], 1, 'PX', redis.call('PTTL', KEYS[1]))";
const LINGER = "for i = 1, 2500 do redis.call('PING') end";

Deno.test("a TTL keeps its length between partitions whose times differ", async () => {
  const requests = [
    ["RENAME"],
    ["COPY"],
    ["EVAL", CARRY, 2],
    ["EVAL", `${LINGER} ${CARRY}`, 2],
    ["EVAL", `${LINGER} redis.call('RENAME', KEYS[1], KEYS[2])`, 2],
  ];
  for (const [from, to] of [["k", "far"], ["far", "k"]]) {
    for (const request of requests) {
      await using test = await TestRedisServer.openUnhurried();
      const { node } = test;
      const client = await test.client();
      // Only the partition that is written takes on this time.
      node.timeMs = 100_000;
      await client.call("SET", "far:clock", 1);
      node.timeMs = 0;
      await client.call("SET", from, 1, "EX", 60);
      await client.call(...request, from, to);
      assertEquals(await client.call("PTTL", to), 60_000, `${request} ${from} ${to}`);
    }
  }
});
