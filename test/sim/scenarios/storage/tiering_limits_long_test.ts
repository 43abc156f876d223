// Tests tiered clusters at their limits in simulation: the disk reserve, the memory guard, and the
// mark that limits value reads.

import { assert, assertEquals } from "@std/assert";
import { DISK_FREE_BYTES_MIN, FOLLOWER_DISK_FREE_BYTES_MIN } from "../../../../src/base/limits.ts";
import { KiB, MiB } from "../../../../src/base/limits/units.ts";
import type { IdleOptions } from "../../idle_cluster.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { hostedOn, keyAt, TieredPartition, valueStats } from "../../drivers/tiered_partition.ts";
import { range } from "../../../support/arrays.ts";

const ALL_TIERED = { n0: 16 * KiB, n1: 16 * KiB, n2: 16 * KiB };

function withPartition(
  options: Partial<IdleOptions>,
  body: (partition: TieredPartition, nodes: SimNode[], events: unknown[]) => Promise<void>,
): Promise<void> {
  const events: unknown[] = [];
  const onLog = (_node, _message, { event }) => void events.push(event);
  const all = { nodes: 1, partitions: 1, budgetBytesOf: ALL_TIERED, onLog, ...options };
  return withIdleCluster(
    all,
    (cluster) => body(new TieredPartition(cluster), cluster.nodes, events),
  );
}

function tieringOn(node: SimNode) {
  return node.process!.running!.node.hosting.tiering;
}

/** Sends a request for a key that the model ignores, and returns the status and the error code. */
async function request({ cluster }: TieredPartition, node: SimNode, method: string) {
  const response = await cluster.fetch(node, "/key/probe", {
    method,
    ...(method === "PUT" ? { body: "v" } : {}),
  });
  return response.status === 503 ? (await response.json()).code : response.status;
}

for (const [nodes, full] of [[1, [0]], [3, [0, 1, 2]], [3, [1]]] as const) {
  Deno.test(`${full.length} of ${nodes} full disks recover after deletes`, async () => {
    await withPartition({ nodes }, async (partition, all, events) => {
      const { cluster } = partition;
      const limited = full.map((i) => all[i]);
      let count = 4000;
      await partition.fill(range(0, count));
      await cluster.run(1000);
      // Otherwise replacing an older image would free the space.
      for (const node of limited) await partition.checkpoint(node);
      for (const node of limited) node.limitSpace(DISK_FREE_BYTES_MIN + 512 * KiB);
      const isFree = (node) => !tieringOn(node).reserve.isReached;
      // Leadership may move once, before gossip reports that every disk is almost low.
      const hasRoom = () => isFree(full.length < nodes ? limited[0] : partition.leader);
      while (hasRoom()) {
        assert(count < 10_000, "the reserve was not reached");
        await partition.fill(range(count, count += 50));
        await cluster.run(500);
        // The shortage is temporary if the node can still release its WAL.
        if (!hasRoom()) await cluster.run(5000);
      }
      const expected = full.length < nodes ? [201, 200] : ["disk-full", 404];
      for (const node of all) {
        const put = await request(partition, node, "PUT");
        assertEquals([put, await request(partition, node, "DELETE")], expected);
      }

      // The files stay below the compaction ratio, and the deletions alone empty none of them.
      await partition.delete(range(0, count, 4));
      await cluster.until("free space", 8000, () => limited.every(isFree));
      await cluster.run(1000);
      assertEquals(await request(partition, all[0], "PUT"), 201);
      await request(partition, all[0], "DELETE");
      assert(events.includes("values.reserve_reached") && events.includes("values.reserve_left"));
      await partition.assertWhole();
    });
  });
}

Deno.test("a short tiered follower holds no more data, and sees a small deletion", async () => {
  await withPartition({ nodes: 3 }, async (partition, nodes) => {
    const { cluster } = partition;
    await partition.fill(range(0, 2000));
    const [first, second] = nodes.filter((node) => node !== partition.leader);
    const countKeys = (node) => hostedOn(node)!.machine.store.size;
    const runShort = async (node) => {
      await partition.checkpoint(node);
      node.limitSpace(FOLLOWER_DISK_FREE_BYTES_MIN - 16 * MiB);
      await cluster.run(3000);
    };
    await runShort(first);
    await partition.write(range(2000, 2050).map((number) => partition.newPut(number)));
    assertEquals(countKeys(first), 2000);
    await partition.delete(range(0, 100));
    await cluster.until("the deletion", 10_000, () => countKeys(first) === 1950);

    await runShort(second);
    assertEquals(await request(partition, nodes[0], "PUT"), "disk-full");
    await partition.delete(range(100, 110));
    await partition.assertWhole();
  });
});

