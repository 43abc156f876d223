// Tests that a script commits although the keys that it reads keep expiring.

import { assert, assertEquals } from "@std/assert";
import { meterCpu } from "../../world/cpu_meter.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

/** Counts the live keys, and stores the count. */
const COUNT = `local count = 0
  for i = 0, ARGV[1] - 1 do count = count + redis.call('EXISTS', 'cached:' .. i) end
  redis.call('SET', 'count', count)
  return count`;
const KEY_COUNT = 600;
const FIRST_EXPIRY_MS = 200;
const INTERVAL_MS = 60;

for (const [partitions, nodeIndex] of [[1, 0], [1, 1], [3, 2]]) {
  Deno.test(`a script over expiring keys of ${partitions} partitions commits at node ${nodeIndex}`, async () => {
    await withIdleCluster({ nodes: 3, partitions, redis: true }, async (cluster) => {
      const user = await RedisUser.connect(cluster, cluster.nodes[nodeIndex]);
      await user.transaction(Array.from(
        { length: KEY_COUNT },
        (_, i) => ["SET", `cached:${i}`, 1, "PX", FIRST_EXPIRY_MS + i * INTERVAL_MS],
      ));
      await cluster.run(FIRST_EXPIRY_MS);
      const keys = Array.from({ length: KEY_COUNT }, (_, i) => `cached:${i}`);
      const before = await user.call("EXISTS", ...keys) as number;
      let count: unknown;
      {
        using _ = meterCpu(cluster.scheduler);
        count = await user.call("EVAL", COUNT, 0, KEY_COUNT);
      }
      const after = await user.call("EXISTS", ...keys) as number;
      assert(after <= Number(count) && Number(count) <= before, `${before}, ${count}, ${after}`);
      assert(before - after < 50, `${before - after} keys expired before the script ended`);
      assertEquals(await user.call("GET", "count"), String(count));
    });
  });
}
