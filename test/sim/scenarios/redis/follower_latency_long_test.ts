// Tests when a follower learns that its Redis commands have committed. A command on a large
// collection cannot run until the local replica has applied the previous edit.

import { assert, assertEquals } from "@std/assert";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 1, redis: true, seed: 1 };
const PUSHES = 60;

/**
 * Pushes through a follower to a list of `length` items. Returns how many replies reached the
 * client before that follower had applied the push.
 */
async function countEarlyReplies(cluster: IdleCluster, length: number): Promise<number> {
  const replicas = cluster.nodes.map((node) =>
    cluster.replicas([node]).find(({ kind }) => kind === "data")!.replica
  );
  const leader = replicas.find(({ isLeader }) => isLeader)!;
  const follower = replicas.findIndex(({ isLeader }) => !isLeader);
  const user = await RedisUser.connect(cluster, cluster.nodes[follower]);
  assertEquals(await user.call("RPUSH", "list", ...Array(length).fill("x".repeat(100))), length);
  let count = 0;
  for (let i = 1; i <= PUSHES; i++) {
    assertEquals(await user.call("RPUSH", "list", i), length + i);
    if (replicas[follower].appliedIndex < leader.appliedIndex) count++;
  }
  return count;
}

Deno.test("a follower that edits a large collection gets the commit index with the response", () =>
  withIdleCluster(OPTIONS, async (cluster) => {
    const count = await countEarlyReplies(cluster, 400);
    assert(count < PUSHES / 3, `the replica lagged after ${count} of ${PUSHES} pushes`);
  }));
