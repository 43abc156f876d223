// Tests that quiesced Raft groups react to node failures, link resets, writes and expiry
// (invariant: safe-quiescence).

import { assert, assertEquals } from "@std/assert";
import { onPeerSuspected } from "../../../../src/node/hosting/peer_events.ts";
import { MessageType, newMessage } from "../../../../src/raft/mod.ts";
import type { IdleCluster } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";

const OPTIONS = { nodes: 3, partitions: 12 };

/** Returns the node that leads the most partitions. */
function busiest(cluster: IdleCluster): SimNode {
  const leads = (node: SimNode) =>
    cluster.replicas([node]).filter(({ replica }) => replica.isLeader).length;
  return cluster.nodes.toSorted((a, b) => leads(b) - leads(a))[0];
}

function hasLeaders(cluster: IdleCluster, nodes: readonly SimNode[]): boolean {
  const leaders = new Set(
    cluster.replicas(nodes).filter(({ replica }) => replica.isLeader).map(({ partition }) =>
      partition
    ),
  );
  return cluster.replicas(nodes).every(({ partition }) => leaders.has(partition));
}

Deno.test("a quiesced cluster keeps its leaders and sends only keepalives and gossip", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    // Wait for leader balancing, which starts once the map is stable and briefly wakes groups.
    await cluster.run(15_000);
    await cluster.until("all groups are quiesced again", 10_000, () => cluster.isQuiesced());
    const leaders = cluster.leaders();
    const bytes = () =>
      cluster.nodes.flatMap(({ process }) => process!.running!.node.transport.status())
        .reduce((sum, { writtenBytes }) => sum + writtenBytes, 0);
    const before = bytes();
    let awake = 0;
    for (let second = 0; second < 60; second++) {
      await cluster.run(1000);
      if (!cluster.isQuiesced()) awake++;
    }
    assertEquals(awake, 0);
    assertEquals(cluster.leaders(), leaders);
    // The budget covers keepalives (28 bytes plus a frame header, ten per second on each of six
    // links) and gossip (about four 300-byte messages per node every 500 ms).
    const bytesMax = 60 * (10 * 6 * 48 + 3 * 2 * 4 * 300);
    assert(bytes() - before < bytesMax, `${bytes() - before} bytes`);
  });
});

Deno.test("quiesced groups elect new leaders within two seconds of a power cut", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const lost = busiest(cluster);
    const others = cluster.nodes.filter((node) => node !== lost);
    lost.powerCut(true);
    await cluster.until("new leaders", 2000, () => hasLeaders(cluster, others));
    lost.start();
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
    cluster.leaders();
  });
});

Deno.test("a paused leader of quiesced groups is replaced and rejoins as a follower", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const hung = busiest(cluster);
    const others = cluster.nodes.filter((node) => node !== hung);
    const { incarnation } = hung.process!;
    incarnation.pause();
    await cluster.until("new leaders", 2500, () => hasLeaders(cluster, others));
    incarnation.resume();
    await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
    cluster.leaders();
  });
});

Deno.test("quiesced groups replace a leader whose inbound or outbound links fail", async () => {
  for (const direction of ["out", "in"] as const) {
    await withIdleCluster(OPTIONS, async (cluster) => {
      const cut = busiest(cluster);
      const others = cluster.nodes.filter((node) => node !== cut);
      for (const other of others) {
        if (direction === "out") cluster.network.blackhole(cut.name, other.name);
        else cluster.network.blackhole(other.name, cut.name);
      }
      await cluster.until("new leaders", 4000, () => hasLeaders(cluster, others));
      cluster.network.healAll();
      await cluster.until("all groups are quiesced", 20_000, () => cluster.isQuiesced());
      cluster.leaders();
    });
  }
});

Deno.test("a link reset wakes groups without changing their leaders", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    await cluster.run(15_000);
    await cluster.until("all groups are quiesced", 10_000, () => cluster.isQuiesced());
    const leaders = cluster.leaders();
    const [a, b] = cluster.nodes;
    cluster.network.reset(a.name, b.name);
    await cluster.until("a group wakes up", 1000, () => !cluster.isQuiesced());
    await cluster.until("all groups are quiesced again", 10_000, () => cluster.isQuiesced());
    assertEquals(cluster.leaders(), leaders);
  });
});

