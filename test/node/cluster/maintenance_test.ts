// Tests of which groups must take a snapshot so that the oldest WAL segment can be deleted.

import { assert, assertEquals } from "@std/assert";
import { Maintenance } from "../../../src/node/cluster/maintenance.ts";
import { openRequest, RequestKind } from "../../../src/node/peer/peer_codec.ts";
import {
  A,
  B,
  createDamaged,
  createHosted,
  createHosting,
  createMap,
  createTopology,
} from "../fake_members.ts";

const MIB = 1024 * 1024;

/**
 * Returns the groups that receive a snapshot request. `pins` maps each group that pins the oldest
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
  const maintenance = new Maintenance(
    { wal, hosting } as unknown as ConstructorParameters<typeof Maintenance>[0],
  );
  for (let tick = 0; tick < 40; tick++) maintenance.tick();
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

/** Runs `count` ticks of 50 ms on node a, in which b has a full disk. Lists the actions by tick. */
function listActions(count, hosted, wal = {}, unusable = []) {
  const actions = [];
  let tick = 0;
  const note = (...words) => actions.push(`${tick}: ${words.join(" ")}`);
  for (const { partition, replica = {} } of hosted) {
    replica.wantSnapshot = () => note("snapshot", partition);
    replica.transferLeadership = (replicaId) => note("transfer to", replicaId);
  }
  const names = { [RequestKind.Suspect]: "suspect", [RequestKind.SnapshotRequest]: "request" };
  const maintenance = new Maintenance({
    nodeId: A,
    clock: { monotonicMs: () => 50 * tick },
    topology: createTopology(createMap(["ab", "abc", "abc", "abc"])),
    hosting: { ...createHosting(hosted), unusable: () => unusable },
    wal: { sizeBytes: 0, oldestPins: () => [], ...wal },
    liveness: { isFull: (nodeId) => nodeId === B },
    health: { reportDamaged: (...args) => note("damaged", ...args) },
    transport: {
      request(to, body) {
        const { kind, reader } = openRequest(body);
        note(names[kind], reader.u32(), reader.integer(), "at", to[0]);
      },
    },
  });
  for (tick = 1; tick <= count; tick++) maintenance.tick();
  return actions;
}

function createCheckpointed(partition, logMiB, sizeMiB, changes) {
  const hosted = createHosted(partition, { logBytes: logMiB * MIB, ...changes });
  hosted.snapshots.latest = { kind: "checkpoint", sizeBytes: sizeMiB * MIB };
  return hosted;
}

Deno.test("a replica that needs a snapshot asks its leader, if it knows one", () => {
  const needsSnapshot = true;
  const hosted = [
    createHosted(1, { needsSnapshot }),
    createHosted(2, { needsSnapshot, leader: 0 }),
    createHosted(3),
  ];
  assertEquals(listActions(20, hosted), ["20: request 1 1 at b"]);
});

Deno.test("a group that is writing a checkpoint is not asked for another", () => {
  const hosted = [true, false].map((isWritingSnapshot, i) =>
    createCheckpointed(i + 1, 0, 1, { isWritingSnapshot, snapshotSizeBytesMax: 0 })
  );
  const wal = { sizeBytes: 64 * MIB, oldestPins: () => [1, 2] };
  assertEquals(listActions(40, hosted, wal), ["40: snapshot 2"]);
});

Deno.test("checkpoints that save the most per byte are taken until the replay is within its limit", () => {
  const list = (firstMiB, walMiB = 128) => {
    const damaged = { ...createDamaged(3), snapshots: { latest: { kind: "checkpoint" } } };
    const hosted = [createCheckpointed(1, firstMiB, 100), createCheckpointed(2, 50, 1), damaged];
    return listActions(5, hosted, { sizeBytes: walMiB * MIB }).join();
  };
  // Two partitions may have 192 MiB to replay.
  assertEquals([list(142), list(143, 127)], ["", ""]);
  assertEquals([list(143), list(192)], ["5: snapshot 2", "5: snapshot 2"]);
  assertEquals(list(193), "5: snapshot 2,5: snapshot 1");
});
