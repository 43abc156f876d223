// Tests recovery from corruption of durable data. The damaged node may lose its replicas, but never
// restarts one from scratch under an ID that has voted, and the cluster repairs itself (invariant:
// damaged-replica-never-votes).

import { assert, assertEquals } from "@std/assert";
import type { Fault } from "../../faults/faults.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { runSchedule } from "../../run.ts";
import { drawSchedule, type SimSchedule } from "../../schedule.ts";

function scheduleOf(seed: number, fault: Fault, safetyMs = 900): SimSchedule {
  const schedule = drawSchedule(seed, {
    aftermath: undefined,
    nodes: 3,
    spares: 0,
    partitions: 2,
    clients: 4,
    keys: 3,
    operationsPerSecond: 60,
    networkDelayMsMean: 1,
    syncDelayMsMean: 1,
    safetyMs,
    lostNode: -1,
    snapshotLogBytes: 4 * 1024,
  });
  return { ...schedule, faults: [fault] };
}

Deno.test("a node with bit rot before its WAL's durable mark is repaired", async () => {
  let noticed = 0;
  for (let i = 0; i < 8; i++) {
    const fault: Fault = {
      atMs: 700,
      kind: "rot",
      node: i % 3,
      file: "log",
      power: i % 2 === 0,
      downMs: 50,
      // Skip the mostly empty segment header, and start at the replica creation records.
      places: [0.55 + 0.45 * (i + 0.5) / 8],
    };
    const result = await runSchedule(scheduleOf(100 + i, fault), { record: true });
    assertEquals(result.failure, undefined, `rot at ${fault.places}`);
    if (result.lines.some((line) => line.includes("acknowledged data is damaged"))) noticed++;
  }
  assert(noticed >= 6, `damage was detected in only ${noticed} runs`);
});

Deno.test("a node with corrupt snapshot files gets new snapshots", async () => {
  for (const place of [0.01, 0.5, 0.99]) {
    const fault: Fault = {
      atMs: 700,
      kind: "rot",
      node: 1,
      file: "snapshot",
      power: true,
      downMs: 50,
      places: [place],
    };
    const result = await runSchedule(scheduleOf(200, fault));
    assertEquals(result.failure, undefined, `rot at ${place}`);
  }
});

Deno.test("a misdirected WAL write is detected at the next start", async () => {
  let noticed = 0;
  for (const place of [0.02, 0.1, 0.6]) {
    const fault: Fault = { atMs: 200, kind: "misdirect", node: 2, place, downMs: 50 };
    const result = await runSchedule(scheduleOf(300, fault, 2500), { record: true });
    assertEquals(result.failure, undefined, `write misdirected to ${place}`);
    if (result.lines.some((line) => line.includes("acknowledged data is damaged"))) noticed++;
  }
  assert(noticed > 0);
});

/** Collects from the logs the replicas that were created and those abandoned as possibly lost. */
function replicaLines(): {
  readonly created: string[];
  readonly givenUp: string[];
  onLog(node: string, message: string, fields: Record<string, unknown>): void;
} {
  const created: string[] = [];
  const givenUp: string[] = [];
  return {
    created,
    givenUp,
    onLog(node, message, { partition, replicaId }) {
      const line = `${node} ${partition}/${replicaId}`;
      if (message === "replica created") created.push(line);
      if (message.startsWith("replica may have lost")) givenUp.push(line);
    },
  };
}

Deno.test("replicas assigned after a damaged node restarts are created immediately", async () => {
  const { created, givenUp, onLog } = replicaLines();
  await withIdleCluster({ nodes: 3, partitions: 3, onLog }, async (cluster) => {
    const [requested, node] = cluster.nodes;
    await cluster.fetch(requested, "/key/k", { method: "PUT", body: "v" });
    const early = node.files();
    for (let i = 0; i < 40; i++) {
      await cluster.fetch(requested, `/key/k${i}`, { method: "PUT", body: "v" });
    }
    await cluster.run(3000); // the durable mark is written periodically
    node.crash();
    for (const [path, content] of early) {
      if (path.endsWith(".wal")) node.replaceFile(path, content);
    }
    node.start();
    await cluster.run(1000);
    await cluster.waitForMoves(60_000);
    assertEquals(givenUp, []);
    assertEquals(created.length, 4, created.join());
  });
});

Deno.test("a replica whose creation record was lost with the WAL tail is not recreated", async () => {
  const { created, givenUp, onLog } = replicaLines();
  await withIdleCluster({ nodes: 4, partitions: 1, onLog }, async (cluster) => {
    const [requested] = cluster.nodes;
    const nameOf = (id: string) =>
      cluster.view(requested).members.find(({ nodeId }) => nodeId === id)!.name;
    const holders = () => cluster.view(requested).routing[0].replicas.map(nameOf);
    const move = async (from: string, to: string) => {
      const { status } = await cluster.post(requested, "/cluster/partitions/1/move", { from, to });
      assertEquals(status, 200);
      await cluster.waitForMoves(40_000);
      assert(holders().includes(to) && !holders().includes(from));
    };
    await cluster.fetch(requested, "/key/k", { method: "PUT", body: "v" });
    const there = holders().find((name) => name !== requested.name)!;
    const node = cluster.nodes.find(({ name }) => name === there)!;
    const free = cluster.nodes.find(({ name }) => !holders().includes(name))!.name;
    const early = node.files();
    await move(there, free);
    await move(free, there);
    const again = created.findLast((line) => line.startsWith(`${there} 1/`))!;
    created.length = 0;
    node.crash();
    // Restore the WAL from before both moves. The durable mark reveals that later records are
    // missing.
    for (const [path, content] of early) {
      if (path.endsWith(".wal")) node.replaceFile(path, content);
    }
    node.start();
    await cluster.waitForMoves(60_000);
    assert(givenUp.includes(again), givenUp.join());
    assert(!created.includes(again), `${again} was created again`);
    assertEquals(cluster.view(requested).routing[0].replicas.length, 3);
    assertEquals((await cluster.fetch(requested, "/key/k")).status, 200);
  });
});

Deno.test("a replica that restarts with an older log than it acknowledged is replaced", async () => {
  await withIdleCluster({ nodes: 3, partitions: 4, checksInvariants: false }, async (cluster) => {
    const [requested, , old] = cluster.nodes;
    const write = async (round: number) => {
      for (let i = 0; i < 40; i++) {
        const response = await cluster.fetch(requested, `/key/k${i}`, {
          method: "PUT",
          body: `${round}`,
        });
        assert(response.ok, `k${i}: ${response.status}`);
      }
    };
    const isReady = () => old.process?.running?.node.api.ready().ready ?? false;
    const replicaIds = () =>
      new Set(
        cluster.replicas([old]).map(({ partition, replica }) => `${partition}/${replica.id}`),
      );
    await write(1);
    // Back up the data directory in order to restore it later.
    const structures = cluster.join("structures");
    structures.retired = true;
    old.crash();
    structures.copyDisk(old);
    old.start();
    await cluster.until("n2 is ready", 20_000, isReady);
    const before = replicaIds();
    await write(2);
    old.crash();
    old.copyDisk(structures);
    old.start();
    await cluster.until("n2's replicas are replaced", 60_000, () => {
      const now = replicaIds();
      return isReady() && now.size === 5 && [...now].some((id) => !before.has(id));
    });
    await cluster.waitForMoves(60_000);
    for (let i = 0; i < 40; i++) {
      const response = await cluster.fetch(old, `/key/k${i}?raw`);
      assertEquals(await response.text(), "2");
    }
  });
});
