// Tests the meta group's state machine: the effect, rejection and idempotence of each command, and
// that a replica is retired only after a configuration proves its removal.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { decodeMap, encodeMap } from "../../src/partition/map_codec.ts";
import { InvariantError } from "../../src/base/assert.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { Level, readEntryLevel } from "../../src/base/levels.ts";
import {
  ALL_HEALTHY,
  type BeginMove,
  type ClusterMap,
  decodeCommand,
  encodeCommand,
  MapIndex,
  type MetaCommand,
  MetaMachine,
  PartitionFormatError,
  planMoves,
  type RecordConfiguration,
  replicaAction,
  UNKNOWN_MAP,
} from "../../src/partition/mod.ts";
import {
  assertRejected,
  assertUnchanged,
  createCluster,
  memberDetails,
  mustApply,
  nodeId,
} from "./support.ts";

function add(n: number): MetaCommand {
  return { kind: "addMember", nodeId: nodeId(n), details: memberDetails(n) };
}

function move(map: ClusterMap, partition: number, change: Partial<BeginMove>): BeginMove {
  const expected = map.partitions[partition].replicas.map((ref) => ref.replicaId);
  return { kind: "beginMove", partition, add: [], remove: [], replace: [], expected, ...change };
}

function record(partition: number, change: Partial<RecordConfiguration>): RecordConfiguration {
  return {
    kind: "recordConfiguration",
    partition,
    confIndex: 10,
    confEpoch: 1,
    voters: [1, 2, 3],
    votersOutgoing: [],
    learners: [],
    ...change,
  };
}

/** Returns the first member that has no replica of partition 1. */
function spareNode(map: ClusterMap): string {
  const holders = map.partitions[1].replicas.map((ref) => ref.nodeId);
  return map.members.find((member) => !holders.includes(member.nodeId))!.nodeId;
}

Deno.test("addMember adds a learner to the meta group and is idempotent", () => {
  const map = mustApply(createCluster(3, 2), add(4));
  assertEquals(map.members.length, 4);
  assertEquals(map.partitions[0].learners, [{ replicaId: 4, nodeId: nodeId(4) }]);
  assertEquals(new MapIndex(map).hostedBy(nodeId(4)), [{ partition: 0, replicaId: 4 }]);
  assertUnchanged(map, add(4));
  assertRejected(
    map,
    { kind: "addMember", nodeId: nodeId(4), details: memberDetails(5) },
    "conflict",
  );
  for (const taken of ["name", "peer", "http"] as const) {
    const details = { ...memberDetails(5), [taken]: memberDetails(2)[taken] };
    assertRejected(map, { kind: "addMember", nodeId: nodeId(5), details }, "conflict");
  }
});

Deno.test("updateMember changes addresses and rejects another member's address", () => {
  let map = createCluster(3, 2);
  const details = { ...memberDetails(2), peer: "10.9.9.9:1", zone: "b" };
  map = mustApply(map, { kind: "updateMember", nodeId: nodeId(2), details });
  assertEquals(new MapIndex(map).member(nodeId(2)), {
    nodeId: nodeId(2),
    ...details,
    state: "active",
  });
  assertUnchanged(map, { kind: "updateMember", nodeId: nodeId(2), details });
  assertRejected(map, { kind: "updateMember", nodeId: nodeId(3), details }, "conflict");
  assertRejected(map, { kind: "updateMember", nodeId: nodeId(9), details }, "unknown-member");
});

Deno.test("an assigned zone survives a start without a zone, but not one with another zone", () => {
  const [member, details] = [{ nodeId: nodeId(2) }, memberDetails(2)];
  const assign = { kind: "assignZone", ...member, zone: "a" };
  assertEquals(readEntryLevel(encodeCommand(assign)), Level.Reservations);
  assertEquals(decodeCommand(encodeCommand(assign)), assign);
  let map = { ...createCluster(3, 2), level: Level.Reservations };
  const apply = (command) => {
    map = decodeMap(encodeMap(mustApply(map, { ...member, ...command })));
    return new MapIndex(map).member(nodeId(2)).zone;
  };
  assertEquals(apply(assign), "a");
  assertUnchanged(map, assign);
  assertUnchanged(map, { kind: "updateMember", ...member, details });
  assertEquals(apply({ kind: "updateMember", details: { ...details, weight: 2 } }), "a");
  assertEquals(apply({ kind: "updateMember", details }), "a");
  assertEquals(apply({ kind: "updateMember", details: { ...details, zone: "b" } }), "b");
  assertEquals(apply({ kind: "updateMember", details }), undefined);
  assertEquals([apply(assign), apply({ kind: "assignZone" })], ["a", undefined]);
  assertRejected(map, { ...assign, nodeId: nodeId(9) }, "unknown-member");
});

