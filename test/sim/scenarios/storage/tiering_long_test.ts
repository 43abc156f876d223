// Tests tiering on simulated clusters with a tiny memory budget: eviction, checkpoints, recovery,
// prefetch before apply, streamed snapshots and the deletion of value files.

import { assert, assertEquals } from "@std/assert";
import { type IdleOptions, ignoringProcessExit } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { inspect } from "../../themes/tiering/inspection.ts";
import type { SimNode } from "../../world/sim_node.ts";
import {
  flipValue,
  hostedOn,
  keyAt,
  PARTITION,
  pathsOn,
  TieredPartition,
  valueStats,
} from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

const BUDGET_BYTES = 16 * 1024;
const ALL_TIERED = { n0: BUDGET_BYTES, n1: BUDGET_BYTES, n2: BUDGET_BYTES, n3: BUDGET_BYTES };
const KEYS = range(0, 300);

function withPartition(
  options: Partial<IdleOptions>,
  body: (partition: TieredPartition, nodes: SimNode[]) => Promise<void>,
): Promise<void> {
  const all = { nodes: 3, partitions: 1, budgetBytesOf: ALL_TIERED, ...options };
  return withIdleCluster(all, (cluster) => body(new TieredPartition(cluster), cluster.nodes));
}

function coldCount(node: SimNode): number {
  return hostedOn(node)!.machine.store.cold!.size;
}

function snapshotKind(node: SimNode) {
  return hostedOn(node)!.snapshots.latest?.kind;
}

Deno.test("tiered and untiered replicas have equal states, also after power cuts", async () => {
  const budgetBytesOf = { n0: BUDGET_BYTES, n1: BUDGET_BYTES };
  await withPartition({ budgetBytesOf }, async (partition, nodes) => {
    await partition.fill(KEYS);
    assertEquals(nodes.map(coldCount), [KEYS.length, KEYS.length, 0]);
    await partition.checkpoint(nodes[0]);
    assertEquals(snapshotKind(nodes[0]), "checkpoint");
    await partition.fill(range(0, 400, 3));
    // Replay after the restart must fetch these values.
    await partition.write(range(1, 100, 3).map((number) => partition.touch(number)));
    await partition.assertWhole();
    for (const node of nodes) node.powerCut(false);
    for (const node of nodes) partition.cluster.scheduler.schedule(0, () => node.start());
    await partition.assertWhole();
    assertEquals(pathsOn(nodes[2], "values"), []);
  });
});

Deno.test("nothing spills while the data fits, or from the history", async () => {
  await withPartition({ nodes: 1, budgetBytesOf: { n0: 2 ** 24 } }, async (partition, [node]) => {
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    assertEquals([pathsOn(node, "values"), snapshotKind(node)], [[], "image"]);
  });
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.write(KEYS.map((number) => partition.newPut(number)));
    await partition.cluster.run(2000);
    assertEquals(coldCount(node), 0);
    assert(hostedOn(node)!.machine.store.stats().historyBytes > KEYS.length * 1024);
  });
});

Deno.test("a node that restarts without a budget opens its checkpoint and spills no more", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    node.powerCut(false);
    node.reconfigure({ tiering: undefined });
    await partition.assertWhole();
    await partition.fill(range(300, 400));
    assertEquals(coldCount(node), KEYS.length);
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    assertEquals([pathsOn(node, "values/"), snapshotKind(node)], [[], "image"]);
  });
});

Deno.test("a node that restarts with a budget spills its image and replaces it", async () => {
  await withPartition({ nodes: 1, budgetBytesOf: {} }, async (partition, [node]) => {
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    node.crash();
    node.reconfigure({ tiering: { budgetBytes: BUDGET_BYTES } });
    await partition.assertWhole();
    await partition.cluster.run(300);
    assertEquals([coldCount(node), snapshotKind(node)], [KEYS.length, "checkpoint"]);
  });
});

