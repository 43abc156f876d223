// Tests the snapshot policy against a model of a node: a WAL of segments, partitions of constant
// size whose snapshots take time, and a disk.

import { assert, assertEquals } from "@std/assert";
import { WAL_SEGMENT_SIZE_BYTES, WAL_START_SEGMENT_BYTES } from "../../../src/base/limits.ts";
import { SnapshotPolicy } from "../../../src/node/disk/snapshot_policy.ts";
import { measureSpace } from "../../../src/node/hosting/hosted_replica.ts";
import { FreeSpace } from "../../../src/wal/free_space.ts";
import { SpaceLedger } from "../../../src/wal/space_ledger.ts";
import { largeTest } from "../../support/scale.ts";

const MIB = 1024 * 1024;
const SEGMENT = WAL_SEGMENT_SIZE_BYTES;
/** Bytes of snapshots that the model writes in a tick. */
const SNAPSHOT_BYTES_PER_TICK = 4 * MIB;

class NodeModel {
  /** Bytes that the WAL has ever taken. */
  position = 0;
  snapshotBytes = 0;
  reloggedBytes = 0;
  extraSegments = 0;
  segmentBytes = SEGMENT;
  memoryPerFileByte = 1;
  /** Partitions in the order in which their snapshots were requested. */
  requested = [];
  #queue = [];

  constructor(sizesMiB, diskBytes = 2 ** 50) {
    this.diskBytes = diskBytes;
    this.groups = sizesMiB.map((sizeMiB, partition) => this.#createGroup(partition, sizeMiB * MIB));
    const clock = { monotonicMs: () => this.nowMs };
    this.space = new SpaceLedger({
      freeSpace: new FreeSpace({ freeBytes: () => this.freeBytes }, clock),
      clock,
      log: this,
      onMeasured() {},
    });
    const { groups } = this;
    const measureFileBytes = () => this.fileBytes;
    this.space.trackSnapshots({
      get fileBytes() {
        return measureFileBytes();
      },
      grownBytes: 0,
      get borrowedBytes() {
        return groups.reduce((sum, { writing }) => sum + (writing?.doneBytes ?? 0), 0);
      },
    });
    this.space.trackReplicas(() => this.groups.map(measureSpace));
    this.policy = new SnapshotPolicy({ wal: this, hosting: { all: () => this.groups } });
  }

  #createGroup(partition, sizeBytes) {
    const group = {
      kind: "data",
      partition,
      /** Position of the oldest entry that no snapshot covers. */
      pin: Infinity,
      machine: { store: { snapshotBytes: sizeBytes, snapshotFieldBytes: 0 } },
      loadedBytes: sizeBytes,
      snapshots: { latest: { sizeBytes, point: { index: 0 } } },
      replica: {
        logBytes: 0,
        isWritingSnapshot: false,
        isLeaderless: false,
        get canTakeSnapshot() {
          return this.logBytes > 0 && !this.isWritingSnapshot && !this.isLeaderless;
        },
        wantSnapshot: () => {
          assert(!group.replica.isWritingSnapshot, "a request during a snapshot causes another");
          if (this.#queue.includes(group)) return;
          this.#queue.push(group);
          this.requested.push(partition);
        },
      },
    };
    return group;
  }

  retainedBytes = 0;
  queuedBytes = 0;
  nowMs = 0;

  get #firstSegment() {
    return Math.floor(
      Math.min(this.position, ...this.groups.map(({ pin }) => pin)) / this.segmentBytes,
    );
  }

  get sizeBytes() {
    return this.position - this.#firstSegment * this.segmentBytes;
  }

  get emptySizeBytes() {
    return 2 * this.segmentBytes;
  }

  get fileBytes() {
    return this.groups.reduce(
      (sum, { snapshots, writing }) => sum + snapshots.latest.sizeBytes + (writing?.doneBytes ?? 0),
      0,
    );
  }

  get freeBytes() {
    return this.diskBytes - this.fileBytes - this.sizeBytes - this.measurePreallocatedBytes();
  }

  /** The current segment and the next one are preallocated. */
  measurePreallocatedBytes() {
    return 2 * this.segmentBytes - this.sizeBytes % this.segmentBytes;
  }

  releasePreallocated() {}

  rollEarly() {
    this.position = Math.ceil(this.position / this.segmentBytes) * this.segmentBytes;
  }

  get diskLow() {
    this.space.measure();
    return this.space.state !== "ok";
  }

  get replayBytes() {
    return this.groups.reduce((sum, { replica }) => sum + replica.logBytes, 0);
  }

