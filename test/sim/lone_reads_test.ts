// Tests that a lone read, which asks only one follower, does not depend on that follower.

import { assert, assertEquals } from "@std/assert";
import { withIdleCluster } from "./idle_cluster.ts";

for (const stalled of [0, 1]) {
  Deno.test(`a lone read does not wait for a heartbeat if follower ${stalled} stalls`, async () => {
    await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
      const { network, nodes, scheduler } = cluster;
      const leader = nodes.find(({ name }) => cluster.leaderCounts()[name] === 1)!;
      const follower = nodes.filter((node) => node !== leader)[stalled];
      const read = async () => assertEquals((await cluster.fetch(leader, "/key/a")).status, 404);
      for (let round = 0; round < 10; round++) {
        await read();
        network.clog(leader.name, follower.name, 150);
        const startedMs = scheduler.nowMs;
        await read();
        const simulatedMs = scheduler.nowMs - startedMs;
        assert(simulatedMs < 20, `the read took ${simulatedMs} ms of simulated time`);
        await cluster.run(230);
      }
    });
  });
}
