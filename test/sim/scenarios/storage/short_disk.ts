// Tests that a disk that is short of space harms no other node and recovers unaided.
//
// They shrink limits, so run them with `--import-map=test/sim/import_map.json`.

import { assert, assertEquals } from "@std/assert";
import * as limits from "../../../../src/base/limits.ts";
import { Liveness } from "../../../../src/node/cluster/health/liveness.ts";
import { Wal } from "../../../../src/wal/mod.ts";
import { NO_OP_RECORD } from "../../../../src/wal/open_log.ts";
import { applyLimits } from "../../limits/apply.ts";
import { SCALED_DISK_LIMITS, SCALED_RETENTION_LIMITS } from "../../limits/ranges.ts";
import { withCluster } from "../checked_cluster.ts";
import { replaceMethod } from "../cluster/machines.ts";

/** Factor by which all sizes are shrunk: the limits, the disks and the values. */
const SCALE = 1 / 16;
/** The size that stands for 1 MiB. */
const MiB = SCALE * 1024 * 1024;
/** Time in which all members learn of a change in free space. */
const GOSSIP_MS = 8000;

const SCALED = [
  ...Object.keys({ ...SCALED_DISK_LIMITS, ...SCALED_RETENTION_LIMITS }),
  "WAL_START_SEGMENT_BYTES",
];
applyLimits(Object.fromEntries(SCALED.map((name) => [name, SCALE * limits[name]])));

function withIdleCluster({ segmentMiB = 1 / 4, ...options }, body) {
  return withCluster({ logWindowBytes: 16 * MiB, ...options }, async (cluster) => {
    const logSizes = {
      segmentSizeBytes: segmentMiB * MiB,
      batchSizeBytesMax: segmentMiB * MiB / 2,
    };
    for (const node of cluster.nodes) node.reconfigure({ logSizes, snapshotLogBytes: MiB });
    cluster.start();
    await cluster.settle();
    await body(cluster);
  });
}

/** Writes values of 1 MiB through `node`, and returns the distinct outcomes. */
async function write(cluster, node, count, key: (i: number) => string) {
  const outcomes = new Set();
  for (let i = 0; i < count; i++) {
    const init = { method: "PUT", body: new Uint8Array(MiB) };
    const response = await cluster.fetch(node, `/key/${key(i)}`, init);
    outcomes.add(response.ok ? "ok" : (await response.json()).code);
    await cluster.run(20);
  }
  return [...outcomes];
}

async function deleteAll(cluster, node) {
  assertEquals((await cluster.fetch(node, "/keys?prefix=data/", { method: "DELETE" })).status, 200);
}

async function isStoppable(cluster, node) {
  return (await (await cluster.fetch(node, "/health/stoppable")).json()).stoppable;
}

const freeMiB = (node) => node.disk.freeBytes() / MiB;

Deno.test("a follower with a short disk keeps its room, and returns after a deletion", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    await write(cluster, n0, 66, (i) => `data/${i}`);
    // The first shortage ends immediately, because a snapshot releases the WAL.
    for (let i = 0; i < 2; i++) {
      n2.limitSpace(126 * MiB);
      await cluster.run(GOSSIP_MS);
    }
    const before = freeMiB(n2);
    assertEquals(await write(cluster, n2, 4, (i) => `data/more${i}`), ["ok"]);
    assert(freeMiB(n2) > before - 1, `${freeMiB(n2)} of ${before} MiB`);
    assertEquals((await cluster.fetch(n2, "/key/data/more3")).status, 200);
    assertEquals(await isStoppable(cluster, n0), false);

    await deleteAll(cluster, n0);
    await cluster.until("n2 has room", 60_000, () => freeMiB(n2) > 160);
    await cluster.run(GOSSIP_MS);
    assertEquals(await isStoppable(cluster, n0), true);
    n0.crash();
    await cluster.run(5000);
    assertEquals(await write(cluster, n1, 1, () => "probe"), ["ok"]);
  });
});

