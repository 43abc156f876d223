// Tests how a node learns the Redis addresses of the others, and the master names in use.

import { assertEquals } from "@std/assert";
import { ClusterTopology } from "../../src/redis/cluster_topology.ts";
import { FakeNode } from "../http/fake_node.ts";
import { joinCluster } from "./fake_cluster.ts";
import { SteppedClock } from "./stepped_clock.ts";

Deno.test("node reports are awaited for a second, and followed for a minute after their last use", async () => {
  const [node, clock] = [new FakeNode(), new SteppedClock()];
  const topology = new ClusterTopology(node, clock);
  let isRefreshed = false;
  void topology.refresh().then(() => isRefreshed = true);
  await clock.advance(980);
  assertEquals([isRefreshed, topology.moved("a")], [false, undefined]);
  await clock.advance(20);
  assertEquals(isRefreshed, true);
  joinCluster(node);
  for (let round = 0; round < 2; round++) {
    await topology.refresh();
    assertEquals(topology.moved("a")?.text, "MOVED 15495 a:7");
    await clock.advance(59_999);
    assertEquals(node.followers.size, 1);
    await clock.advance(1);
    assertEquals(node.followers.size, 0);
  }
});

Deno.test("each token keeps its 32 most recent master names, which must be single words", () => {
  const topology = new ClusterTopology(new FakeNode(), new SteppedClock());
  const names = Array.from({ length: 33 }, (_, i) => `m${i}`);
  topology.noteMasterName("own", "other");
  for (const name of [...names, "m5", "two words", ""]) topology.noteMasterName(name);
  const kept = names.slice(1).filter((name) => name !== "m5");
  assertEquals(topology.masterNames(), ["own", ...kept, "m5"]);
});
