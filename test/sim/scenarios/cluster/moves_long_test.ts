// Tests the catch-up of a new replica. The theme `moves-under-elections` tests moves under faults.

import { assert, assertEquals } from "@std/assert";
import { withIdleCluster } from "../checked_cluster.ts";

Deno.test("a learner is promoted only after it has caught up on a short log of large entries", async () => {
  await withIdleCluster({ nodes: 4, partitions: 1 }, async (cluster) => {
    const value = "v".repeat(60_000);
    for (let i = 0; i < 60; i++) {
      const init = { method: "PUT", body: `${i} ${value}` };
      assertEquals((await cluster.fetch(cluster.nodes[i % 4], `/key/k${i}`, init)).status, 201);
    }
    const [first] = cluster.nodes;
    const { members, routing } = cluster.view(first);
    const holders = routing[0].replicas;
    const nameOf = (nodeId: string) => members.find((one) => one.nodeId === nodeId)!.name;
    const to = members.find(({ nodeId }) => !holders.includes(nodeId))!;
    const target = cluster.nodes.find(({ name }) => name === to.name)!;
    // Slow the links so that the new replica lags for a while.
    for (const node of cluster.nodes) {
      if (node !== target) cluster.network.slow(node.name, target.name, 100);
    }
    const { status } = await cluster.post(first, "/cluster/partitions/1/move", {
      from: nameOf(holders[0]),
      to: to.name,
    });
    assertEquals(status, 200);
    let votes = false;
    await cluster.until("the move has finished", 60_000, () => {
      for (const { partition, replica } of cluster.replicas()) {
        if (partition !== 1 || !replica.isLeader) continue;
        const { voters } = replica.configuration.confState;
        if (!voters.includes(4)) continue;
        votes = true;
        const added = cluster.replicas([target]).find((one) => one.partition === 1);
        const held = added?.replica.core.lastIndex ?? 0;
        assert(held >= 60, `the new replica became a voter with only ${held} entries`);
      }
      return votes && cluster.view(first).moves.length === 0;
    });
  });
});

Deno.test("a restart deletes the orphaned snapshots of a replica that has moved away", () =>
  withIdleCluster({ nodes: 4, partitions: 1 }, async (cluster) => {
    const findReplica = (node) => cluster.replicas([node]).find(({ partition }) => partition === 1);
    const source = cluster.nodes.find(findReplica);
    const target = cluster.nodes.find((node) => !findReplica(node));
    const listSnapshots = () => [...source.files()].filter(([path]) => /^snapshots\/1-/.test(path));
    await cluster.fetch(source, "/key/a", { method: "PUT", body: "v" });
    findReplica(source).replica.wantSnapshot();
    await cluster.run(1000);
    const snapshots = listSnapshots();
    assert(snapshots.length > 0);
    await cluster.post(source, "/cluster/partitions/1/move", {
      from: source.name,
      to: target.name,
    });
    await cluster.until("the files are gone", 10_000, () => listSnapshots().length === 0);
    // A power cut can undo their removal, because the folder is not synced.
    source.crash();
    source.addFiles(snapshots);
    source.start();
    await cluster.run(500);
    assertEquals(listSnapshots(), []);
  }));