Deno.test("a follower without room for its leader's old snapshot gets a newer one", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1, logWindowBytes: 4096 }, async (cluster) => {
    const [n0, , n2] = cluster.nodes;
    await write(cluster, n0, 20, (i) => `data/${i}`);
    await cluster.run(2000);
    n2.limitSpace(30 * MiB);
    await cluster.run(GOSSIP_MS);
    await write(cluster, n0, 16, (i) => `data/more${i}`);
    for (const { replica } of cluster.replicas(cluster.nodes.slice(0, 2))) replica.wantSnapshot();
    await cluster.run(GOSSIP_MS);
    await deleteAll(cluster, n0);
    const { machine } = cluster.replicas([n2]).find(({ kind }) => kind === "data")!.replica;
    const store = (machine as unknown as { store: { dataBytes: number } }).store;
    await cluster.until("n2 has the deletion", 30_000, () => store.dataBytes < 4 * MiB);
  });
});

Deno.test("a group that needs a short follower rejects growth, and commits deletes", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    await write(cluster, n0, 1, () => "data/0");
    for (const node of [n1, n2]) node.limitSpace(40 * MiB);
    await cluster.run(GOSSIP_MS);
    assertEquals(await write(cluster, n0, 2, (i) => `data/${i}`), ["disk-full"]);
    await deleteAll(cluster, n0);
    n1.freeSpace();
    await cluster.run(GOSSIP_MS);
    assertEquals(await write(cluster, n0, 2, (i) => `data/${i}`), ["ok"]);
  });
});

Deno.test("a follower that is behind does not spend its last room on catching up", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [n0, n1, n2] = cluster.nodes;
    n2.limitSpace(40 * MiB);
    await cluster.run(GOSSIP_MS);
    await write(cluster, n0, 12, (i) => `data/${i}`);
    n0.crash();
    await cluster.run(GOSSIP_MS);
    assert(freeMiB(n2) > 39, `${freeMiB(n2)} MiB`);
    n2.freeSpace();
    await cluster.run(GOSSIP_MS);
    assertEquals(await write(cluster, n1, 1, () => "probe"), ["ok"]);
  });
});

Deno.test("consumers go on in the room that a catch-up leaves, also after a failure", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [n0, n1, n2] = sortByRole(cluster);
    await write(cluster, n0, 1, () => "queue");
    const drain = async (body) =>
      (await cluster.fetch(n0, "/key/queue", { method: "PUT", body })).status;
    n1.limitSpace(80 * MiB);
    n2.limitSpace(100 * MiB);
    await cluster.run(GOSSIP_MS);
    assertEquals(await drain("shortened"), 200);
    n1.crash();
    assertEquals(await drain("shorter"), 200);
    n1.start();
    await cluster.run(GOSSIP_MS);
    assertEquals(await isStoppable(cluster, n2), true);
    n2.crash();
    await cluster.run(GOSSIP_MS);
    assertEquals(await drain("short"), 200);
  });
});

const isReady = (node) => node.process?.running?.node.api.ready().ready ?? false;

/** Returns the nodes of a cluster with one partition, its leader first. */
function sortByRole(cluster) {
  const counts = cluster.leaderCounts();
  return cluster.nodes.toSorted((a, b) => counts[b.name] - counts[a.name]);
}

Deno.test("a node that restarts with a short disk becomes ready, and catches up later", async () => {
  await withIdleCluster({ nodes: 3, partitions: 2 }, async (cluster) => {
    const [n0, , n2] = cluster.nodes;
    await write(cluster, n0, 2, (i) => `data/${i}`);
    n2.crash();
    n2.limitSpace(100 * MiB);
    await cluster.run(3000);
    await write(cluster, n0, 4, (i) => `data/more${i}`);
    n2.start();
    await cluster.until("n2 is ready", 20_000, () => isReady(n2));
    await cluster.run(GOSSIP_MS);
    const { ready, troubles } = await (await cluster.fetch(n2, "/health/ready")).json();
    assertEquals([ready, troubles.map(({ code }) => code)], [true, ["disk-full"]]);
    assertEquals((await cluster.fetch(n2, "/key/data/more3")).status, 200);
    assertEquals(await isStoppable(cluster, n0), false);

    n2.freeSpace();
    await cluster.run(GOSSIP_MS);
    assertEquals(await isStoppable(cluster, n0), true);
    const applied = (node) => cluster.replicas([node]).map(({ replica }) => replica.appliedIndex);
    assertEquals(applied(n2).sort(), applied(n0).sort());
  });
});

