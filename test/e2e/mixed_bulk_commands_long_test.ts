// Commands that trim, expire or flush much data, on real replicas of this version and of 0.4.0.

import { assertEquals } from "@std/assert";
import { Redis } from "ioredis";
import { TestCluster } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { connect } from "../../src/client/mod.ts";
import { buildRelease, commitNamed } from "../support/earlier_version.ts";
import { compareStates } from "./state_hashes.ts";
import { times } from "../support/arrays.ts";

const WAIT_MS_MAX = 60_000;
const PARTITIONS = 2;
const commit = commitNamed("2b2d2866");

async function runAll(redis, commands) {
  for (const [error] of await redis.pipeline(commands).exec()) if (error) throw error;
}

async function runBulkCommands(redis, compare) {
  await redis.zadd("ranks", ...times(12_000, (i) => [i, `m${i}`]).flat());
  assertEquals(await redis.zremrangebyrank("ranks", 0, 1000), 1001);
  assertEquals(await redis.zremrangebyscore("ranks", 5000, 6199), 1200);
  assertEquals(await redis.zremrangebyrank("ranks", 100, 5099), 5000);

  await runAll(redis, [
    ...times(600, (i) => ["xadd", "jobs", `1-${i + 1}`, "job", i]),
    ["xgroup", "create", "jobs", "g", "0"],
    ...times(500, (i) => ["xreadgroup", "group", "g", `c${i}`, "count", 1, "streams", "jobs", ">"]),
    ["xack", "jobs", "g", "1-1", "1-2"],
    ["xautoclaim", "jobs", "g", "heir", 0, "0", "count", 20],
    ["xgroup", "delconsumer", "jobs", "g", "c100"],
  ]);
  assertEquals((await redis.xpending("jobs", "g"))[0], 497);

  await runAll(redis, times(3000, (i) => ["set", `brief${i}`, i, "px", 200]));
  await runAll(redis, times(3000, (i) => ["set", `lasting${i}`, i]));
  await until("the keys expire", WAIT_MS_MAX, async () => await redis.dbsize() === 3002);
  await compare();
  await redis.flushall();
  assertEquals(await redis.dbsize(), 0);
  await compare();
}

Deno.test({
  name: "trims, stream consumers, mass expiry and a flush leave old and new replicas equal",
  ignore: commit === undefined,
  async fn() {
    const dir = buildRelease(commit);
    const options = { nodes: 3, partitions: PARTITIONS, checkout: dir, redis: true };
    await using cluster = TestCluster.start(options);
    await cluster.ready(WAIT_MS_MAX);
    const { nodes } = cluster;
    const [upgraded, old] = nodes;
    await cluster.kill(upgraded);
    upgraded.checkout = undefined;
    cluster.spawn(upgraded);
    await cluster.ready(WAIT_MS_MAX);
    await using kv = await connect(nodes.map(({ http }) => http), { timeoutMs: WAIT_MS_MAX });
    // Each version executes the commands once, and leads one partition.
    await kv.admin.transfer(1, upgraded.name);
    await kv.admin.transfer(2, old.name);
    for (const node of [upgraded, old]) {
      const redis = new Redis(node.redis.plain, "127.0.0.1");
      await runBulkCommands(redis, () => compareStates(nodes, PARTITIONS, WAIT_MS_MAX))
        .finally(() => redis.disconnect());
    }
  },
});
