// Tests a tiered cluster in which another program fills the disk of one node.

import { assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

const OPTIONS = {
  nodes: 3,
  partitions: 1,
  budgetBytesOf: { n0: 1 << 20, n1: 1 << 20, n2: 1 << 20 },
};

Deno.test("a partition accepts writes while the disk of a tiered follower is full", () =>
  withIdleCluster(OPTIONS, async (cluster) => {
    const leader = cluster.findLeader(1);
    cluster.nodes.find((node) => node !== leader).breakDisk("full");
    await cluster.run(4000);
    const response = await cluster.fetch(leader, "/key/a", { method: "PUT", body: "v" });
    assertEquals(response.status, 201);
  }));