  oldestPins() {
    const end = (this.#firstSegment + 1) * this.segmentBytes;
    if (this.position < end && this.extraSegments === 0) return [];
    return this.groups.filter(({ pin }) => pin < end).map(({ partition }) => partition);
  }

  relog(partition) {
    const group = this.groups[partition];
    const { logBytes } = group.replica;
    // A batch that does not fit its segment leaves the rest unused.
    const restBytes = this.segmentBytes - this.position % this.segmentBytes;
    if (logBytes > restBytes) this.position += restBytes;
    group.pin = this.position;
    this.position += logBytes;
    this.reloggedBytes += logBytes;
  }

  write(sizeBytes, groups = this.groups) {
    for (const group of groups) {
      group.pin = Math.min(group.pin, this.position);
      group.replica.logBytes += sizeBytes / groups.length;
    }
    this.position += sizeBytes;
  }

  tick(count = 1) {
    for (let i = 0; i < count; i++) {
      this.nowMs += 50;
      this.space.measure();
      this.policy.tick();
      if (this.#queue.length > 0) this.#advance(this.#queue[0]);
    }
  }

  #advance(group) {
    const { replica, machine: { store } } = group;
    group.writing ??= { position: this.position, logBytes: replica.logBytes, doneBytes: 0 };
    replica.isWritingSnapshot = true;
    group.writing.doneBytes += SNAPSHOT_BYTES_PER_TICK;
    if (group.writing.doneBytes < store.snapshotBytes / this.memoryPerFileByte) return;
    replica.logBytes -= group.writing.logBytes;
    group.pin = replica.logBytes > 0 ? group.writing.position : Infinity;
    const sizeBytes = store.snapshotBytes / this.memoryPerFileByte;
    group.snapshots.latest = { sizeBytes, point: { index: this.nowMs } };
    this.snapshotBytes += sizeBytes;
    replica.isWritingSnapshot = false;
    group.writing = undefined;
    this.#queue.shift();
  }
}

/** Overwrites the data for many rounds of snapshots, and returns the worst that was seen. */
function overwrite(partitions, dataMiB, diskBytes?) {
  const node = new NodeModel(Array(partitions).fill(dataMiB / partitions), diskBytes);
  const seen = { replayMiB: 0, walMiB: 0, isLow: false };
  while (node.position < 8 * Math.max(256, dataMiB) * MIB) {
    node.write(MIB);
    node.tick();
    seen.replayMiB = Math.max(seen.replayMiB, node.replayBytes / MIB);
    seen.walMiB = Math.max(seen.walMiB, node.sizeBytes / MIB);
    seen.isLow ||= node.diskLow;
  }
  return { ...seen, amplification: node.snapshotBytes / node.position };
}

largeTest(
  "snapshots write at most 1.5 bytes for each byte logged, whatever the data's size",
  () => {
    for (const [partitions, dataMiB] of [[8, 200], [8, 320], [8, 2048], [1, 480], [32, 512]]) {
      const { amplification, walMiB } = overwrite(partitions, dataMiB);
      const shape = `${dataMiB} MiB in ${partitions} partitions`;
      assert(amplification <= 1.5, `${amplification} bytes per byte with ${shape}`);
      assert(walMiB <= 1.3 * Math.max(256, dataMiB) + 64, `${walMiB} MiB of WAL with ${shape}`);
    }
  },
);

largeTest("staggered snapshots keep the replay near half of the data", () => {
  const { replayMiB } = overwrite(8, 2048);
  assert(replayMiB <= 1024, `${replayMiB} MiB to replay`);
});

largeTest("the WAL stays shorter on a disk that has no room for its usual size", () => {
  for (const [dataMiB, diskMiB] of [[128, 700], [1024, 2200], [2048, 3900]]) {
    assertEquals(overwrite(8, dataMiB, diskMiB * MIB).isLow, false, `${dataMiB} of ${diskMiB} MiB`);
  }
});

Deno.test("idle groups take snapshots so that they do not pin the WAL of a busy group", () => {
  const run = (sizesMiB, logMiB) => {
    const node = new NodeModel([...sizesMiB, 0]);
    const busy = node.groups.at(-1);
    node.write(1024, node.groups.slice(0, -1));
    node.position += logMiB * MIB;
    node.write(1024, [busy]);
    node.tick(80);
    return node.requested.filter((partition) => partition !== busy.partition).length;
  };
  assertEquals(run([0.01, 0], 100), 2);
  // No snapshot is taken while the WAL is small, or while a large group also pins the segment.
  assertEquals([run([0.01], 40), run([0.01, 30], 100)], [0, 0]);
  // Many small snapshots are expensive too.
  assertEquals([run(Array(100).fill(0), 200), run(Array(100).fill(0), 256)], [0, 100]);
});

Deno.test("low disk space ends once snapshots can free enough, although nothing is written", () => {
  const node = new NodeModel([100, 100, 100, 100], 900 * MIB);
  node.write(130 * MIB);
  assert(node.diskLow);
  for (const { machine } of node.groups.slice(2)) machine.store.snapshotBytes = 0;
  node.tick(400);
  assertEquals(node.diskLow, false);
  // The emptied partitions make the room that the others' snapshots need.
  assertEquals(node.requested[0], 2);
});

Deno.test("low disk space ends after a fifth of the small keys have been deleted", () => {
  const node = new NodeModel([100, 100, 100, 100], 770 * MIB);
  node.memoryPerFileByte = 3;
  for (const group of node.groups) group.loadedBytes = group.machine.store.snapshotBytes *= 3;
  node.write(1024);
  node.tick(40);
  assert(node.diskLow);
  for (const { machine } of node.groups) machine.store.snapshotBytes *= 4 / 5;
  node.tick(400);
  assertEquals(node.diskLow, false);
});

Deno.test("a deletion's space is freed before new data takes the space for cleaning", () => {
  const node = new NodeModel([600, 600], 1940 * MIB);
  const [shrunk, growing] = node.groups;
  node.write(1024);
  shrunk.machine.store.snapshotBytes /= 2;
  for (let i = 0; i < 50; i++) {
    growing.machine.store.snapshotBytes += MIB;
    node.write(MIB, [growing]);
    node.tick();
  }
  assertEquals([node.diskLow, node.requested[0]], [false, 0]);
});

largeTest("low disk space ends if many small partitions have been emptied", () => {
  const node = new NodeModel(Array(200).fill(1), 500 * MIB);
  node.write(MIB);
  assert(node.diskLow);
  for (const { machine } of node.groups) machine.store.snapshotBytes = 0;
  node.tick(2000);
  assertEquals(node.diskLow, false);
});

Deno.test("a node that stays low on space takes no snapshot that frees nothing or does not fit", () => {
  const unchanged = new NodeModel([100, 100], 500 * MIB);
  unchanged.write(MIB);
  const large = new NodeModel([300], 700 * MIB);
  large.write(100 * MIB);
  for (const node of [unchanged, large]) {
    node.tick(400);
    assertEquals([node.diskLow, node.requested], [true, []]);
  }
});

/** Returns a low node with the small segments of a low disk, and `freeMiB` beside an empty WAL. */
function createLowNode(freeMiB) {
  const node = new NodeModel([20, 20], 0);
  node.segmentBytes = WAL_START_SEGMENT_BYTES;
  assert(node.diskLow);
  node.diskBytes = node.fileBytes + node.emptySizeBytes + freeMiB * MIB;
  return node;
}

Deno.test("low disk space ends if only a small WAL is in the way", () => {
  const node = createLowNode(266);
  node.write(6 * MIB);
  assert(node.diskLow);
  node.tick(400);
  assertEquals(node.diskLow, false);
});

Deno.test("consumers cause no more snapshots on a disk that almost recovers by cleaning", () => {
  const [almost, far] = [260, 240].map((freeMiB) => {
    const node = createLowNode(freeMiB);
    for (let i = 0; i < 2000; i++) {
      node.write(MIB / 64);
      node.tick();
    }
    assert(node.diskLow);
    return node.snapshotBytes;
  });
  assert(almost <= far, `${almost} bytes of snapshots, but ${far} on a fuller disk`);
});

Deno.test("the segments that many restarts have left are released, however small they are", () => {
  const node = new NodeModel([30, 30]);
  node.write(1024);
  node.extraSegments = 3;
  node.tick(80);
  assertEquals(node.requested, []);
  node.extraSegments = 100;
  node.tick(80);
  assertEquals(node.requested, [0, 1]);
});

largeTest(
  "groups that cannot take snapshots keep the WAL bounded, and are not relogged forever",
  () => {
    for (const stuckMiB of [[0.001], [1, 1, 60], Array(8).fill(33)]) {
      const node = new NodeModel([...stuckMiB.map(() => 1), 4]);
      stuckMiB.forEach((sizeMiB, i) => {
        node.groups[i].replica.isLeaderless = true;
        node.write(sizeMiB * MIB, [node.groups[i]]);
      });
      const stuckBytes = node.position;
      const writtenMiB = 4096;
      for (let i = 0; i < writtenMiB; i++) {
        node.write(MIB, node.groups.slice(-1));
        node.tick();
        assert(
          node.sizeBytes <= 4 * stuckBytes + 5 * SEGMENT,
          `${node.sizeBytes} with ${stuckMiB}`,
        );
      }
      node.tick(400);
      const { reloggedBytes } = node;
      assert(reloggedBytes <= writtenMiB * MIB, `${reloggedBytes} bytes relogged with ${stuckMiB}`);
      node.tick(400);
      assertEquals(node.reloggedBytes, reloggedBytes);
    }
  },
);
