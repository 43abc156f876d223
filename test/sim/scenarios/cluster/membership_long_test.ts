// Tests cluster membership: joining, draining, removing and losing nodes, and manual replica moves
// and leadership transfers.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { type IdleCluster, ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const KEYS = 40;

async function fill(cluster: IdleCluster): Promise<void> {
  for (let i = 0; i < KEYS; i++) {
    const response = await cluster.fetch(cluster.nodes[i % 3], `/key/k${i}`, {
      method: "PUT",
      body: `v${i}`,
    });
    assertEquals(response.status, 201);
  }
}

async function assertFull(cluster: IdleCluster, node: SimNode): Promise<void> {
  for (let i = 0; i < KEYS; i++) {
    const response = await cluster.fetch(node, `/key/k${i}?raw`);
    assertEquals(response.status, 200, `k${i}`);
  }
}

function spread(counts: Record<string, number>): number {
  const values = Object.values(counts);
  return Math.max(...values) - Math.min(...values);
}

Deno.test("a joining node gets its share of replicas and leaders with a minimal number of moves", async () => {
  await withIdleCluster({ nodes: 3, partitions: 16 }, async (cluster) => {
    await fill(cluster);
    const moved = new Set<string>();
    const node = cluster.join("n3");
    await cluster.until("n3 is ready and has its share", 60_000, () => {
      for (const { partition, beganEpoch } of cluster.view(cluster.nodes[0]).moves) {
        moved.add(`${partition} ${beganEpoch}`);
      }
      const ready = node.process?.running?.node.api.ready().ready ?? false;
      const done = ready && spread(cluster.replicaCounts(cluster.nodes[0])) <= 1;
      if (!done) {
        assertEquals(cluster.leaderCounts().n3 ?? 0, 0, "leaders must be balanced after replicas");
      }
      return done;
    });
    await cluster.waitForMoves(20_000);
    assertEquals(cluster.replicaCounts(node), { n0: 12, n1: 12, n2: 12, n3: 12 });
    assert(moved.size <= Math.ceil(16 * 3 / 4) + 1, `${moved.size} moves`);
    await cluster.until("leaders are balanced", 30_000, () => spread(cluster.leaderCounts()) <= 1);
    await assertFull(cluster, node);
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
  });
});

Deno.test("a drained node gives up its data replicas and gets replicas again when activated", async () => {
  await withIdleCluster({ nodes: 4, partitions: 8 }, async (cluster) => {
    await fill(cluster);
    const [requested, drained] = cluster.nodes;
    const { status } = await cluster.post(requested, "/cluster/members", {
      action: "drain",
      node: "n1",
    });
    assertEquals(status, 200);
    const stateOf = (node: SimNode) =>
      cluster.view(node).members.find(({ name }) => name === "n1")?.state;
    await cluster.until("n1 is drained", 30_000, () => stateOf(drained) === "drained");
    await cluster.waitForMoves(20_000);
    assertEquals(cluster.replicaCounts(requested), { n0: 8, n1: 0, n2: 8, n3: 8 });
    assertEquals(cluster.view(drained).partitions.map(({ partition }) => partition), [0]);
    assertEquals(cluster.view(requested).members.length, 4);
    await assertFull(cluster, drained);
    await cluster.post(requested, "/cluster/members", { action: "activate", node: "n1" });
    await cluster.until(
      "n1 has its share",
      30_000,
      () => spread(cluster.replicaCounts(requested)) <= 1,
    );
    assertEquals(stateOf(requested), "active");
  });
});

Deno.test("a removed node hands over its replicas and leaves the cluster", async () => {
  await withIdleCluster({ nodes: 4, partitions: 8 }, async (cluster) => {
    await fill(cluster);
    const [requested, removed] = cluster.nodes;
    await cluster.post(removed, "/cluster/members", { action: "remove", node: "n1" });
    await cluster.until("n1 is removed", 30_000, () => {
      return !cluster.view(requested).members.some(({ name }) => name === "n1");
    });
    removed.powerCut(false);
    await assertFull(cluster, requested);
    assertEquals(cluster.replicaCounts(requested), { n0: 8, n2: 8, n3: 8 });
  });
});