for (const hasNewIndex of [true, false]) {
  const which = hasNewIndex ? "a new index" : "the same index";
  Deno.test(`a checkpoint of ${which} survives a crash at every disk call`, async () => {
    await ignoringProcessExit(() =>
      withPartition({ nodes: 1 }, async (partition, [node]) => {
        await partition.fill(range(0, 60));
        for (const powerCut of [true, false]) {
          for (let call = 1, hasCrashed = true; hasCrashed; call++) {
            await partition.fill(range(call % 3, 60, 3));
            await partition.checkpoint(node);
            // Compaction moves values that no log entry can restore.
            const { tier, replica } = hostedOn(node)!;
            assert(await partition.on(node, () => tier.values.compact(true)));
            if (hasNewIndex) await partition.write([partition.newPut(call)]);
            let calls = 0;
            const crash = () => powerCut ? node.powerCut(false) : node.crash();
            node.onDiskCall = () => void (++calls === call && crash());
            await partition.on(node, () => replica.wantCheckpoint());
            await partition.cluster.run(100);
            node.onDiskCall = undefined;
            hasCrashed = calls >= call;
            assert(hasCrashed || call > 8, `a checkpoint took only ${calls} disk calls`);
            if (!hasCrashed) crash();
            partition.cluster.scheduler.schedule(0, () => node.start());
            await partition.cluster.until("a start", 5000, () => hostedOn(node) !== undefined);
            const where = `call ${call}, power cut: ${powerCut}`;
            assert(!hostedOn(node)!.replica.awaitingSnapshot, where);
            assertEquals(pathsOn(node, `snapshots/${PARTITION}-`).length, 1, where);
            await partition.assertWhole();
          }
        }
      })
    );
  });
}

Deno.test("recovery deletes unnamed value files, but none without a readable checkpoint", async () => {
  await withPartition({}, async (partition, nodes) => {
    const node = nodes.find((one) => one !== partition.leader)!;
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    const named = pathsOn(node, "values/");
    node.crash();
    await partition.catchUp(node);
    await partition.fill(range(300, 600));
    const written = pathsOn(node, "values/");
    assert(written.length > named.length);
    const [checkpoint] = pathsOn(node, `snapshots/${PARTITION}-`);
    const restart = async () => {
      for (const one of nodes) one.crash();
      node.flipBit(checkpoint, 500);
      node.reconfigure({ tiering: undefined });
      partition.cluster.scheduler.schedule(0, () => node.start());
      await partition.cluster.until("a start", 10_000, () => hostedOn(node) !== undefined);
      await partition.cluster.run(1500);
      return [hostedOn(node)!.replica.awaitingSnapshot, pathsOn(node, "values/")];
    };
    assertEquals(await restart(), [true, written]);
    assertEquals(await restart(), [false, named]);
    await restart();
    // The leader's stream replaces the damaged checkpoint and its files.
    for (const one of nodes) partition.cluster.scheduler.schedule(0, () => one.start());
    await partition.assertWhole();
    assertEquals(pathsOn(node, "values/"), []);
  });
});

Deno.test("apply waits for slow reads without a blocking read or an election", async () => {
  await withPartition({}, async (partition, nodes) => {
    await partition.fill(KEYS);
    const leader = partition.leader!;
    const { term } = hostedOn(leader)!.replica;
    // Each read takes longer than an election timeout.
    for (const node of nodes) node.valueReadDelayMs = 1500;
    const acknowledged = partition.on(leader, async () => {
      const writes = [];
      for (const number of range(0, 40)) {
        writes.push(partition.submit(leader, partition.touch(number)));
        await new Promise<void>((resolve) => leader.process!.clock.setTimer(10, resolve));
      }
      return Promise.all(writes);
    });
    assert((await acknowledged).every(Boolean), "queued entries must share their waits");
    assertEquals(hostedOn(leader)!.replica.term, term);
    for (const node of nodes) node.valueReadDelayMs = 0;
    await partition.assertWhole();
  });
});

Deno.test("apply fetches a value that was evicted while its entry waited", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.fill(KEYS);
    const { machine: { store }, tier } = hostedOn(node)!;
    const { budget } = node.process!.running!.node.hosting.tiering;
    budget.usedBytes -= 2 ** 30;
    await partition.fill([1]);
    assertEquals(store.cold!.locate(keyAt(1)), undefined);
    node.valueReadDelayMs = 500;
    const then = [0, 1].map((number) => ({ kind: "get", key: keyAt(number) } as const));
    const written = { ok: false };
    await partition.on(node, () => {
      partition.propose(node, { kind: "txn", compares: [], then, else: [] })
        .then((ok) => written.ok = ok);
    });
    await partition.cluster.run(100);
    await partition.on(node, () => (tier.evict(Infinity), tier.sync()));
    assert(!written.ok && store.cold!.locate(keyAt(1)) !== undefined);
    await partition.cluster.until("the transaction", 3000, () => written.ok);
    assertEquals(valueStats(node).blockingReads, 0);
  });
});

