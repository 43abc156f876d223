// Tests that Sentinel clients are told to leave a node that is isolated or hangs.

import { assertEquals } from "@std/assert";
import { type IdleCluster, withIdleCluster } from "../idle_cluster.ts";
import { RedisUser } from "../redis_user.ts";

const OPTIONS = { nodes: 3, partitions: 1, redis: true };

/** Connects to a node, sends one request, and records what happens to the connection afterwards. */
async function observe(cluster: IdleCluster, index: number, ...request: string[]) {
  const user = await RedisUser.connect(cluster, cluster.nodes[index]);
  await user.call(...request);
  const seen: string[] = [];
  user.client.onMessage = (message) => seen.push((message as string[]).at(-1)!);
  user.client.closed.then(() => seen.push("closed"));
  return seen;
}

Deno.test("an isolated node closes its connections, and the others announce themselves", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const seen = [
      await observe(cluster, 0, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"),
      await observe(cluster, 0, "SUBSCRIBE", "+switch-master"),
      await observe(cluster, 1, "SUBSCRIBE", "+switch-master"),
      await observe(cluster, 2, "PSUBSCRIBE", "*"),
    ];
    await cluster.run(1500);
    cluster.network.partition(["n0"], ["n1", "n2"]);
    const expected = [["closed"], [], ["mymaster n0 90 n1 90"], ["mymaster n0 90 n2 90"]];
    await cluster.run(4500);
    assertEquals(seen, expected);
    await cluster.run(10_000);
    cluster.network.healAll();
    await cluster.run(10_000);
    assertEquals(seen, expected, "each happens once");
  });
});

Deno.test("a hanging node's failover is announced under the name that only it was asked for", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    await observe(cluster, 0, "SENTINEL", "MASTER", "cache");
    await observe(cluster, 0, "SENTINEL", "MASTER", "mymaster x 0 elsewhere 6379");
    const seen = await observe(cluster, 1, "SUBSCRIBE", "+switch-master");
    await cluster.run(1500);
    cluster.nodes[0].process!.incarnation.pause();
    await cluster.run(4500);
    assertEquals(seen.toSorted(), ["cache n0 90 n1 90", "mymaster n0 90 n1 90"]);
  });
});

Deno.test("one broken link causes no failover", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const seen = [
      await observe(cluster, 0, "SENTINEL", "MASTERS"),
      await observe(cluster, 1, "SUBSCRIBE", "+switch-master"),
    ];
    cluster.network.partition(["n0"], ["n1"]);
    await cluster.run(15_000);
    assertEquals(seen, [[], []]);
  });
});

Deno.test("a cluster without Sentinel clients closes and announces nothing", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const seen = [await observe(cluster, 0, "PING"), await observe(cluster, 1, "PSUBSCRIBE", "*")];
    cluster.network.partition(["n0"], ["n1", "n2"]);
    await cluster.run(8000);
    assertEquals(seen, [[], []]);
  });
});
