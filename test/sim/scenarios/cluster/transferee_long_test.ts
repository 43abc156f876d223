// Tests that a leader that must go passes over the voters that could take no writes, unless it has
// no others.

import { assert, assertEquals } from "@std/assert";
import { DISK_FREE_BYTES_MIN } from "../../../../src/base/limits.ts";
import { ReplicaReconciler } from "../../../../src/node/cluster/placement/replica_reconciler.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { listUnwritable, listVoters, replaceMethod } from "./machines.ts";

/** Time in which all members learn of a change in free space. */
const GOSSIP_MS = 8000;

/** Returns the partition's leader, its followers, and the nodes without a replica. */
function findRoles(cluster) {
  const leader = cluster.findLeader(1);
  const { followers, spares = [] } = Object.groupBy(
    cluster.nodes.filter((node) => node !== leader),
    ({ name }) => listVoters(cluster)[1].includes(name) ? "followers" : "spares",
  );
  return { leader, followers, spares };
}

/**
 * Leaves the nodes too little space to lead, but enough to follow. Returns a set that collects the
 * names of those that lead the partition from then on.
 */
async function fill(cluster, nodes) {
  for (const node of nodes) node.limitSpace(0.8 * DISK_FREE_BYTES_MIN);
  await cluster.run(GOSSIP_MS);
  const fullLeaders = new Set();
  const check = cluster.afterEvent;
  cluster.afterEvent = () => {
    check?.();
    const leader = cluster.findLeader(1);
    if (nodes.includes(leader)) fullLeaders.add(leader.name);
  };
  return fullLeaders;
}

/** Moves the leader's replica while the nodes at `positions` are full. The target's position is 2. */
async function moveLeader(cluster, positions) {
  const { leader, followers, spares: [target] } = findRoles(cluster);
  let fullLeaders;
  {
    // The move begins first, because the planner would give the target to a full node's replica.
    using _ = replaceMethod(ReplicaReconciler, "tick", () => () => {});
    const move = { from: leader.name, to: target.name };
    assertEquals((await cluster.post(leader, "/cluster/partitions/1/move", move)).status, 200);
    fullLeaders = await fill(cluster, positions.map((i) => [...followers, target][i]));
  }
  await cluster.until("the move ends", 10_000, () => !listVoters(cluster)[1].includes(leader.name));
  return fullLeaders;
}

/** Stops the leader while the followers at `positions` are full, and waits for its successor. */
async function stopLeader(cluster, positions) {
  const { leader, followers } = findRoles(cluster);
  const fullLeaders = await fill(cluster, positions.map((i) => followers[i]));
  await cluster.scheduler.settle(new Promise((resolve) => leader.stop(resolve)));
  await cluster.until("a successor leads", 5000, () => cluster.findLeader(1) !== undefined);
  return fullLeaders;
}

for (const positions of [[0], [1], [0, 1]]) {
  Deno.test(`a leader whose replica moves passes over the full followers ${positions}`, () =>
    withIdleCluster({ nodes: 4, partitions: 1 }, async (cluster) => {
      assertEquals([...await moveLeader(cluster, positions)], []);
    }));
}

Deno.test("a leader's replica moves although the followers and the target are full", () =>
  withIdleCluster({ nodes: 4, partitions: 1 }, async (cluster) => {
    assert((await moveLeader(cluster, [0, 1, 2])).size > 0);
  }));

for (const position of [0, 1]) {
  Deno.test(`a leader that stops passes over the full follower ${position}`, () =>
    withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
      const fullLeaders = await stopLeader(cluster, [position]);
      assertEquals(await listUnwritable(cluster, cluster.findLeader(1)), []);
      assertEquals([...fullLeaders], []);
    }));
}

Deno.test("a leader that stops hands over to a full follower if it has no other", () =>
  withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    await stopLeader(cluster, [0, 1]);
    const { replica } = cluster.replicas([cluster.findLeader(1)])
      .find(({ partition }) => partition === 1);
    assert(replica.isTransferee, "the partition must not wait for an election");
  }));