Deno.test("a write to a quiesced group completes promptly and wakes no other group", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    await cluster.run(15_000);
    await cluster.until("all groups are quiesced", 10_000, () => cluster.isQuiesced());
    const startedMs = cluster.scheduler.nowMs;
    const response = await cluster.fetch(cluster.nodes[0], "/key/a", { method: "PUT", body: "1" });
    assertEquals(response.status, 201);
    assert(cluster.scheduler.nowMs - startedMs < 100);
    const awake = new Set(
      cluster.replicas().filter(({ replica }) => !replica.asleep).map(({ partition }) => partition),
    );
    assertEquals(awake.size, 1);
  });
});

Deno.test("a key in a quiesced group expires within 200 ms of its deadline", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [node] = cluster.nodes;
    await cluster.fetch(node, "/key/a?ttl=10", { method: "PUT", body: "1" });
    await cluster.run(6000);
    await cluster.until("all groups are quiesced", 3000, () => cluster.isQuiesced());
    const counted = () =>
      cluster.replicas().reduce(
        (sum, hosted) => sum + (hosted.kind === "data" && hosted.machine.store.get("a") ? 1 : 0),
        0,
      );
    assertEquals(counted(), 3);
    await cluster.until("the key has expired on every replica", 4200, () => counted() === 0);
  });
});

Deno.test("followers ignore a delayed Quiesce message from a crashed leader", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const lost = busiest(cluster);
    const led = cluster.replicas([lost]).filter(({ replica }) => replica.isLeader);
    const late = led.map(({ partition, replica }) => {
      const { id, term, core } = replica;
      return { partition, from: id, term, index: core.lastIndex };
    });
    lost.powerCut(false);
    const others = cluster.nodes.filter((node) => node !== lost);
    const waiting = () =>
      others.flatMap((node) =>
        cluster.replicas([node]).flatMap(({ partition, replica }) => {
          const word = late.find((one) => one.partition === partition && one.term === replica.term);
          return word !== undefined && replica.leader === 0 ? [{ node, replica, word }] : [];
        })
      );
    await cluster.until("a follower has no leader", 1000, () => waiting().length > 0);
    for (const { node, replica, word } of waiting()) {
      const { from, term, index } = word;
      const message = Object.assign(newMessage(MessageType.Quiesce, replica.id, from), {
        term,
        logTerm: term,
        index,
        commit: index,
      });
      node.process!.incarnation.run(() => replica.step(message, 0));
      assertEquals(replica.asleep, false);
    }
    await cluster.until("new leaders", 2500, () => hasLeaders(cluster, others));
  });
});

Deno.test("followers forget a wrongly suspected leader and rediscover it within 200 ms", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    await cluster.run(15_000);
    await cluster.until("all groups are quiesced", 10_000, () => cluster.isQuiesced());
    const leaders = cluster.leaders();
    const suspected = busiest(cluster);
    const led = cluster.replicas([suspected]).filter(({ replica }) => replica.isLeader);
    const { nodeId } = suspected.process!.running!.node;
    const [other] = cluster.nodes.filter((node) => node !== suspected);
    const { incarnation, running } = other.process!;
    const { hosting, topology } = running!.node;
    const followers = cluster.replicas([other])
      .filter(({ partition }) => led.some((one) => one.partition === partition));
    // The leader may respond at any moment, so every event is checked.
    let hasForgotten = false;
    cluster.afterEvent = () => {
      hasForgotten ||= followers.every(({ replica }) => !replica.asleep && replica.leader === 0);
    };
    incarnation.run(() => onPeerSuspected(hosting, topology, nodeId));
    await cluster.until(
      "the leader is forgotten, and known again",
      200,
      () => hasForgotten && followers.every(({ replica }) => replica.leader !== 0),
    );
    assertEquals(cluster.leaders(), leaders);
  });
});

Deno.test("a group quiesces although all clocks have jumped beyond a running TTL", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const put = (path: string) =>
      cluster.fetch(cluster.nodes[0], path, { method: "PUT", body: "v" });
    await put("/key/session?ttl=1000");
    for (const node of cluster.nodes) node.jumpWall(3_600_000);
    await cluster.run(5000);
    await put("/key/other");
    await cluster.until("the group is quiesced", 10_000, () => cluster.isQuiesced());
    assertEquals((await cluster.fetch(cluster.nodes[0], "/key/session")).status, 200);
  });
});