Deno.test("a leader whose entry needs a lost value hands over and fetches a snapshot", async () => {
  const events: unknown[] = [];
  await withPartition({ onLog: (_, __, { event }) => events.push(event) }, async (partition) => {
    await partition.fill(KEYS);
    const leader = partition.leader!;
    await partition.checkpoint(leader);
    flipValue(leader, 7);
    // The followers apply the touch first, which replaces the revision that the leader needs.
    leader.valueReadDelayMs = 100;
    await partition.on(leader, () => void partition.submit(leader, partition.touch(7)));
    await partition.cluster.until(
      "a new leader",
      1000,
      () => ![leader, undefined].includes(partition.leader),
    );
    leader.valueReadDelayMs = 0;
    await partition.cluster.run(100);
    await partition.fill([1000]);
    await partition.assertWhole();
    assert(events.includes("replica.value_lost") && events.includes("snapshot.sent"));
  });
});

Deno.test("a sole replica applies nothing while a value is unreadable, and then resumes", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    const { replica } = hostedOn(node)!;
    const { appliedIndex } = replica;
    flipValue(node, 7);
    await partition.on(node, () => void partition.propose(node, partition.touch(7)));
    await partition.cluster.run(2500);
    assertEquals([replica.appliedIndex, replica.awaitingSnapshot], [appliedIndex, true]);
    flipValue(node, 7);
    await partition.assertWhole();
  });
});

Deno.test("a follower whose apply is stuck stops taking appends, and catches up later", async () => {
  await withPartition({}, async (partition, nodes) => {
    await partition.fill(KEYS);
    const slow = nodes.find((node) => node !== partition.leader)!;
    await partition.checkpoint(slow);
    slow.valueReadDelayMs = 20_000;
    await partition.write([partition.touch(0)]);
    const value = new Uint8Array(2 ** 20);
    for (let i = 0; i < 40; i++) {
      await partition.write([{ kind: "put", key: "big", value, contentType: "a/b" }]);
    }
    await partition.write([{ kind: "delete", key: "big" }]);
    const lastIndex = (node: SimNode) => hostedOn(node)!.replica.core.lastIndex;
    assert(lastIndex(slow) <= lastIndex(partition.leader!) - 6);
    slow.valueReadDelayMs = 0;
    await partition.assertWhole();
  });
});

Deno.test("a leader whose apply waits rejects writes before its log outgrows memory", async () => {
  // A sole replica would read the value before it proposes the entry.
  await withPartition({}, async (partition) => {
    await partition.fill(KEYS);
    const node = partition.leader!;
    await partition.checkpoint(node);
    const { core } = hostedOn(node)!.replica;
    const { lastIndex } = core;
    node.valueReadDelayMs = 9000;
    const put = { kind: "put", key: "big", value: new Uint8Array(2 ** 20), contentType: "a/b" };
    for (const command of [partition.touch(0), ...new Array(40).fill(put)]) {
      await partition.on(node, () => void partition.submit(node, command));
      await partition.cluster.run(150);
    }
    assert(core.lastIndex - lastIndex <= 34, `${core.lastIndex - lastIndex} entries were taken`);
    node.valueReadDelayMs = 0;
    await partition.catchUp(node);
    await partition.write([{ kind: "delete", key: "big" }]);
    await partition.assertWhole();
  });
});

Deno.test("a new follower joins under writes from one stream, and checkpoints at once", async () => {
  const sent: unknown[] = [];
  const onLog: IdleOptions["onLog"] = (_, __, { event, partition }) => {
    if (event === "snapshot.sent" && partition === PARTITION) sent.push(event);
  };
  await withPartition({ nodes: 2, logWindowBytes: 4096, onLog }, async (partition, nodes) => {
    await partition.fill(range(0, 2500));
    const leader = partition.leader!;
    await partition.checkpoint(leader);
    for (const node of nodes) node.valueReadDelayMs = 300;
    const joined = partition.cluster.join("n2");
    for (let round = 0; !hostedOn(joined)?.replica.admitted; round++) {
      assert(round < 200, "the follower did not join");
      await partition.fill(range(round, 2500, 250));
      assertEquals(snapshotKind(leader), "checkpoint");
    }
    for (const node of nodes) node.valueReadDelayMs = 0;
    await partition.cluster.waitForMoves(20_000);
    await partition.assertWhole();
    assertEquals([sent.length, snapshotKind(joined)], [1, "checkpoint"]);
    assertEquals(valueStats(leader).fetchedBytes, 0);
    joined.powerCut(false);
    await partition.assertWhole();
  });
});