Deno.test("a removal or drain that would lose a quorum or the last replica is rejected", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4 }, async (cluster) => {
    const [requested, , down] = cluster.nodes;
    const change = (body: unknown) => cluster.post(requested, "/cluster/members", body);
    down.crash();
    await cluster.run(2000);
    for (const action of ["remove", "drain"]) {
      const { status, json } = await change({ action, node: "n1" });
      assertEquals(status, 409, action);
      assertMatch(
        json.detail,
        /^cannot drain or remove n1 now: partition \d+ cannot be moved off the node: /,
      );
    }
    assertEquals((await change({ action: "remove", node: "nobody" })).status, 404);
    assertEquals((await change({ action: "remove", node: "n2" })).status, 200);
    await cluster.until(
      "n2 is removed",
      30_000,
      () => cluster.view(requested).members.length === 2,
    );
    assertEquals((await change({ action: "remove", node: "n1" })).status, 200);
    await cluster.until(
      "n1 is removed",
      30_000,
      () => cluster.view(requested).members.length === 1,
    );
    const last = await change({ action: "remove", node: "n0" });
    assertEquals(last.status, 409);
    assertMatch(last.json.detail, /last active member/);
    assertEquals(
      (await cluster.fetch(requested, "/key/a", { method: "PUT", body: "1" })).status,
      201,
    );
  });
});

// With the seeds other than 1, placement prefers the replica's original node.
for (const seed of [1, 2, 10, 11]) {
  Deno.test(`a manual replica move persists, and invalid moves are rejected, seed ${seed}`, () =>
    moveByHand(seed));
}

async function moveByHand(seed: number): Promise<void> {
  await withIdleCluster({ nodes: 4, partitions: 8, seed }, async (cluster) => {
    await fill(cluster);
    const view = cluster.view(cluster.nodes[0]);
    const nameOf = (id: string) => view.members.find(({ nodeId }) => nodeId === id)!.name;
    const { partition, replicas } = view.routing[0];
    const holders = replicas.map(nameOf);
    const free = ["n0", "n1", "n2", "n3"].find((name) => !holders.includes(name))!;
    const requested = cluster.nodes.find(({ name }) => name === holders[0])!;
    const move = (body: unknown, id: number = partition) =>
      cluster.post(requested, `/cluster/partitions/${id}/move`, body);
    const rejected = async (body: unknown, status: number, words: RegExp, id?: number) => {
      const response = await move(body, id);
      assertEquals(response.status, status);
      assertMatch(response.json.detail, words);
    };
    await rejected({ from: holders[0], to: "x" }, 404, /no member x/);
    await rejected({ from: holders[0], to: free }, 404, /no partition 99/, 99);
    await rejected({ from: free, to: holders[0] }, 409, /has no voting replica/);
    await rejected(
      { from: holders[0], to: holders[1] },
      409,
      /already has a voter of the partition/,
    );
    const lost = cluster.nodes.find(({ name }) => name === free)!;
    lost.crash();
    await cluster.until("the node is seen as unreachable", 10_000, () => {
      const { reachable, gossip } = cluster.view(requested).members.find(({ name }) =>
        name === free
      )!;
      return !reachable && gossip !== "alive";
    });
    await rejected({ from: holders[0], to: free }, 409, /is unreachable/);
    lost.start();
    await cluster.until(
      "all nodes are ready",
      10_000,
      () => cluster.nodes.every(({ process }) => process?.running?.node.api.ready().ready ?? false),
    );
    assertEquals((await move({ from: holders[0], to: free })).status, 200);
    await rejected({ from: holders[1], to: free }, 409, /move/);
    // The rebalancer must compensate with other partitions instead of undoing this move.
    await cluster.waitForMoves(40_000);
    const now = cluster.view(requested).routing[0].replicas.map(nameOf).toSorted();
    assertEquals(now, [...holders.slice(1), free].toSorted());
    await assertFull(cluster, lost);
  });
}

Deno.test("any node can transfer leadership to a voter, and a non-voter target is rejected", async () => {
  await withIdleCluster({ nodes: 4, partitions: 4 }, async (cluster) => {
    await cluster.run(10_000);
    const view = cluster.view(cluster.nodes[0]);
    const nameOf = (id: string) => view.members.find(({ nodeId }) => nodeId === id)!.name;
    const { partition, replicas } = view.routing[0];
    const holders = replicas.map(nameOf);
    const leads = (name: string) =>
      cluster.replicas(cluster.nodes.filter((node) => node.name === name))
        .some((hosted) => hosted.partition === partition && hosted.replica.isLeader);
    for (const to of holders) {
      for (const requested of cluster.nodes) {
        const path = `/cluster/partitions/${partition}/transfer`;
        assertEquals((await cluster.post(requested, path, { to })).status, 200, requested.name);
        await cluster.until(`${to} leads`, 2000, () => leads(to));
      }
    }
    const stranger = ["n0", "n1", "n2", "n3"].find((name) => !holders.includes(name));
    const path = `/cluster/partitions/${partition}/transfer`;
    const { status, json } = await cluster.post(cluster.nodes[0], path, { to: stranger });
    assertEquals(status, 409);
    assertMatch(json.detail, /has no voting replica/);
  });
});

