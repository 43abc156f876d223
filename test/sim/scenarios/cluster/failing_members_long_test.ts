// Tests that every group that can be repaired is repaired, and that the reports count only voters
// that can take a write (invariant: only-working-voters-count).

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  FOLLOWER_DISK_FREE_BYTES_MIN,
  LEADER_DISK_FREE_BYTES_MIN,
} from "../../../../src/base/limits.ts";
import { ReplicaManager } from "../../../../src/node/hosting/replica_manager.ts";
import { SnapshotTransfers } from "../../../../src/node/hosting/snapshot_transfers.ts";
import { MemberPolls } from "../../../../src/node/cluster/health/member_polls.ts";
import { SnapshotStore } from "../../../../src/snapshot/mod.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { fetchJson, listUnwritable, listVoters, replaceMethod } from "./machines.ts";

const DEAD_AFTER_MS = 10_000;
const OPTIONS = { nodes: 4, partitions: 2, deadAfterMs: DEAD_AFTER_MS };

const countVoters = (cluster, { name }) =>
  listVoters(cluster).filter((names) => names.includes(name)).length;

/** Returns a voter of partition 1 that does not lead the meta group, and another node. */
function pickVictim(cluster) {
  const victim = cluster.nodes.find(({ name, process }) =>
    listVoters(cluster)[1].includes(name) && !process.running.node.hosting.meta().replica.isLeader
  );
  return [victim, cluster.nodes.find((node) => node !== victim)];
}

/** Makes every call of an asynchronous method wait for `delayMs` first. */
function delayMethod(cluster, type, name, delayMs) {
  return replaceMethod(type, name, (original) =>
    async function (...args) {
      await new Promise((resolve) => cluster.scheduler.schedule(delayMs, resolve));
      return original.apply(this, args);
    });
}

/** Waits until the node has no voter, and checks that the cluster tolerates a failure again. */
async function requireReplacement(cluster, victim, observer) {
  await cluster.until(
    "it is replaced",
    2 * DEAD_AFTER_MS,
    () => countVoters(cluster, victim) === 0,
  );
  await cluster.run(2000);
  assertEquals((await fetchJson(cluster, observer, "/cluster/status")).tolerates.node.failures, 1);
}

Deno.test("a node that works briefly in a crash loop is replaced, and gets nothing back", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [victim] = pickVictim(cluster);
    const counts = [];
    for (let cycle = 0; cycle < 12; cycle++) {
      victim.crash();
      await cluster.run(1500);
      victim.start();
      await cluster.run(1500);
      counts.push(countVoters(cluster, victim));
    }
    assertEquals(counts.slice(-3), [0, 0, 0]);
    const hasShare = () => countVoters(cluster, victim) > 0;
    await cluster.until("it gets replicas again", 2 * DEAD_AFTER_MS, hasShare);
  });
});

Deno.test("a dead voter is replaced with the vote of a node in a crash loop", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 5, partitions: 1 }, async (cluster) => {
    const [looping, lost] = cluster.nodes.filter(({ name, process }) =>
      listVoters(cluster)[1].includes(name) && !process.running.node.hosting.meta().replica.isLeader
    );
    for (let cycle = 0; listVoters(cluster)[1].includes(lost.name); cycle++) {
      assert(cycle < 10, "the repair must not wait for the end of the loop");
      looping.crash();
      if (cycle === 3) lost.crash();
      await cluster.run(5000);
      looping.start();
      await cluster.run(3000);
    }
  });
});

Deno.test("a node that always crashes before it has answered the leader is replaced", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [victim] = pickVictim(cluster);
    const { nodeId } = victim.process.running.node;
    using _ = replaceMethod(MemberPolls, "poll", (poll) =>
      function (other) {
        if (other !== nodeId) poll.call(this, other);
      });
    victim.crash();
    for (let cycle = 0; cycle < 7; cycle++) {
      await cluster.run(2000);
      victim.start();
      await cluster.run(200);
      victim.crash();
    }
    assertEquals(countVoters(cluster, victim), 0);
  });
});

Deno.test("a node that never finishes starting is replaced, and the log says why", async () => {
  const reasons = [];
  const onLog = (_node, _message, { event, reason }) =>
    event === "member.failed" && reasons.push(reason);
  await withIdleCluster({ ...OPTIONS, onLog }, async (cluster) => {
    const [victim, observer] = pickVictim(cluster);
    // The node has opened its meta replica by then, and so answers gossip.
    using _ = replaceMethod(ReplicaManager, "start", (start) =>
      function (...args) {
        this.tiering.whileReplaying = () => new Promise(() => {});
        return start.apply(this, args);
      });
    victim.crash();
    victim.start();
    await requireReplacement(cluster, victim, observer);
    assertMatch(reasons.join("\n"), /^it does not finish starting.*$/);
  });
});

