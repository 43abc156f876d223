// Tests what becomes of dead members that nobody removes: joins, returns, the status and stalled
// moves. The theme `no-operator` combines these at random.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import { MEMBERS_MAX } from "../../../../src/base/limits.ts";
// A node loads this module on demand, which takes real time.
import "../../../../src/http/metrics.ts";
import { requireHealing } from "../../checks/healing.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { withCluster, withIdleCluster } from "../checked_cluster.ts";
import { fetchJson, launch, listRunning } from "./machines.ts";

const DEAD_AFTER_MS = 2000;
const OPTIONS = { nodes: 3, partitions: 2, deadAfterMs: DEAD_AFTER_MS };

const listNames = (cluster) =>
  cluster.view(listRunning(cluster)[0]).members.map(({ name }) => name).sort();

/** Waits until the running nodes are ready, and tolerate as many failures as they can. */
async function heal(cluster) {
  await cluster.run(10);
  const findUnready = () =>
    listRunning(cluster).find(({ process }) => !process.running?.node.api.ready().ready)?.name;
  await requireHealing(cluster.scheduler, cluster.nodes, DEAD_AFTER_MS, findUnready);
}

async function replace(cluster, lost, machine, changes = {}) {
  lost.crash();
  const node = launch(cluster, machine, changes);
  await heal(cluster);
  return node;
}

Deno.test("a wiped node rejoins before it could be declared dead, beside a dead member", async () => {
  await withIdleCluster({ ...OPTIONS, deadAfterMs: 8000 }, async (cluster) => {
    const [first, wiped] = cluster.nodes;
    await replace(cluster, first, "m0");
    const startedMs = cluster.scheduler.nowMs;
    wiped.wipe();
    wiped.start();
    await heal(cluster);
    assert(cluster.scheduler.nowMs - startedMs < 8000);
    assertEquals(listNames(cluster), ["m0", "n0", "n1", "n2"]);
  });
});

Deno.test("a node gets the name and the address of two members once they are dead, and removes one", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 4, deadAfterMs: 5000 }, async (cluster) => {
    const [first, second] = cluster.nodes;
    first.crash();
    await heal(cluster);
    second.crash();
    launch(cluster, "m0", { name: "n0", http: "n1:80" });
    await cluster.run(4500);
    const { members } = cluster.view(cluster.nodes[2]);
    assertEquals(members.map(({ state }) => state), Array(4).fill("active"));
    await heal(cluster);
    assertEquals(listNames(cluster), ["n0", "n1", "n2", "n3"]);
  });
});

Deno.test("a full map gives up one dead member for a new node, and none before", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const { process } = cluster.nodes[0];
    for (let i = cluster.nodes.length; i < MEMBERS_MAX; i++) {
      const details = { name: `x${i}`, peer: `x${i}:1`, http: `x${i}:80`, weight: 1 };
      const join = { ask: "join", nodeId: i.toString(16).padStart(32, "0"), details };
      const body = new TextEncoder().encode(JSON.stringify(join));
      process.incarnation.run(() => process.running.node.membership.onControl(body));
    }
    await cluster.until("the map is full", 5000, () => listNames(cluster).length === MEMBERS_MAX);
    const before = listNames(cluster);
    launch(cluster, "m0");
    await cluster.run(DEAD_AFTER_MS / 2);
    assertEquals(listNames(cluster), before);
    await heal(cluster);
    const gone = before.filter((name) => !listNames(cluster).includes(name));
    assertMatch(gone.join(), /^x\d+$/);
  });
});

Deno.test("a member that returns after all its peers were replaced rejoins and can vote", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const initial = [...cluster.nodes];
    for (const [i, lost] of initial.entries()) await replace(cluster, lost, `m${i}`);
    initial[0].start();
    await heal(cluster);
    cluster.nodes[3].crash();
    await heal(cluster);
  });
});

Deno.test("a cluster rests beside a replaced member, which catches up on its return", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [lost, other] = cluster.nodes;
    await replace(cluster, lost, "m0");
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
    const metrics = await cluster.scheduler.settle((await cluster.fetch(other, "/metrics")).text());
    assertMatch(metrics, /^pontoon_members_replaced\S* 1$/m);
    assertEquals(metrics.match(/^pontoon_link_up/gm).length, 2);
    // A drained member gets no move that would wake the meta group.
    await cluster.post(other, "/cluster/members", { action: "drain", node: lost.name });
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
    lost.start();
    await heal(cluster);
    assertEquals(cluster.view(lost).epoch, cluster.view(other).epoch);
  });
});