Deno.test("eviction leaves the reserve, in which expiry and range deletes still work", async () => {
  await withPartition({}, async (partition, [node]) => {
    const { cluster } = partition;
    await partition.fill(range(0, 2000));
    await partition.write(range(2000, 2100).map((number) => partition.newPut(number)));
    await partition.checkpoint(node);
    await partition.write([{ kind: "touch", key: keyAt(0), ttlMs: 3000 }]);
    node.limitSpace(FOLLOWER_DISK_FREE_BYTES_MIN - 512 * KiB);
    await cluster.run(1000);
    const { store } = hostedOn(node)!.machine;
    const coldCount = store.cold!.size;
    await partition.fill([]);
    await cluster.run(4000);
    assertEquals([store.cold!.size, store.size], [coldCount, 2099]);
    assert(!await partition.on(node, () => partition.submit(node, partition.touch(1))));
    await partition.write([{ kind: "clear", start: keyAt(0), end: keyAt(2000) }]);
    await partition.fill([]);
    await cluster.until("free space", 10_000, () => valueStats(node).fileBytes === 0);
    node.freeSpace();
    await cluster.until("eviction", 10_000, () => store.cold!.size === 100);
    assertEquals(await request(partition, node, "PUT"), 201);
  });
});

Deno.test("a new follower takes no snapshot that would spill into the reserve", async () => {
  await withPartition({ nodes: 2, logWindowBytes: 4096 }, async (partition, nodes, events) => {
    const { cluster } = partition;
    await partition.fill(range(0, 2000));
    for (const node of nodes) await partition.checkpoint(node);
    const joined = cluster.join("n2");
    await cluster.until("a new replica", 20_000, () => hostedOn(joined) !== undefined);
    joined.limitSpace(DISK_FREE_BYTES_MIN + MiB);
    await cluster.run(5000);
    assertEquals(hostedOn(joined)!.machine.store.size, 0);
    assert(!events.includes("values.reserve_reached"));
    joined.freeSpace();
    await cluster.waitForMoves(60_000);
    await partition.assertWhole();
  });
});

/** Adds a tiered node whose disk has room for the partition's `count` values only once. */
async function joinWithLittleSpace(partition: TieredPartition, count: number) {
  const { cluster } = partition;
  await partition.fill(range(0, count));
  for (const node of cluster.nodes) await partition.checkpoint(node);
  const joined = cluster.join("n2");
  await cluster.until("a new replica", 20_000, () => hostedOn(joined) !== undefined);
  joined.limitSpace(DISK_FREE_BYTES_MIN + 1.5 * count * KiB + 256 * KiB);
  return joined;
}

Deno.test("a new tiered replica needs its size only once", async () => {
  await withPartition({ nodes: 2, logWindowBytes: 4096 }, async (partition, _, events) => {
    const joined = await joinWithLittleSpace(partition, 2000);
    await partition.cluster.waitForMoves(20_000);
    assert(events.includes("snapshot.sent") && !events.includes("disk.low"));
    await partition.assertWhole();
    joined.powerCut(false);
    await partition.assertWhole();
  });
});

Deno.test("a new tiered replica survives a power cut at each step of a conversion", async () => {
  for (let step = 1, isCut = true; isCut; step++) {
    await withPartition({ nodes: 2, logWindowBytes: 4096 }, async (partition, _, events) => {
      const joined = await joinWithLittleSpace(partition, 700);
      let steps = 0;
      joined.onDiskCall = ({ kind, path }) => {
        if (steps === 0 && !path.startsWith("values") || !/sync|rename/i.test(kind)) return;
        if (++steps === step) joined.powerCut(false);
      };
      const isOver = () => steps >= step || hostedOn(joined)!.machine.store.size > 0;
      await partition.cluster.until("the cut or the load", 20_000, isOver);
      joined.onDiskCall = undefined;
      isCut = steps >= step;
      assert(isCut || step > 1, "nothing was converted");
      await partition.assertWhole();
      assert(!events.includes("values.file_missing"), `step ${step}`);
    });
  }
});

