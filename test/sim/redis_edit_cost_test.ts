// Tests that a small edit of a collection costs the same, whatever the size of the collection and
// wherever its keys are. The cost is counted in bytes that the nodes log.

import { assert, assertEquals } from "@std/assert";
import { type IdleCluster, withIdleCluster } from "./idle_cluster.ts";
import { RedisUser } from "./redis_user.ts";

const member = (i: number) => String(i).padStart(100, "0");

Deno.test("a push across partitions edits a large list instead of replacing it", () =>
  withIdleCluster({ nodes: 3, partitions: 8, redis: true }, async (cluster: IdleCluster) => {
    const user = await RedisUser.connect(cluster, cluster.nodes[0]);
    await user.call("RPUSH", "queue:default", ...Array.from({ length: 3000 }, (_, i) => member(i)));
    await cluster.run(100);
    let sentBytes = 0;
    const requests = [["SADD", "queues", "default"], ["RPUSH", "queue:default", member(0)]];
    const { api } = cluster.nodes[0].process!.running!.node;
    const transact = api.transact.bind(api);
    api.transact = (command, ...rest) => {
      for (const { edits, value } of command.then) sentBytes += (edits ?? value).length;
      return transact(command, ...rest);
    };
    assertEquals(await user.transaction(requests), [1, 3001]);
    assert(sentBytes > 100 && sentBytes < 1000, `the commit has ${sentBytes} bytes`);
  }));
