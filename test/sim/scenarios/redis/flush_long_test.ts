// Tests that a flush outlasts its request timeout and the loss of a leader.

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const KEYS = 8000;

Deno.test("FLUSHALL finishes through a failover, and spares what is written after its reply", () =>
  withSdkCluster({ nodes: 3, partitions: 1, redis: true }, async ({ cluster }) => {
    const findStore = ({ process }) => process.running.node.hosting.data(1).data.store;
    const leader = cluster.findLeader(1);
    const follower = cluster.nodes.find((node) => node !== leader);
    const redis = await cluster.dialRedis(follower);
    for (let at = 0; at < KEYS; at += 1000) {
      await redis.call("MSET", ...Array.from({ length: 1000 }, (_, i) => [at + i, 1]).flat());
    }
    // Each step of the deletion now takes so long that all of them exceed the request timeout.
    for (const from of cluster.nodes) {
      for (const to of cluster.nodes) {
        if (from !== to) cluster.network.slow(from.name, to.name, 150);
      }
    }
    const flushed = redis.call("FLUSHALL");
    while (findStore(follower).size === KEYS) await sleep(1);
    assert(findStore(follower).size > 0);
    leader.crash();
    assertEquals(await flushed, "OK");
    assertEquals(await redis.call("DBSIZE"), 0);
    await redis.call("SET", "7", "later");
    await sleep(5000);
    assertEquals(await redis.call("GET", "7"), "later");
  }));