Deno.test("a member that returns in time keeps its replicas, although its start ends too late", async () => {
  await withIdleCluster(OPTIONS, async (cluster) => {
    const [victim] = pickVictim(cluster);
    const before = listVoters(cluster);
    using _ = delayMethod(cluster, ReplicaManager, "start", 0.7 * DEAD_AFTER_MS);
    victim.crash();
    await cluster.run(0.7 * DEAD_AFTER_MS);
    victim.start();
    for (let ms = 0; ms < 2 * DEAD_AFTER_MS; ms += 100) {
      await cluster.run(100);
      assertEquals(listVoters(cluster), before);
    }
  });
});

const DISK_FAULTS = {
  hangs: (node) => node.slowSyncs(3_600_000, 3_600_000),
  "stays full": (node) => node.limitSpace(0),
};

for (const [fault, inject] of Object.entries(DISK_FAULTS)) {
  Deno.test(`a node whose disk ${fault} is replaced`, async () => {
    await withIdleCluster(OPTIONS, async (cluster) => {
      const [victim, observer] = pickVictim(cluster);
      inject(victim);
      await listUnwritable(cluster, observer);
      await requireReplacement(cluster, victim, observer);
      assertEquals(await listUnwritable(cluster, observer), []);
    });
  });
}

Deno.test("no node is stoppable beside a voter that has run out of space", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 3 }, async (cluster) => {
    const [full, observer] = pickVictim(cluster);
    const describe = async () => {
      const { tolerates, fullDisks } = await fetchJson(cluster, observer, "/cluster/status");
      const { stoppable } = await fetchJson(cluster, observer, "/health/stoppable");
      return [tolerates.node.failures, fullDisks, stoppable];
    };
    full.limitSpace(0);
    await cluster.run(2 * DEAD_AFTER_MS);
    assertEquals(await describe(), [0, [full.name], false]);
    assertEquals(countVoters(cluster, full), 3, "without a spare, it keeps its voters");
    full.freeSpace();
    await cluster.run(5000);
    assertEquals(await describe(), [1, undefined, true]);
  });
});

Deno.test("a leader that is low on space pauses no deletes for a follower whose disk hangs", async () => {
  await withIdleCluster({ nodes: 3, partitions: 3, seed: 1 }, async (cluster) => {
    const [hung, ...low] = cluster.nodes.toReversed();
    hung.slowSyncs(3_600_000, 3_600_000);
    for (const node of low) {
      node.limitSpace((LEADER_DISK_FREE_BYTES_MIN + FOLLOWER_DISK_FREE_BYTES_MIN) / 2);
    }
    await cluster.run(6000);
    for (let i = 0; i < 100; i++) {
      const sentMs = cluster.scheduler.nowMs;
      const path = `/key/${cluster.findTag(1)}`;
      assertEquals((await cluster.fetch(low[1], path, { method: "DELETE" })).status, 404);
      assert(cluster.scheduler.nowMs - sentMs < 200, `delete ${i} waited for a transfer`);
      await cluster.run(100);
    }
  });
});

Deno.test("moves that have lost their majority keep no other partition from its repair", async () => {
  await withIdleCluster({ nodes: 5, partitions: 24, deadAfterMs: 3000 }, async (cluster) => {
    const [first, ...others] = cluster.nodes;
    const listMoves = () => cluster.view(others[0]).moves.filter(({ partition }) => partition > 0);
    let second;
    {
      using _ = replaceMethod(SnapshotTransfers, "onDatagram", () => () => {});
      first.crash();
      await cluster.until("repairs start", 10_000, () => listMoves().length >= 4);
      await cluster.run(1000);
      // The second machine to fail is needed by two moves to one node, which fill its slots.
      const voters = listVoters(cluster);
      second = others.find(({ name }) => {
        const targets = listMoves().filter(({ partition }) => voters[partition].includes(name))
          .map(({ adding }) => adding[0]);
        return new Set(targets).size < targets.length;
      });
      second.crash();
    }
    const countLiving = (names) =>
      names.filter((n) => n !== first.name && n !== second.name).length;
    const isRepaired = () => listVoters(cluster).every((names) => countLiving(names) !== 2);
    await cluster.until("all groups with a majority are repaired", 60_000, isRepaired);
    assert(listVoters(cluster).some((names) => countLiving(names) === 1));
  });
});

Deno.test("a repair is not cancelled while its leader writes the snapshot", async () => {
  const events = new Set();
  const onLog = (_node, _message, { event }) => events.add(event);
  await withIdleCluster({ ...OPTIONS, partitions: 1, onLog }, async (cluster) => {
    const [victim] = pickVictim(cluster);
    using _ = delayMethod(cluster, SnapshotStore, "write", 50_000);
    victim.crash();
    await cluster.until("it is replaced", 120_000, () => countVoters(cluster, victim) === 0);
    assertEquals(events.has("move.stalled"), false);
  });
});