Deno.test("a moved replica leaves no value files behind, even after a crash", async () => {
  for (const crashes of [false, true]) {
    await ignoringProcessExit(() =>
      withPartition({}, async (partition, nodes) => {
        const { cluster } = partition;
        await partition.fill(KEYS);
        const old = nodes[2];
        await partition.checkpoint(old);
        old.onDiskCall = ({ kind, path }) => {
          if (!crashes || kind !== "remove" || !path.startsWith("values/")) return;
          old.onDiskCall = undefined;
          old.crash();
          cluster.scheduler.schedule(100, () => old.start());
        };
        const joined = cluster.join("n3");
        await cluster.until(
          "a new member",
          10_000,
          () => cluster.view(nodes[0]).members.length > 3,
        );
        await cluster.waitForMoves(20_000);
        const response = await cluster.post(nodes[0], "/cluster/members", {
          action: "drain",
          node: old.name,
        });
        assert(response.status < 300, JSON.stringify(response));
        await cluster.until("no files", 60_000, () => pathsOn(old, "values/").length === 0);
        assertEquals(old.onDiskCall === undefined, crashes);
        await partition.assertWhole([nodes[0], nodes[1], joined]);
      })
    );
  }
});

Deno.test("an idle partition compacts and frees the files of deleted values", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.fill(range(0, 3000));
    // Compaction ends after the last entry and the checkpoint of its index.
    node.valueReadDelayMs = 1000;
    await partition.delete(range(0, 3000).filter((number) => number % 4 > 0));
    await partition.checkpoint(node);
    node.valueReadDelayMs = 0;
    await partition.cluster.run(15_000);
    const { fileBytes, liveBytes } = valueStats(node);
    assert(fileBytes <= 1.6 * liveBytes, `${fileBytes} bytes in files, ${liveBytes} live`);
    node.powerCut(false);
    await partition.assertWhole();
  });
});

Deno.test("a checkpoint that fails on a full disk releases its clone", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.fill(KEYS);
    node.limitSpace(0);
    await partition.checkpoint(node);
    assertEquals(snapshotKind(node), undefined);
    node.freeSpace();
    await partition.cluster.until("a retry", 5000, () => snapshotKind(node) === "checkpoint");
    await partition.cluster.run(1500);
    await partition.delete(KEYS);
    await partition.cluster.until("no files", 30_000, () => valueStats(node).files === 0);
  });
});

Deno.test("the scrub finds a flipped bit that nothing reads", async () => {
  await withPartition({ nodes: 1 }, async (partition, [node]) => {
    await partition.fill(KEYS);
    await partition.checkpoint(node);
    flipValue(node, 7);
    await partition.cluster.until("the scrub", 700_000, () => valueStats(node).damagedReads > 0);
  });
});

Deno.test("salvage applies uncommitted entries to cold data, and releases its clone", async () => {
  await withPartition({}, async (partition, nodes) => {
    const { cluster } = partition;
    await partition.fill(KEYS);
    const leader = partition.leader!;
    const [survivor, other] = nodes.filter((node) => node !== leader);
    await partition.checkpoint(survivor);
    const { replica } = hostedOn(survivor)!;
    // The survivor must have the entry before any other node, so that it is not committed.
    for (const node of [leader, other]) node.slowSyncs(100, 1000);
    await partition.on(leader, () => void partition.submit(leader, partition.touch(7)));
    await cluster.scheduler.runUntil(
      "the entry",
      1000,
      () => replica.core.stableIndex > replica.appliedIndex,
    );
    for (const node of [leader, other]) node.crash();
    await cluster.until("no leader", 5000, () => replica.leader === 0);
    const { api } = survivor;
    const left = await partition.on(survivor, () => api.salvagePartition(PARTITION));
    assert(left.ok);
    assertEquals(valueStats(survivor).blockingReads, 0);
    const records = [...left.state.records.range("", undefined)];
    assertEquals(inspect(() => records.map(({ value }) => value)), [...partition.model.values()]);
    assertEquals(records.filter(({ expiresAtMs }) => expiresAtMs).map(({ key }) => key), [
      keyAt(7),
    ]);
    left.state.records.release();
    await partition.catchUp(other);
    await partition.delete(KEYS);
    await cluster.until("no files", 30_000, () => valueStats(survivor).files === 0);
  });
});