Deno.test("every partition automatically regains three replicas after one of five nodes is lost", async () => {
  await withIdleCluster({ nodes: 5, partitions: 10, deadAfterMs: 3000 }, async (cluster) => {
    await fill(cluster);
    const [requested, , , , lost] = cluster.nodes;
    lost.powerCut(true);
    const whole = () =>
      cluster.view(requested).routing.every(({ replicas }) => {
        const gone = cluster.view(requested).members.find(({ name }) => name === "n4")!.nodeId;
        return replicas.length === 3 && !replicas.includes(gone);
      });
    await cluster.until("every partition has three replicas", 60_000, whole);
    await cluster.waitForMoves(30_000);
    const counts = cluster.replicaCounts(requested);
    assertEquals(counts.n4, 0);
    delete counts.n4;
    assert(spread(counts) <= 1, JSON.stringify(counts));
    await assertFull(cluster, requested);
    await cluster.until("leaders are balanced", 30_000, () => spread(cluster.leaderCounts()) <= 1);
  });
});

Deno.test("one lost node of three can be removed and replaced by a node with the same name", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4, deadAfterMs: 3000 }, async (cluster) => {
    await fill(cluster);
    const [requested, , lost] = cluster.nodes;
    lost.crash();
    // No other node can take its replicas, but that must not block the removal.
    await cluster.run(6000);
    const removed = await cluster.post(requested, "/cluster/members", {
      action: "remove",
      node: "n2",
    });
    assertEquals(removed.status, 200, JSON.stringify(removed.json));
    await cluster.until("n2 is removed", 20_000, () => {
      return cluster.view(requested).members.every(({ name }) => name !== "n2");
    });
    lost.wipe();
    lost.start();
    await cluster.until("n2 is ready", 60_000, () => {
      return lost.process?.running?.node.api.ready().ready ?? false;
    });
    await assertFull(cluster, lost);
  });
});

Deno.test("a removed node learns of its removal and rejects requests immediately", async () => {
  await withIdleCluster({ nodes: 4, partitions: 4 }, async (cluster) => {
    const [requested, , , removed] = cluster.nodes;
    await cluster.post(requested, "/cluster/members", { action: "remove", node: removed.name });
    await cluster.until(
      "the node is removed",
      60_000,
      () => cluster.view(requested).members.length === 3,
    );
    const reasonOf = () => removed.process?.running?.node.api.ready().reason;
    await cluster.until(
      "the node knows of its removal",
      10_000,
      () => reasonOf() === "not a member of the cluster",
    );
    const startedMs = cluster.scheduler.nowMs;
    const { status } = await cluster.fetch(removed, "/key/k", { method: "PUT", body: "v" });
    assertEquals(status, 503);
    assert(cluster.scheduler.nowMs - startedMs < 200, "the rejection must be immediate");
  });
});

Deno.test("a removed node restarted with its old data exits with instructions", async () => {
  await withIdleCluster({ nodes: 4, partitions: 4 }, async (cluster) => {
    const [requested, , , removed] = cluster.nodes;
    removed.crash();
    await cluster.run(2000);
    await cluster.post(requested, "/cluster/members", { action: "remove", node: removed.name });
    await cluster.until(
      "the node is removed",
      60_000,
      () => cluster.view(requested).members.length === 3,
    );
    await ignoringProcessExit(async () => {
      removed.start();
      await cluster.until("the node exits", 30_000, () => cluster.failures.length > 0);
    });
    assertMatch(
      cluster.failures.pop()!,
      /n3: This node was removed from its cluster: .*start the node with an empty data directory/,
    );
    removed.wipe();
    removed.start();
    const isReady = () => removed.process?.running?.node.api.ready().ready ?? false;
    await cluster.until("the node has rejoined", 60_000, isReady);
  });
});