Deno.test("a damaged replica is replaced in place on a node at its reserve", async () => {
  const options = { nodes: 3, logWindowBytes: 4096, checksInvariants: false };
  await withPartition(options, async (partition, all) => {
    const { cluster } = partition;
    const nodes = all.slice(0, 3);
    await partition.fill(range(0, 2000));
    for (const node of nodes) await partition.checkpoint(node);
    const damaged = nodes.find((node) => node !== partition.leader)!;
    const { replicaId } = hostedOn(damaged)!;
    // Restoring an older data directory loses acknowledged entries.
    const backup = cluster.join("backup");
    backup.retired = true;
    damaged.crash();
    backup.copyDisk(damaged);
    damaged.start();
    await partition.fill(range(2000, 2010));
    await cluster.run(3000);
    damaged.crash();
    damaged.copyDisk(backup);
    damaged.limitSpace(FOLLOWER_DISK_FREE_BYTES_MIN - MiB);
    damaged.start();
    await cluster.until("a whole replacement", 30_000, () => {
      const hosted = hostedOn(damaged);
      return hosted?.replicaId !== replicaId && hosted?.machine.store.size === 2010;
    });
    await cluster.waitForMoves(60_000);
    await partition.assertWhole(nodes);
  });
});

Deno.test("compaction does not take the last space of the log", async () => {
  await withPartition({}, async (partition, [node]) => {
    await partition.fill(range(0, 400));
    node.limitSpace(48 * MiB);
    await partition.cluster.run(1000);
    await partition.delete(range(0, 400, 2));
    await partition.cluster.run(5000);
    assertEquals(valueStats(node).compactions, 0);
    node.limitSpace(128 * MiB);
    await partition.cluster.until("compaction", 5000, () => valueStats(node).compactions > 0);
  });
});

Deno.test("a node whose eviction can make room rejects no write, also after a restart", async () => {
  // The budget alone would let the data exceed the limit.
  const options = { memoryMaxBytes: 2 * MiB, budgetBytesOf: { n0: 4 * MiB } };
  await withPartition(options, async (partition, [node], events) => {
    for (let round = 0; round < 20; round++) {
      await partition.fill(range(round * 300, (round + 1) * 300));
      if (round % 10 !== 8) continue;
      node.crash();
      await partition.catchUp(node);
    }
    await partition.write(range(0, 100).map((number) => partition.newPut(number)));
    await partition.cluster.run(2000);
    assert(hostedOn(node)!.machine.store.stats().historyBytes > 100 * KiB, "a shortened history");
    assert(!events.includes("memory.full"));
    await partition.assertWhole();
  });
});

Deno.test("the guard trims a history whose live records keep eviction from making room", async () => {
  await withPartition({ memoryMaxBytes: 2 * MiB }, async (partition, [node]) => {
    for (let round = 0; round < 80; round++) {
      await partition.write(range(round * 50, (round + 1) * 50).map((i) => partition.newPut(i)));
      await partition.cluster.run(300);
    }
    assert(hostedOn(node)!.machine.store.cold!.size > 2000);
  });
});

Deno.test("a node whose index fills its memory reports memory-full until keys are deleted", async () => {
  await withPartition({ memoryMaxBytes: MiB }, async (partition, [node]) => {
    const value = new Uint8Array(30);
    let count = 0;
    while (await request(partition, node, "PUT") !== "memory-full") {
      assert(count < 20_000, "memory never became full");
      const puts = range(count, count += 200)
        .map((i) => ({ kind: "put", key: keyAt(i).padEnd(250, "x"), value, contentType: "a/b" }));
      await partition.on(node, () => Promise.all(puts.map((put) => partition.submit(node, put))));
      await partition.fill([]);
    }
    assert(hostedOn(node)!.machine.store.coldIndexBytes > MiB / 2);
    await partition.write([{ kind: "clear", start: keyAt(0), end: keyAt(count) }]);
    await partition.fill([]);
    await partition.cluster.run(1000);
    assertEquals(await request(partition, node, "PUT"), 200);
  });
});

Deno.test("all replicas are marked as tiered once any member has tiering on, and not before", async () => {
  await withPartition(
    { nodes: 3, partitions: 4, budgetBytesOf: {} },
    async ({ cluster }, nodes) => {
      const marks = () =>
        nodes.flatMap(({ process }) => [...process?.running?.node.hosting.stores() ?? []])
          .map(([, store]) => store.isTiered);
      await cluster.run(3000);
      assertEquals(marks(), Array(12).fill(false));
      nodes[2].crash();
      nodes[2].reconfigure({ tiering: { budgetBytes: MiB } });
      cluster.scheduler.schedule(0, () => nodes[2].start());
      await cluster.until("the marks", 10_000, () => marks().filter(Boolean).length === 12);
    },
  );
});
