// Tests that no optional move makes a group depend on new machines (invariant:
// optional-steps-do-no-harm). In each scenario, doing nothing would keep every majority.

import { assert, assertEquals } from "@std/assert";
import { DISK_FREE_BYTES_MIN } from "../../../../src/base/limits.ts";
import { MetaProposals } from "../../../../src/node/routing/meta_proposals.ts";
import { findNewestMap } from "../../checks/healing.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { launch, listUnwritable, listVoters, replaceMethod } from "./machines.ts";

const DEAD_AFTER_MS = 20_000;
const OPTIONS = { nodes: 3, partitions: 4, deadAfterMs: DEAD_AFTER_MS };

const launchAll = (cluster, ...names) => names.map((name) => launch(cluster, name));

/** Returns the most voters that the machines whose names start with "s" have in one group. */
const countNewVoters = (cluster) =>
  Math.max(
    ...listVoters(cluster).slice(1).map((names) => names.filter((n) => n[0] === "s").length),
  );

Deno.test("a degraded cluster survives the loss of its successors", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [lost, survivor] = cluster.nodes;
    lost.crash();
    await cluster.run(2000);
    const successors = launchAll(cluster, "s1", "s2");
    await cluster.run(DEAD_AFTER_MS / 2);
    for (const node of successors) node.crash();
    await cluster.run(2000);
    assertEquals(await listUnwritable(cluster, survivor), []);
    launch(cluster, "s3");
    const isRepaired = () => listVoters(cluster).every((names) => names.join() === "n1,n2,s3");
    await cluster.until("all groups are repaired", DEAD_AFTER_MS, isRepaired);
  });
});

Deno.test("several new nodes get replicas at once, and may all fail together", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const added = launchAll(cluster, "s1", "s2", "s3", "s4");
    await cluster.run(DEAD_AFTER_MS / 2);
    assert(added.every(({ name }) => cluster.replicaCounts(cluster.nodes[0])[name] > 0));
    for (const node of added) node.crash();
    await cluster.run(3000);
    assertEquals(await listUnwritable(cluster, cluster.nodes[0]), []);
  });
});

Deno.test("a new node that crashes in a loop gets no more replicas until it has recovered", async () => {
  await withIdleCluster({ ...OPTIONS, partitions: 8, deadAfterMs: 300_000 }, async (cluster) => {
    const countReplicas = () => cluster.replicaCounts(cluster.nodes[0]).s1;
    const added = launch(cluster, "s1");
    await cluster.until("it has a replica", 20_000, () => countReplicas() > 0);
    await cluster.run(500);
    const count = countReplicas();
    for (let i = 0; i < 3; i++) {
      added.crash();
      cluster.scheduler.schedule(10, () => added.start());
      await cluster.run(4000);
    }
    assertEquals(countReplicas(), count);
    await cluster.until("it has its share", 30_000, () => countReplicas() === 6);
  });
});

Deno.test("a node that has just failed replaces no voter beside a disk that is filling up", async () => {
  await withIdleCluster({ ...OPTIONS, deadAfterMs: 300_000 }, async (cluster) => {
    const added = launch(cluster, "s1");
    const findMoving = () => findNewestMap(cluster.nodes).partitions.slice(1).find((p) => p.move);
    await cluster.until("a move begins", 20_000, () => findMoving() !== undefined);
    added.crash();
    const { move, replicas } = findMoving();
    const kept = replicas.find((ref) => ref.nodeId !== move.removing[0].nodeId);
    const { name } = findNewestMap(cluster.nodes).members.find((m) => m.nodeId === kept.nodeId);
    const filling = cluster.nodes.find((node) => node.name === name);
    filling.limitSpace(0.8 * DISK_FREE_BYTES_MIN);
    await cluster.run(4000);
    added.start();
    await cluster.run(3000);
    added.crash();
    filling.breakDisk("full");
    await cluster.run(4000);
    assertEquals(await listUnwritable(cluster, cluster.findLeader(0)), []);
  });
});