/** Writes new values of 1 MiB without a pause, and returns how many were accepted. */
async function burst(cluster, node, count) {
  let accepted = 0;
  for (let i = 0; i < count; i++) {
    const init = { method: "PUT", body: new Uint8Array(MiB) };
    if ((await cluster.fetch(node, `/key/data/burst${i}`, init)).ok) accepted++;
  }
  return accepted;
}

const storedMiB = (cluster, node) =>
  cluster.replicas([node]).find(({ kind }) => kind === "data").machine.store.dataBytes / MiB;

Deno.test("a burst does not outrun the pause of a follower", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, , short] = sortByRole(cluster);
    short.limitSpace(130 * MiB);
    await cluster.run(GOSSIP_MS);
    assertEquals(await burst(cluster, leader, 16), 16);
    await cluster.run(3000);
    assert(storedMiB(cluster, short) < 4, `${storedMiB(cluster, short)} MiB`);
  });
});

Deno.test("a flood does not outrun the news that a needed follower is short", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, dead, short] = sortByRole(cluster);
    dead.crash();

    await cluster.run(GOSSIP_MS);
    short.limitSpace(100 * MiB);
    const { node } = short.process.running;
    await cluster.until("it notices", 2000, () => node.api.stats().diskLow);
    const accepted = await burst(cluster, leader, 16);
    assert(accepted < 3, `${accepted} writes`);
    await deleteAll(cluster, leader);
  });
});

Deno.test("a leader rejects growth from the write that crosses its minimum space", async () => {
  await withIdleCluster({ nodes: 1, partitions: 1 }, async (cluster) => {
    const [node] = cluster.nodes;
    node.limitSpace(260 * MiB);
    await cluster.run(1100);
    const accepted = await burst(cluster, node, 16);
    assert(accepted > 0 && accepted < 7, `${accepted} writes`);
  });
});

for (const [state, freeBytes] of [["nearly", 2 * MiB], ["completely", 0]] as const) {
  Deno.test(`a follower whose disk is ${state} full recovers after a deletion`, async () => {
    const events: unknown[] = [];
    const onLog = (_node, _message, { event }) => void events.push(event);
    await withIdleCluster({ nodes: 3, partitions: 1, segmentMiB: 1, onLog }, async (cluster) => {
      const [leader, , full] = sortByRole(cluster);
      await write(cluster, leader, 8, (i) => `data/${i}`);
      await cluster.run(GOSSIP_MS);
      // The first shortage deletes the retained segments.
      for (let i = 0; i < 2; i++) {
        full.limitSpace(freeBytes);
        await cluster.run(GOSSIP_MS);
      }
      // The entries that precede the deletion do not fit.
      assertEquals(await write(cluster, leader, 4, (i) => `data/${i}`), ["ok"]);
      await deleteAll(cluster, leader);
      // A snapshot contains the watch history, which small values would leave as short as this.
      const { data } = cluster.replicas([leader]).find((one) => one.kind === "data")!;
      await cluster.run(200);
      assert(data.trimHistory(0));
      await cluster.until("it has freed space", 30_000, () => freeMiB(full) > 4);
      assertEquals(events.includes("disk.full"), false);
      full.crash();
      full.start();
      await cluster.until("it is ready", 20_000, () => isReady(full));
      assert(storedMiB(cluster, full) < 1);
    });
  });
}

for (const fault of ["hung", "damaged"]) {
  Deno.test(`a short follower keeps a partition with a ${fault} voter available`, async () => {
    await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
      const [leader, broken, short] = sortByRole(cluster);
      await write(cluster, leader, 1, () => "data/0");
      short.limitSpace(100 * MiB);
      await cluster.run(GOSSIP_MS);
      if (fault === "hung") {
        broken.breakDisk("hung");
        await cluster.fetch(leader, "/key/probe", { method: "DELETE" });
        await cluster.fetch(leader, "/key/probe", { method: "PUT", body: "v" });
      } else {
        await cluster.fetch(leader, "/key/probe", { method: "PUT", body: "needle".repeat(9) });
        await cluster.run(3000);
        broken.crash();
        for (const [path, bytes] of broken.files()) {
          const offset = new TextDecoder("latin1").decode(bytes).indexOf("needleneedle");
          if (offset >= 0) broken.flipBit(path, offset);
        }
        broken.start();
      }
      await cluster.run(30_000);
      assertEquals((await cluster.fetch(leader, "/key/data/0")).status, 200);
      const outcomes = await write(cluster, leader, 1, () => "data/1");
      assertEquals(outcomes, [fault === "hung" ? "disk-full" : "ok"]);
      await deleteAll(cluster, leader);
    });
  });
}

