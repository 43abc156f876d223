// Tests that `DELETE /keys` without an idempotency key outlasts a change of leader.

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const KEYS = 8000;

for (const via of ["leader", "follower"]) {
  Deno.test(`a range deletion through the ${via} completes after a leadership transfer`, () =>
    withSdkCluster({ nodes: 3, partitions: 1 }, async ({ cluster, connect, fetch }) => {
      const leader = cluster.findLeader(1);
      const follower = cluster.nodes.find((node) => node !== leader);
      const { store } = follower.process.running.node.hosting.data(1).data;
      const kv = await connect();
      await Promise.all(Array.from({ length: KEYS }, (_, i) => kv.set(`old/${i}`, i)));
      for (const { name } of cluster.nodes) {
        if (name !== leader.name) cluster.network.slow(leader.name, name, 50);
      }
      const url = `http://${{ leader, follower }[via].name}:80`;
      const deleted = fetch(`${url}/keys?prefix=old/`, { method: "DELETE" });
      while (!store.isClearing) await sleep(1);
      await kv.admin.transfer(1, follower.name);
      assert(store.isClearing);
      await kv.set("old/later", "spared");
      const response = await deleted;
      assertEquals(await response.json(), { cleared: true, deletedCount: KEYS });
      assertEquals(response.headers.get("pontoon-replayed"), null);
      assertEquals((await kv.get("old/later"))?.value, "spared");
    }));
}
