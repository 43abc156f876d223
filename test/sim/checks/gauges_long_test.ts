import { assertEquals, assertStringIncludes } from "@std/assert";
import { RedisUser } from "../drivers/redis_user.ts";
import { withIdleCluster } from "../idle_cluster.ts";
import { LeakCheck } from "./gauges.ts";

Deno.test("the leak check names what a node holds, until the node has given it back", () =>
  withIdleCluster({ nodes: 1, partitions: 1, redis: true }, async (cluster) => {
    const [node] = cluster.nodes;
    const user = await RedisUser.connect(cluster, node);
    void user.send("BLPOP", "jobs", 0);
    node.disk.open("snapshots/1-abandoned.part", { create: true }).close();
    await cluster.run(100);
    const leaks = new LeakCheck();
    for (const name of ["blocked clients", "waiting watches", "1-abandoned.part"]) {
      assertStringIncludes(leaks.find([node], [])!, name);
    }
    user.close();
    await cluster.run(150_000);
    assertEquals(leaks.find([node], []), undefined);
  }));