Deno.test("a new node that returns within --dead-after keeps its replicas", async () => {
  await withIdleCluster({ ...OPTIONS, deadAfterMs: 300_000 }, async (cluster) => {
    const [first] = cluster.nodes;
    const added = launch(cluster, "s1");
    await cluster.until("it has its share", 20_000, () => cluster.replicaCounts(first).s1 === 3);
    await cluster.run(1000);
    const before = listVoters(cluster);
    added.crash();
    await cluster.run(30_000);
    assertEquals(listVoters(cluster), before);
  });
});

Deno.test("new nodes become ready while their groups wait to grow onto them", async () => {
  await withIdleCluster({ ...OPTIONS, partitions: 1, deadAfterMs: 300_000 }, async (cluster) => {
    const response = await cluster.post(cluster.nodes[0], "/cluster/replicas", { copies: 7 });
    assertEquals(response.status, 200);
    launchAll(cluster, "s1", "s2");
    await cluster.until("the group has grown", 20_000, () => countNewVoters(cluster) === 2);
    const added = launchAll(cluster, "s3", "s4");
    const isReady = ({ process }) => process?.running?.node.api.ready().ready;
    await cluster.until("all are ready", 20_000, () => added.every(isReady));
    await cluster.run(3000);
    assertEquals(countNewVoters(cluster), 2);
  });
});

Deno.test("an operator moves a working replica of a group that lacks a voter", async () => {
  await withIdleCluster({ ...OPTIONS, partitions: 1, deadAfterMs: 300_000 }, async (cluster) => {
    const [lost, survivor] = cluster.nodes;
    lost.crash();
    await cluster.run(3000);
    launch(cluster, "s1");
    await cluster.run(3000);
    const move = { from: "n2", to: "s1" };
    assertEquals((await cluster.post(survivor, "/cluster/partitions/1/move", move)).status, 200);
    await cluster.until("it has moved", 10_000, () => listVoters(cluster)[1].join() === "n0,n1,s1");
  });
});

Deno.test("new nodes get their full share once they have worked without a restart", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    launchAll(cluster, "s1", "s2", "s3");
    await cluster.run(DEAD_AFTER_MS / 2);
    // The meta group's leader restarts too, and so forgets what it knew.
    for (const node of cluster.nodes) node.crash();
    await cluster.run(500);
    for (const node of cluster.nodes) node.start();
    await cluster.run(0.9 * DEAD_AFTER_MS);
    assertEquals(countNewVoters(cluster), 1);
    const isBalanced = () =>
      Object.values(cluster.replicaCounts(cluster.nodes[0])).every((count) => count === 2);
    await cluster.until("the replicas are balanced", DEAD_AFTER_MS, isBalanced);
  });
});

Deno.test("a running move stops when its group loses a voter, even without the meta group", async () => {
  await withIdleCluster({ ...OPTIONS, partitions: 2 }, async (cluster) => {
    const added = launch(cluster, "s1");
    const [observer] = cluster.nodes;
    const findMove = () =>
      observer.process.running.node.topology.map.partitions.find((p) => p.move);
    await cluster.until("the new node runs", 5000, () => added.process?.running !== undefined);
    const { snapshotTransfers } = added.process.running.node.hosting;
    snapshotTransfers.onDatagram = () => {};
    await cluster.until("a move starts", 10_000, () => findMove() !== undefined);
    await cluster.run(500);
    const { partition, move } = findMove();
    const isStaying = ({ process }) => process.running.node.nodeId !== move.removing[0].nodeId;
    const [lost, survivor] = cluster.nodes.filter(isStaying);
    // No cancellation takes effect, as if the meta group had no majority.
    using _ = replaceMethod(MetaProposals, "propose", () => () => new Promise(() => {}));
    lost.crash();
    delete snapshotTransfers.onDatagram;
    const hasCaughtUp = () =>
      cluster.replicas([added]).some((one) => one.partition === partition && one.replica.admitted);
    await cluster.until("the new replica has caught up", 60_000, hasCaughtUp);
    await cluster.run(3000);
    added.crash();
    await cluster.run(2000);
    assertEquals(await listUnwritable(cluster, survivor), []);
  });
});