/** Restarts the node `count` times, and returns its number of voters after each cycle. */
async function restartInLoop(cluster, node, count, downMs, upMs) {
  const counts = [];
  while (counts.length < count) {
    node.crash();
    await cluster.run(downMs);
    node.start();
    await cluster.run(upMs);
    counts.push(countVoters(cluster, node));
  }
  return counts;
}

Deno.test("a node that works for a while between its crashes is replaced, until it stays up", async () => {
  await withIdleCluster({ ...OPTIONS, deadAfterMs: 30_000 }, async (cluster) => {
    const [victim] = pickVictim(cluster);
    assertEquals((await restartInLoop(cluster, victim, 9, 8000, 20_000)).slice(-3), [0, 0, 0]);
    await cluster.until("it gets replicas again", 30_000, () => countVoters(cluster, victim) > 0);
  });
});

Deno.test("a member keeps its replicas over a few outages, and over many that are far apart", async () => {
  const events = new Set();
  const onLog = (_node, _message, { event }) => events.add(event);
  await withIdleCluster({ ...OPTIONS, deadAfterMs: 30_000, onLog }, async (cluster) => {
    const [victim] = pickVictim(cluster);
    events.clear();
    await restartInLoop(cluster, victim, 2, 24_000, 15_000);
    await restartInLoop(cluster, victim, 4, 24_000, 35_000);
    assertEquals([events.has("member.failed"), events.has("move.started")], [false, false]);
  });
});

Deno.test("a successor replaces the destroyed voter, and not one that keeps restarting", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 3 }, async (cluster) => {
    const [sound, flapping, destroyed] = cluster.nodes;
    await restartInLoop(cluster, flapping, 6, 3000, 6000);
    destroyed.crash();
    const successor = cluster.join("successor");
    await restartInLoop(cluster, flapping, 5, 3000, 6000);
    assertEquals([flapping, destroyed].map((node) => countVoters(cluster, node)), [3, 0]);
    successor.crash();
    await cluster.run(3000);
    assertEquals(await listUnwritable(cluster, sound), []);
  });
});

Deno.test("a full disk is replaced although the meta group keeps changing its leader", async () => {
  await withIdleCluster({ ...OPTIONS, nodes: 5 }, async (cluster) => {
    const [victim, observer] = pickVictim(cluster);
    const others = cluster.nodes.filter((node) => node !== victim);
    victim.limitSpace(0);
    for (let turn = 0; countVoters(cluster, victim) > 0; turn++) {
      assert(turn < 8, "it must be replaced");
      const to = others[turn % others.length].name;
      await cluster.post(observer, "/cluster/transfer", { partition: 0, to });
      await cluster.run(DEAD_AFTER_MS / 2);
    }
  });
});

Deno.test("a former meta leader whose own network keeps failing blames no other member", async () => {
  const events = new Set();
  const onLog = (_node, _message, { event }) => events.add(event);
  await withIdleCluster({ ...OPTIONS, nodes: 3, onLog }, async (cluster) => {
    const flaky = cluster.findLeader(0);
    const others = cluster.nodes.filter((node) => node !== flaky);
    for (let i = 0; i < 6; i++) {
      cluster.network.partition([flaky.name], others.map(({ name }) => name));
      await cluster.run(8000);
      cluster.network.healAll();
      await cluster.run(4000);
    }
    events.clear();
    const { status } = await cluster.post(flaky, "/cluster/transfer", {
      partition: 0,
      to: flaky.name,
    });
    await cluster.run(5000);
    assertEquals([status, events.has("member.failed")], [200, false]);
  });
});

Deno.test("a node gets the newest map although the meta leader cannot send it", async () => {
  await withIdleCluster({ nodes: 5, partitions: 1, logWindowBytes: 1 }, async (cluster) => {
    const nodeOf = ({ process }) => process.running.node;
    const leader = cluster.findLeader(0);
    const [late, ...others] = cluster.nodes.filter((one) =>
      one !== leader && nodeOf(one).hosting.meta()
    );
    await cluster.run(2000);
    late.crash();
    // The missing entries outgrow the map, so the leader would have to write a snapshot.
    for (let i = 0; i < 30; i++) {
      await cluster.post(leader, "/cluster/replicas", { copies: 4 - i % 2, force: true });
      await cluster.run(100);
    }
    await cluster.run(3000);
    // The node queries one of these voters at startup, and nobody can take over without them.
    for (const node of others.slice(0, 2)) node.crash();
    leader.breakDisk("hung");
    const { epoch } = nodeOf(leader).topology;
    late.start();
    await cluster.until(
      "it has the map",
      15_000,
      () => late.process.running?.node.topology.epoch >= epoch,
    );
  });
});
