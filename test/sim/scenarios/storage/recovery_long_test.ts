// Tests salvaging a partition from a surviving replica after the permanent loss of its quorum.

import { assert, assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("salvage returns a survivor's full log, including entries not known to be committed", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    for (const key of ["a", "b"]) {
      const put = { method: "PUT", body: key };
      assertEquals((await cluster.fetch(cluster.nodes[0], `/key/${key}`, put)).status, 201);
    }
    const leader = cluster.findLeader(1)!;
    const [survivor, other] = cluster.nodes.filter((node) => node !== leader);
    const { api, hosting } = survivor.process!.running!.node;
    const rejected = await api.salvagePartition(1);
    assert(
      !rejected.ok && rejected.code === "conflict",
      "salvage must be rejected while there is a leader",
    );
    await cluster.until("all replicas have applied their logs", 1000, () => {
      return cluster.replicas().every(({ replica }) =>
        replica.appliedIndex === replica.core.lastIndex
      );
    });
    // One follower's copy is enough to acknowledge this write, so salvage must include it.
    const { incarnation, handler } = leader.process!;
    const request = new Request(`http://${leader.config.http}/key/late`, {
      method: "PUT",
      body: "late",
    });
    incarnation.run(() => void handler!(request));
    const { replica } = hosting.data(1)!;
    await cluster.scheduler.runUntil("the follower has the entry", 1000, () => {
      return replica.core.stableIndex > replica.appliedIndex;
    });
    for (const node of [leader, other]) node.crash();
    await cluster.until("the survivor has no leader", 5000, () => replica.leader === 0);
    assertEquals((await cluster.fetch(survivor, "/key/late?consistency=stale")).status, 404);
    const left = await api.salvagePartition(1);
    assert(left.ok);
    const keys = [...left.state.records.range("", undefined)].map(({ key }) => key);
    assertEquals(keys, ["a", "b", "late"]);
    assertEquals(left.appliedIndex, replica.core.lastIndex);
    assertEquals(hosting.data(1)!.machine.store.size, 2, "salvage must not modify the survivor");
  });
});