Deno.test("a member that was removed for a successor says so, and keeps its files", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [lost, other] = cluster.nodes;
    await cluster.fetch(other, "/key/a", { method: "PUT", body: "1" });
    for (const { replica } of cluster.replicas([lost])) replica.wantSnapshot();
    await cluster.run(1000);
    const listSnapshots = () => [...lost.files().keys()].filter((path) => /^snapshots/.test(path));
    const snapshots = listSnapshots();
    await replace(cluster, lost, "m0", { name: "n0" });
    // The second start shows that the log still names the replicas, whose map leads to the peers.
    for (let start = 0; start < 2; start++) {
      await ignoringProcessExit(async () => {
        lost.start();
        await cluster.until("the node exits", 30_000, () => cluster.failures.length > 0);
      });
      assertMatch(cluster.failures.pop(), /This node was removed from its cluster/);
    }
    assert(snapshots.length > 0);
    assertEquals(listSnapshots(), snapshots);
  });
});

Deno.test("a replaced member of an older version is told so on its return, and rejoins once upgraded", async () => {
  const reasons = new Set();
  const onLog = (node, _message, { reason }) => node === "n0" && reasons.add(reason);
  await withCluster({ ...OPTIONS, onLog }, async (cluster) => {
    const [old, other] = cluster.nodes;
    old.reconfigure({ protocol: { oldest: NEWEST_LEVEL - 1, newest: NEWEST_LEVEL - 1 } });
    cluster.start();
    await cluster.settle();
    await replace(cluster, old, "m0");
    const isRaised = () => cluster.view(other).featureLevel.level === NEWEST_LEVEL;
    await cluster.until("the level has risen", 10_000, isRaised);
    reasons.clear();
    old.start();
    await cluster.run(3000);
    assertMatch([...reasons].join("\n"), /rejected by the peer \(version\)/);
    old.crash();
    old.reconfigure({ protocol: undefined });
    old.start();
    await heal(cluster);
  });
});

Deno.test("the status names dead members and the missing replicas, also on a restarted node", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 5, deadAfterMs: 10_000 }, async (cluster) => {
    const [observer, , , ...lost] = cluster.nodes;
    await cluster.post(observer, "/cluster/replicas", { replicas: 5 });
    await heal(cluster);
    for (const node of lost) node.crash();
    await heal(cluster);
    const { dead, belowReplication, tolerates } = await fetchJson(
      cluster,
      observer,
      "/cluster/status",
    );
    assertEquals([dead, tolerates.node.failures], [["n3", "n4"], 1]);
    assertEquals(belowReplication, { partitions: 2, voters: 3, replication: 5 });
    observer.crash();
    observer.start();
    await cluster.run(6000);
    const { members } = await fetchJson(cluster, observer, "/cluster");
    assertEquals(members.filter(({ dead }) => dead).map(({ name }) => name).sort(), dead);
    for (const node of lost) node.start();
    await heal(cluster);
    const status = await fetchJson(cluster, observer, "/cluster/status");
    assertEquals([status.dead, status.belowReplication], [undefined, undefined]);
  });
});

Deno.test("a repair onto a node that takes no data is cancelled, reported and made elsewhere", async () => {
  const stalls = [];
  const onLog = (_node, _message, { event, member, partition }) =>
    event === "move.stalled" && stalls.push(`${member} ${partition}`);
  await withIdleCluster({ ...OPTIONS, partitions: 1, onLog }, async (cluster) => {
    const stuck = launch(cluster, "stuck");
    await heal(cluster);
    await cluster.waitForMoves(10_000);
    stuck.process.running.node.hosting.snapshotTransfers.onDatagram = () => {};
    cluster.nodes[0].crash();
    const isMoving = () => cluster.view(stuck).moves.some(({ partition }) => partition === 1);
    await cluster.until("the repair starts", 10_000, isMoving);
    launch(cluster, "m0");
    await cluster.until("the repair stalls", 60_000, () => stalls.length > 0);
    await heal(cluster);
    assertEquals([stalls, cluster.replicaCounts(stuck).stuck], [["stuck 1"], 0]);
    const { stalledMoves } = await fetchJson(cluster, stuck, "/cluster/status");
    assertEquals(stalledMoves, [{ partition: 1, to: ["stuck"], isCancelled: true }]);
  });
});
