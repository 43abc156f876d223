// Tests time-dependent Redis commands at a follower whose estimate of partition time lags, because
// it restarted while the partition was idle.

import { assert, assertAlmostEquals, assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const IDLE_MS = 60_000;

async function atRestartedFollower(
  body: (follower: RedisUser, leader: RedisUser) => Promise<void>,
): Promise<void> {
  await withIdleCluster({ nodes: 3, partitions: 1, redis: true, seed: 1 }, async (cluster) => {
    const leads = cluster.leaderCounts();
    const leader = await RedisUser.connect(cluster, cluster.nodes.find((n) => leads[n.name] > 0)!);
    await leader.pipeline([
      ["HSET", "old", "f", 1],
      ["PEXPIRE", "old", IDLE_MS + 20_000],
      ["XADD", "jobs", "1-1", "f", 1],
      ["XGROUP", "CREATE", "jobs", "g", 0],
      ["XREADGROUP", "GROUP", "g", "a", "STREAMS", "jobs", ">"],
    ]);
    await cluster.run(IDLE_MS);
    const node = cluster.nodes.find(({ name }) => leads[name] === 0)!;
    node.crash();
    node.start();
    await cluster.settle();
    await body(await RedisUser.connect(cluster, node), leader);
  });
}

Deno.test("a TTL set at a restarted follower counts from the commit", () =>
  atRestartedFollower(async (follower, leader) => {
    assertEquals(await follower.transaction([["HSET", "k", "f", 1], ["EXPIRE", "k", 5]]), [1, 1]);
    assertAlmostEquals(await leader.call("PTTL", "k") as number, 5000, 200);
  }));

Deno.test("a restarted follower reports and compares a key's remaining TTL correctly", () =>
  atRestartedFollower(async (follower) => {
    const [, leftMs, isLater] = await follower.transaction([
      ["HLEN", "old"],
      ["PTTL", "old"],
      ["EXPIRE", "old", 30, "GT"],
    ]) as number[];
    assert(leftMs > 0 && leftMs <= 20_000, `${leftMs} ms are left`);
    assertEquals(isLater, 1);
  }));

Deno.test("stream IDs generated at a restarted follower use the leader's time", () =>
  atRestartedFollower(async (follower, leader) => {
    const first = parseInt(await follower.call("XADD", "a", "*", "f", 1) as string);
    assertAlmostEquals(first, parseInt(await leader.call("XADD", "b", "*", "f", 1) as string), 200);
  }));

Deno.test("a restarted follower knows how long a stream entry has been pending", () =>
  atRestartedFollower(async (follower) => {
    assertEquals(await follower.call("XCLAIM", "jobs", "g", "b", IDLE_MS, "1-1", "JUSTID"), [
      "1-1",
    ]);
  }));