Deno.test("leaveMember is reverted by stayMember and rejected for the last active member", () => {
  let map = createCluster(2, 1);
  map = mustApply(map, { kind: "leaveMember", nodeId: nodeId(1) });
  assertEquals(map.members[0].state, "leaving");
  assertUnchanged(map, { kind: "leaveMember", nodeId: nodeId(1) });
  assertRejected(map, { kind: "leaveMember", nodeId: nodeId(2) }, "last-member");
  map = mustApply(map, { kind: "stayMember", nodeId: nodeId(1) });
  assertEquals(map.members[0].state, "active");
});

Deno.test("removeMember rejects a member with voters and the last member", () => {
  const map = createCluster(4, 1);
  for (const { nodeId } of map.partitions[1].replicas) {
    assertRejected(map, { kind: "removeMember", nodeId }, "holds-replicas");
  }
  for (const { nodeId } of map.partitions[0].replicas) {
    assertRejected(map, { kind: "removeMember", nodeId }, "holds-replicas");
  }
  assertUnchanged(map, { kind: "removeMember", nodeId: nodeId(9) });
  assertRejected(createCluster(1, 1), { kind: "removeMember", nodeId: nodeId(1) }, "last-member");
});

Deno.test("a removed member's meta replica is retired once a configuration proves its removal", () => {
  let map = mustApply(createCluster(3, 1), add(4));
  map = mustApply(map, { kind: "removeMember", nodeId: nodeId(4) });
  const removedEpoch = map.epoch;
  assertEquals(replicaAction(map, 0, 4), "keep");
  // Neither a configuration from before the removal nor one that still has the learner is proof.
  map = mustApply(map, record(0, { confIndex: 10, confEpoch: removedEpoch - 1 }));
  assertEquals(replicaAction(map, 0, 4), "keep");
  map = mustApply(map, record(0, { confIndex: 11, confEpoch: removedEpoch, learners: [4] }));
  assertEquals(replicaAction(map, 0, 4), "keep");
  map = mustApply(map, record(0, { confIndex: 12, confEpoch: removedEpoch }));
  assertEquals(replicaAction(map, 0, 4), "delete");
  assertEquals(map.partitions[0].retired.map((ref) => ref.replicaId), [4]);
  // The member rejoins under a new replica ID, because IDs are never reused.
  map = mustApply(map, add(4));
  assertEquals(map.partitions[0].learners, [{ replicaId: 5, nodeId: nodeId(4) }]);
});

Deno.test("a move allocates a new replica ID and completes on the group's final configuration", () => {
  let map = createCluster(4, 2);
  const spare = spareNode(map);
  const begin = move(map, 1, { add: [spare], remove: [2] });
  map = mustApply(map, begin);
  const epoch = map.epoch;
  assertEquals(map.partitions[1].move, {
    beganEpoch: epoch,
    adding: [{ replicaId: 4, nodeId: spare }],
    removing: [createCluster(4, 2).partitions[1].replicas[1]],
    demoting: [],
    phase: "learning",
  });
  assertUnchanged(map, begin);
  assertRejected(map, move(map, 1, { remove: [1] }), "move-in-progress");
  const hosted = new MapIndex(map).hostedBy(spare);
  assert(hosted.some((replica) => replica.partition === 1 && replica.replicaId === 4));

  map = mustApply(map, record(1, { confIndex: 5, confEpoch: epoch, learners: [4] }));
  assertEquals(map.partitions[1].move?.phase, "learning");
  const joint = { confIndex: 6, voters: [1, 3, 4], votersOutgoing: [1, 2, 3], confEpoch: epoch };
  map = mustApply(map, record(1, joint));
  assertEquals(map.partitions[1].move?.phase, "promoted");
  assertEquals(replicaAction(map, 1, 2), "keep");
  map = mustApply(map, record(1, { confIndex: 7, voters: [1, 3, 4], confEpoch: epoch }));
  assertEquals(map.partitions[1].move, undefined);
  assertEquals(map.partitions[1].replicas.map((ref) => ref.replicaId), [1, 3, 4]);
  assertEquals(replicaAction(map, 1, 2), "delete");
  assertEquals(map.partitions[1].retired.map((ref) => ref.replicaId), [2]);

  assertUnchanged(map, record(1, { confIndex: 7, voters: [1, 3, 4], confEpoch: epoch }));
  assertUnchanged(map, record(1, joint));
  assertRejected(map, begin, "stale");
});

