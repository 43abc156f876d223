// Tests that pipelined writes to several partitions wait for a new leader, as a single one does.

import { assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

Deno.test("pipelined DELs across partitions outwait a second without a leader", () =>
  withSdkCluster({ nodes: 3, partitions: 2, redis: true }, async ({ cluster }) => {
    const leads = ({ api }) => [1, 2].some((one) => api.leads(one));
    const [own, ...others] = cluster.nodes.toSorted((a, b) => leads(a) - leads(b));
    const redis = await cluster.dialRedis(own);
    assertEquals(await redis.call("MSET", "a", 0, "b", 0, "c", 0, "d", 0), "OK");
    for (const node of others) node.crash();
    await sleep(100);
    const replies = redis.pipeline([["DEL", "a", "b"], ["DEL", "c", "d"]]);
    await sleep(700);
    for (const node of others) node.start();
    assertEquals(await replies, [2, 2]);
  }));