Deno.test("two followers that were short for a moment do not both stay away", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, ...followers] = sortByRole(cluster);
    await write(cluster, leader, 1, () => "data/0");
    // The cut makes gossip miss the shortage.
    for (const { name } of followers) {
      const others = cluster.nodes.map((node) => node.name).filter((other) => other !== name);
      cluster.network.partition([name], others);
    }
    await cluster.run(5000);
    for (const [freeBytes, durationMs] of [[120 * MiB, 1500], [140 * MiB, GOSSIP_MS]]) {
      for (const node of followers) {
        node.freeSpace();
        node.limitSpace(freeBytes);
      }
      await cluster.run(durationMs);
    }
    cluster.network.healAll();
    await cluster.run(2 * GOSSIP_MS);
    await deleteAll(cluster, leader);
  });
});

Deno.test("a short follower keeps its room while another voter is moved", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, moved, short] = sortByRole(cluster);
    await write(cluster, leader, 2, (i) => `data/${i}`);
    const spare = cluster.join("spare");
    await cluster.until("the spare is ready", 20_000, () => isReady(spare));
    await cluster.waitForMoves(30_000);
    spare.slowSyncs(3000, 60_000);
    const move = { from: moved.name, to: "spare" };
    const response = await cluster.post(leader, "/cluster/partitions/1/move", move);
    assert(response.json.accepted, JSON.stringify(response));
    short.limitSpace(100 * MiB);
    await cluster.run(1500);
    const before = freeMiB(short);
    assertEquals(await write(cluster, leader, 4, (i) => `data/more${i}`), ["ok"]);
    assert(cluster.view(leader).moves.length > 0);
    assert(freeMiB(short) > before - 1, `${freeMiB(short)} of ${before} MiB`);
  });
});

Deno.test("a move to a node that runs short rejects no write of an only replica", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    await cluster.post(cluster.nodes[0], "/cluster/replicas", { copies: 1, force: true });
    await cluster.run(4000);
    await cluster.waitForMoves(30_000);
    const [leader, target] = sortByRole(cluster);
    await write(cluster, leader, 2, (i) => `data/${i}`);
    target.slowSyncs(3000, 6000);
    const move = { from: leader.name, to: target.name };
    const response = await cluster.post(leader, "/cluster/partitions/1/move", move);
    assert(response.json.accepted, JSON.stringify(response));
    target.limitSpace(100 * MiB);
    await cluster.run(2 * GOSSIP_MS);
    assertEquals(await write(cluster, leader, 1, () => "data/0"), ["ok"]);
    target.limitSpace(50 * MiB);
    await cluster.run(2000);
    const before = freeMiB(target);
    assertEquals(await write(cluster, leader, 8, (i) => `data/more${i}`), ["ok"]);
    assert(freeMiB(target) > before - 1, `${freeMiB(target)} of ${before} MiB`);

    target.limitSpace(1024 * MiB);
    await cluster.waitForMoves(30_000);
    assertEquals(sortByRole(cluster)[0].name, target.name);
  });
});

Deno.test("a dead voter is replaced on a node that is close to being short", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, dead] = sortByRole(cluster);
    await write(cluster, leader, 2, (i) => `data/${i}`);
    const spare = cluster.join("spare");
    await cluster.until("the spare is ready", 20_000, () => isReady(spare));
    await cluster.waitForMoves(30_000);
    dead.crash();
    // The planner accepts only a target with room, so the space runs low during the move.
    spare.slowSyncs(3000, GOSSIP_MS);
    const move = { from: dead.name, to: "spare" };
    const response = await cluster.post(leader, "/cluster/partitions/1/move", move);
    assert(response.json.accepted, JSON.stringify(response));
    spare.limitSpace(145 * MiB);
    await cluster.run(GOSSIP_MS);
    await cluster.run(1000);
    await cluster.waitForMoves(20_000);
    assert(cluster.replicas([spare]).some(({ kind }) => kind === "data"));
  });
});