Deno.test("an old configuration never completes a later move", () => {
  let map = createCluster(1, 1);
  map = mustApply(map, add(2));
  map = mustApply(map, move(map, 1, { add: [nodeId(2)] }));
  map = mustApply(map, record(1, { confIndex: 8, voters: [1, 2], confEpoch: map.epoch }));
  map = mustApply(map, move(map, 1, { remove: [2] }));
  // {1} was also the configuration before replica 2 was added.
  assertUnchanged(map, record(1, { confIndex: 2, voters: [1] }));
  assertEquals(replicaAction(map, 1, 2), "keep");
  map = mustApply(map, record(1, { confIndex: 9, voters: [1], confEpoch: map.epoch }));
  assertEquals(replicaAction(map, 1, 2), "delete");
});

Deno.test("a cancellation completes only on a configuration from its epoch or later", () => {
  let map = createCluster(4, 1);
  map = mustApply(map, move(map, 1, { add: [spareNode(map)], remove: [2] }));
  const startedEpoch = map.epoch;
  map = mustApply(map, { kind: "cancelMove", partition: 1, beganEpoch: startedEpoch });
  const cancelEpoch = map.epoch;
  assertUnchanged(map, { kind: "cancelMove", partition: 1, beganEpoch: startedEpoch });
  // A leader with an older map may still promote, so this configuration proves nothing.
  map = mustApply(map, record(1, { confIndex: 5, confEpoch: startedEpoch }));
  assertEquals(map.partitions[1].move?.cancelEpoch, cancelEpoch);
  map = mustApply(map, record(1, { confIndex: 6, confEpoch: cancelEpoch, learners: [4] }));
  assertEquals(replicaAction(map, 1, 4), "keep");
  map = mustApply(map, record(1, { confIndex: 7, confEpoch: cancelEpoch }));
  assertEquals(map.partitions[1].move, undefined);
  assertEquals(map.partitions[1].replicas.map((ref) => ref.replicaId), [1, 2, 3]);
  assertEquals(replicaAction(map, 1, 4), "delete");
});

Deno.test("a cancellation after the promotion has no effect", () => {
  const start = createCluster(4, 1);
  const started = mustApply(start, move(start, 1, { add: [spareNode(start)], remove: [2] }));
  const cancel: MetaCommand = { kind: "cancelMove", partition: 1, beganEpoch: started.epoch };
  const target = { confIndex: 7, voters: [1, 3, 4], confEpoch: started.epoch };

  const promoted = mustApply(started, record(1, { ...target, votersOutgoing: [1, 2, 3] }));
  assertRejected(promoted, cancel, "too-late");

  // If the meta group has not heard of the promotion yet, the group's configuration still wins.
  const done = mustApply(mustApply(started, cancel), record(1, target));
  assertEquals(done.partitions[1].replicas.map((ref) => ref.replicaId), [1, 3, 4]);
  assertRejected(done, cancel, "no-such-move");
});

Deno.test("a damaged replica is replaced on its own node under a new id", () => {
  let map = createCluster(3, 1);
  const [, damaged] = map.partitions[1].replicas;
  map = mustApply(map, move(map, 1, { replace: [2] }));
  assertEquals(map.partitions[1].move?.adding, [{ replicaId: 4, nodeId: damaged.nodeId }]);
  assertEquals(map.partitions[1].move?.removing, [damaged]);
  const hosted = new MapIndex(map).hostedBy(damaged.nodeId);
  assertEquals(hosted.filter((replica) => replica.partition === 1), [{
    partition: 1,
    replicaId: 4,
  }]);
  assertEquals(new MapIndex(map).nodeOf(1, 2), damaged.nodeId);
});

