// Tests of which groups are asked to take a snapshot so that the oldest WAL segment can be deleted.

import { assert, assertEquals } from "@std/assert";
import { Maintenance } from "../../src/node/cluster/maintenance.ts";

const MIB = 1024 * 1024;

/**
 * Returns the groups that are asked for a snapshot. `pins` maps each group that pins the oldest
 * segment to its snapshot size.
 */
function asked(
  logBytes: number,
  pins: Readonly<Record<number, number>>,
  latest?: object,
): number[] {
  const wanted: number[] = [];
  const hosting = {
    unusable: () => [],
    all: () => [{ kind: "data", replica: { logBytes: 0 }, snapshots: { latest } }],
    get: (group: number) => ({
      kind: "data",
      replica: { snapshotSizeBytesMax: pins[group], wantSnapshot: () => wanted.push(group) },
    }),
  };
  const wal = {
    sizeBytes: logBytes,
    diskLow: false,
    oldestPins: () => Object.keys(pins).map(Number),
  };
  const housekeeping = new Maintenance(
    { wal, hosting } as unknown as ConstructorParameters<typeof Maintenance>[0],
  );
  for (let tick = 0; tick < 40; tick++) housekeeping.tick();
  return wanted;
}

Deno.test("idle groups take snapshots so that they do not pin the WAL of a busy group", () => {
  assertEquals(asked(100 * MIB, { 0: 10_000, 2: 0 }), [0, 2]);
  // No snapshot is taken while the WAL is small, or while a large group also pins the segment.
  assertEquals(asked(40 * MIB, { 0: 10_000 }), []);
  assertEquals(asked(100 * MIB, { 0: 10_000, 1: 30 * MIB }), []);
  // Many small snapshots are expensive too.
  const many = Object.fromEntries(Array.from({ length: 100 }, (_, i) => [i, 0]));
  assertEquals(asked(200 * MIB, many), []);
  assertEquals(asked(256 * MIB, { ...many, 1: 900 * MIB }).length, 100);
});

Deno.test("the WAL's size limit grows with checkpoints, but not with images", () => {
  const pins = { 1: 900 * MIB };
  assertEquals(asked(899 * MIB, pins, { kind: "checkpoint", sizeBytes: 900 * MIB }), []);
  assertEquals(asked(901 * MIB, pins, { kind: "checkpoint", sizeBytes: 900 * MIB }), [1]);
  assertEquals(asked(256 * MIB, pins, { kind: "image", sizeBytes: 900 * MIB }), [1]);
});

/**
 * Writes 8 MiB per check, spread evenly over partitions whose checkpoints take three checks. Returns
 * the longest replay, and the bytes of checkpoints per byte of log.
 */
function runSteadyWrites(partitions: number, checkpointBytes: number) {
  const replicas = Array.from({ length: partitions }, () => ({
    logBytes: 0,
    snapshotSizeBytesMax: checkpointBytes,
    isWritingSnapshot: false,
    checksLeft: 0,
    coveredBytes: 0,
    wantSnapshot() {
      assert(!this.isWritingSnapshot, "a request during a checkpoint causes a second one");
      Object.assign(this, { isWritingSnapshot: true, checksLeft: 3, coveredBytes: this.logBytes });
      writtenBytes += checkpointBytes;
    },
  }));
  const snapshots = { latest: { kind: "checkpoint", sizeBytes: checkpointBytes } };
  const hosted = replicas.map((replica) => ({ kind: "data", replica, snapshots }));
  const longest = () => Math.max(...replicas.map(({ logBytes }) => logBytes));
  const wal = {
    get sizeBytes() {
      return partitions * longest();
    },
    oldestPins: () => [...replicas.keys()].filter((i) => replicas[i].logBytes === longest()),
  };
  const hosting = { unusable: () => [], all: () => hosted, get: (group: number) => hosted[group] };
  const maintenance = new Maintenance(
    { wal, hosting } as unknown as ConstructorParameters<typeof Maintenance>[0],
  );
  const checks = 2000;
  let writtenBytes = 0;
  let replayBytesMax = 0;
  for (let check = 0; check < checks; check++) {
    for (const replica of replicas) {
      replica.logBytes += 8 * MIB / partitions;
      if (!replica.isWritingSnapshot || --replica.checksLeft > 0) continue;
      replica.isWritingSnapshot = false;
      replica.logBytes -= replica.coveredBytes;
    }
    const replayBytes = replicas.reduce((sum, { logBytes }) => sum + logBytes, 0);
    replayBytesMax = Math.max(replayBytesMax, replayBytes);
    for (let tick = 0; tick < 5; tick++) maintenance.tick();
  }
  return { replayBytesMax, amplification: writtenBytes / (checks * 8 * MIB) };
}

Deno.test("staggered checkpoints keep the replay near half of the log between two rounds", () => {
  const { replayBytesMax, amplification } = runSteadyWrites(8, 60 * MIB);
  assert(replayBytesMax <= 240 * MIB, `${replayBytesMax / MIB} MiB to replay`);
  assert(amplification <= 1.4, `${amplification} bytes of checkpoints per byte of log`);
});

Deno.test("a sole partition takes no more checkpoints than staggered ones", () => {
  const { replayBytesMax, amplification } = runSteadyWrites(1, 480 * MIB);
  assert(replayBytesMax <= 400 * MIB, `${replayBytesMax / MIB} MiB to replay`);
  assert(amplification <= 1.4, `${amplification} bytes of checkpoints per byte of log`);
});