/** Leaves a short follower behind by `backlog` overwrites and a deletion. Sizes are in MiB. */
async function shrink(cluster, { kept, deleted, free, backlog }) {
  const counts = cluster.leaderCounts();
  const [leader, other, short] = cluster.nodes.toSorted((a, b) => counts[b.name] - counts[a.name]);
  await write(cluster, leader, kept, (i) => `kept/${i}`);
  // The leader's snapshot is slightly older than the follower's.
  for (const [node, count, first] of [[leader, deleted - 2, 2], [short, 2, 0]]) {
    await write(cluster, leader, count, (i) => `data/${first + i}`);
    await cluster.run(3000);
    cluster.replicas([node]).find(({ kind }) => kind === "data").replica.wantSnapshot();
    await cluster.run(2000);
  }
  // The first shortage deletes the retained segments.
  for (let i = 0; i < 2; i++) {
    short.limitSpace(free * MiB);
    await cluster.run(GOSSIP_MS);
  }
  await write(cluster, leader, backlog, (i) => `data/${i % deleted}`);
  await cluster.run(2000);
  await deleteAll(cluster, leader);
  return [leader, other, short];
}

Deno.test("a short follower does not store a snapshot that is older than its state", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [, , short] = await shrink(cluster, { kept: 34, deleted: 8, free: 91, backlog: 32 });
    await cluster.run(30_000);
    assert(freeMiB(short) > 75, `${freeMiB(short)} MiB`);
  });
});

Deno.test("a group that needs a short follower does not wait for a snapshot that is too large", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, other] = await shrink(cluster, { kept: 24, deleted: 8, free: 46, backlog: 18 });
    await cluster.run(10_000);
    other.crash();
    await cluster.run(20_000);
    assertEquals((await cluster.fetch(leader, "/key/kept/0", { method: "DELETE" })).status, 200);
  });
});

Deno.test("a short follower catches up if the snapshot fits only with the WAL's unused space", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1, segmentMiB: 4 }, async (cluster) => {
    // The disk is not exhausted, but its free space alone is too small for the remaining data.
    const sizes = { kept: 16, deleted: 4, free: 17, backlog: 8 };
    const [leader, other, short] = await shrink(cluster, sizes);
    cluster.replicas([leader]).find(({ kind }) => kind === "data").data.trimHistory(0);
    await cluster.until("it has the deletion", 30_000, () => storedMiB(cluster, short) < 17);
    other.crash();
    await cluster.run(GOSSIP_MS);
    assertEquals((await cluster.fetch(leader, "/key/kept/0", { method: "DELETE" })).status, 200);
  });
});

Deno.test("a low leader hands over as soon as it learns that a follower has room", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    for (let round = 0; round < 3; round++) {
      for (const node of sortByRole(cluster).reverse()) {
        node.limitSpace(200 * MiB);
        await cluster.run(2300);
      }
      const [leader, follower] = sortByRole(cluster);
      const { nodeId } = follower.process.running.node;
      let isKnown = false;
      using _ = replaceMethod(Liveness, "isFull", (isFull) =>
        function (member) {
          return member === nodeId ? !isKnown : isFull.call(this, member);
        });
      follower.freeSpace();
      await cluster.run(1500);
      isKnown = true;
      await cluster.until(
        "it has handed over",
        300,
        () => cluster.leaderCounts()[leader.name] === 0,
      );
    }
  });
});

Deno.test("a replica that leaves a full disk frees space although its tombstone must wait", async () => {
  await withIdleCluster({ nodes: 3, partitions: 1 }, async (cluster) => {
    const [leader, , full] = sortByRole(cluster);
    let wal;
    using _ = replaceMethod(Wal, "flush", (flush) =>
      function () {
        if (this.nodeId === full.process.running.node.nodeId) wal = this;
        flush.call(this);
      });
    await write(cluster, leader, 8, (i) => `data/${i}`);
    cluster.replicas([full]).find(({ kind }) => kind === "data").replica.wantSnapshot();
    cluster.join("spare");
    await cluster.run(GOSSIP_MS);
    // The WAL stalls on records that do not fit, as on entries that were in flight.
    full.limitSpace(0);
    full.process.incarnation.run(() => {
      for (let i = 0; i < 2048; i++) wal.putNodeRecord(NO_OP_RECORD, new Uint8Array(MiB / 64));
      wal.flush();
    });
    const countSnapshots = () => full.disk.list("snapshots").length;
    const before = countSnapshots();
    await cluster.until("its snapshot is deleted", 30_000, () => countSnapshots() < before);
  });
});