Deno.test("a meta group move promotes the existing learner and demotes the old voter", () => {
  let map = createCluster(4, 1);
  const learner = map.partitions[0].learners[0];
  const [first] = map.partitions[0].replicas;
  map = mustApply(map, move(map, 0, { add: [learner.nodeId], remove: [first.replicaId] }));
  assertEquals(map.partitions[0].move?.adding, [learner]);
  assertEquals(map.partitions[0].move?.demoting, [first]);
  assertRejected(map, { kind: "removeMember", nodeId: learner.nodeId }, "holds-replicas");
  const after = [2, 3, learner.replicaId];
  map = mustApply(map, record(0, { voters: after, learners: [1], confEpoch: map.epoch }));
  assertEquals(map.partitions[0].replicas.map((ref) => ref.replicaId), after);
  assertEquals(map.partitions[0].learners, [first]);
  assertEquals(replicaAction(map, 0, first.replicaId), "keep");
});

Deno.test("a damaged meta voter is replaced through a new learner that survives a cancellation", () => {
  let map = createCluster(3, 1);
  map = mustApply(map, move(map, 0, { replace: [2] }));
  const fresh = map.partitions[0].learners[0];
  assertEquals(fresh.replicaId, 4);
  assertEquals(map.partitions[0].move?.adding, [fresh]);
  map = mustApply(map, { kind: "cancelMove", partition: 0, beganEpoch: map.epoch });
  map = mustApply(map, record(0, { confEpoch: map.epoch, learners: [4] }));
  assertEquals(map.partitions[0].move, undefined);
  map = mustApply(map, move(map, 0, { replace: [2] }));
  assertEquals(map.partitions[0].move?.adding, [fresh]);
  map = mustApply(map, record(0, { confIndex: 20, voters: [1, 3, 4], confEpoch: map.epoch }));
  assertEquals(replicaAction(map, 0, 2), "delete");
});

Deno.test("a damaged meta learner is replaced without a move", () => {
  let map = createCluster(4, 1);
  const damaged = map.partitions[0].learners[0];
  map = mustApply(map, move(map, 0, { replace: [damaged.replicaId] }));
  assertEquals(map.partitions[0].move, undefined);
  assertEquals(map.partitions[0].learners, [{ replicaId: 5, nodeId: damaged.nodeId }]);
  assertEquals(replicaAction(map, 0, 4), "keep");
  map = mustApply(map, record(0, { confEpoch: map.epoch, learners: [5] }));
  assertEquals(replicaAction(map, 0, 4), "delete");
});

Deno.test("beginMove rejects invalid and stale moves", () => {
  let map = mustApply(createCluster(4, 1), add(5));
  const spare = spareNode(map);
  const [holder] = map.partitions[1].replicas;
  const cases: [string, Partial<BeginMove>][] = [
    ["nothing", {}],
    ["a stranger", { add: [nodeId(9)] }],
    ["the same node twice", { add: [spare, spare] }],
    ["a node that holds a voter", { add: [holder.nodeId] }],
    ["removing and adding on the same node", { add: [holder.nodeId], remove: [holder.replicaId] }],
    ["removal of an unknown replica", { remove: [9] }],
    ["replacement of an unknown replica", { replace: [9] }],
    ["removed and replaced", { remove: [1], replace: [1] }],
    ["removal of all replicas", { remove: [1, 2, 3] }],
  ];
  for (const [what, change] of cases) {
    assertRejected(map, move(map, 1, change), "invalid-move", what);
  }
  assertRejected(map, { ...move(map, 1, {}), partition: 7 }, "unknown-partition");
  assertRejected(map, move(map, 1, { add: [spare], expected: [1, 2] }), "stale");
  map = mustApply(map, { kind: "leaveMember", nodeId: spare });
  assertRejected(map, move(map, 1, { add: [spare] }), "invalid-move");
});

Deno.test("recordConfiguration rejects replica IDs that were never allocated", () => {
  const map = createCluster(3, 1);
  assertRejected(map, record(1, { voters: [1, 2, 4] }), "unexpected-configuration");
  assertRejected(map, record(1, { voters: [] }), "unexpected-configuration");
  assertRejected(map, record(5, {}), "unknown-partition");
});

Deno.test("commands round-trip and decodeCommand() rejects malformed input", () => {
  const commands: MetaCommand[] = [
    add(4),
    {
      kind: "updateMember",
      nodeId: nodeId(4),
      details: memberDetails(4, { zone: "a", host: "h" }, 3),
    },
    { kind: "leaveMember", nodeId: nodeId(4) },
    { kind: "stayMember", nodeId: nodeId(4) },
    { kind: "removeMember", nodeId: nodeId(4) },
    move(createCluster(3, 1), 1, { add: [nodeId(4)], remove: [1], replace: [2] }),
    { kind: "cancelMove", partition: 1, beganEpoch: 5 },
    record(1, { votersOutgoing: [1, 2], learners: [7] }),
  ];
  for (const command of commands) {
    const bytes = encodeCommand(command);
    assertEquals(decodeCommand(bytes), command);
    const text = JSON.stringify({ ...command, version: 1, extra: 1 });
    assertThrows(() => decodeCommand(utf8Bytes(text)), PartitionFormatError, "unknown field");
    for (const field of Object.keys(command)) {
      const lacking = { version: 1, ...command, [field]: undefined };
      assertThrows(() => decodeCommand(utf8Bytes(JSON.stringify(lacking))), PartitionFormatError);
    }
    const newer = JSON.stringify({ ...command, version: 2 });
    assertThrows(() => decodeCommand(utf8Bytes(newer)), PartitionFormatError, "2 is not supported");
  }
  const twice = JSON.stringify({ version: 1, ...record(1, { voters: [1, 1] }) });
  assertThrows(() => decodeCommand(utf8Bytes(twice)), PartitionFormatError, "twice");
});

Deno.test("a MetaMachine snapshot is immutable and restores to the same state hash", () => {
  const machine = new MetaMachine(createCluster(3, 1024));
  const first = machine.stateHash();
  const image = machine.image();
  assertEquals(machine.apply(2, 1, encodeCommand(add(4))), { ok: true, changed: true, epoch: 2 });
  assertEquals(machine.apply(5, 1, encodeCommand(add(4))), { ok: true, changed: false, epoch: 2 });
  const rejected = machine.apply(6, 1, encodeCommand({ kind: "leaveMember", nodeId: nodeId(9) }));
  assertEquals(rejected.ok, false);
  assertEquals(machine.map.epoch, 2);
  assert(machine.stateHash() !== first);

  const restored = new MetaMachine(UNKNOWN_MAP);
  assertThrows(() => restored.apply(2, 1, encodeCommand(add(4))), InvariantError);
  const loader = restored.beginLoad();
  for (const chunk of { [Symbol.iterator]: () => image.chunks() }) loader.push(chunk);
  loader.finish();
  assertEquals(restored.stateHash(), first);
  restored.apply(2, 1, encodeCommand(add(4)));
  assertEquals(restored.stateHash(), machine.stateHash());
});

Deno.test("MetaMachine throws InvariantError on a committed entry that it cannot decode", () => {
  const machine = new MetaMachine(createCluster(3, 1));
  assertThrows(() => machine.apply(2, 1, utf8Bytes("{}")), InvariantError, "Cannot apply");
  const newer = utf8Bytes('{"version":2,"kind":"later"}');
  assertThrows(() => machine.apply(2, 1, newer), InvariantError, "2 is not supported");
});

Deno.test("preferZone sets and clears a preference that is stored in the map", () => {
  const before = createCluster(3, 2, 3);
  const map = mustApply(before, { kind: "preferZone", partition: 1, zone: "eu" });
  assertEquals(map.partitions[1].preferredZone, "eu");
  assertEquals(decodeMap(encodeMap(map)), map);
  assertUnchanged(map, { kind: "preferZone", partition: 1, zone: "eu" });
  const cleared = mustApply(map, { kind: "preferZone", partition: 1 });
  assertEquals("preferredZone" in cleared.partitions[1], false);
  for (const partition of [0, 9]) {
    assertRejected(map, { kind: "preferZone", partition, zone: "eu" }, "unknown-partition");
  }
  const command: MetaCommand = { kind: "preferZone", partition: 1, zone: "eu" };
  assertEquals(decodeCommand(encodeCommand(command)), command);
});

Deno.test("setReplication changes the planner's target and requires the Upkeep level", () => {
  const before = createCluster(5, 2, 3);
  const command: MetaCommand = { kind: "setReplication", copies: 5 };
  const map = mustApply(before, command);
  assertEquals(map.replication, 5);
  assertEquals(decodeMap(encodeMap(map)), map);
  assertUnchanged(map, command);
  assertEquals(planMoves(map, ALL_HEALTHY).steps.map(({ reason }) => reason), ["grow", "grow"]);
  assertEquals(decodeCommand(encodeCommand(command)), command);
  assertEquals(readEntryLevel(encodeCommand(command)), Level.HistoryTrimAndReplicaCount);
});
