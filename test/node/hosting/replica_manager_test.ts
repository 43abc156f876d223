// Tests of how a node's replicas follow the cluster map, also after the WAL has lost some.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { ReplicaManager } from "../../../src/node/hosting/replica_manager.ts";
import { EMPTY_HARD_STATE, MessageType, NONE } from "../../../src/raft/mod.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { SimDisk } from "../../sim/world/disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { CallLog, createLog, flush, repeat } from "../doubles.ts";
import { GENESIS, OWN_ID } from "./genesis_fixture.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/**
 * Creates the manager of a node. `assigned` has its replica IDs by partition. The WAL's writes
 * become durable at `sync`.
 */
function createManager(assigned, { mayHaveLostGroups = false, deleted = [] } = {}) {
  const calls = new CallLog();
  const { log, lines } = createLog();
  const pending = [];
  const write = (name) => (partition, replicaId, onDurable) => {
    calls.spy(`${name} ${partition}/${replicaId}`)();
    if (name === "remove") deleted.push(`${partition}/${replicaId}`);
    pending.push(onDurable);
  };
  const wal = {
    createGroup: write("create"),
    removeGroup: write("remove"),
    isDeleted: (partition, replicaId) => deleted.includes(`${partition}/${replicaId}`),
    retainFor: (measure) => wal.measureRetained = measure,
    trackStarvation() {},
    space: {
      owedBytes: 0,
      trackValues() {},
      holdsEntries() {},
      trackReplicas() {},
      measure() {},
      announce() {},
    },
    hold() {},
    ...calls.spies("clearLostGroups"),
  };
  const entryOf = (partition) => {
    const replicaId = assigned[partition];
    const replicas = replicaId === undefined ? [] : [{ nodeId: OWN_ID, replicaId }];
    return { partition, replicas, learners: [], dropping: [], retired: [], nextReplicaId: 9 };
  };
  const topology = {
    get map() {
      return { epoch: 5, level: NEWEST_LEVEL, members: [], partitions: repeat(4, entryOf) };
    },
    index: {
      hostedBy: () =>
        Object.entries(assigned).map(([id, replicaId]) => ({ partition: Number(id), replicaId })),
    },
    isMember: { state: "active" },
    member: () => topology.isMember,
    offer() {},
  };
  const scheduler = new CallLog().spies("add", "wake", "remove", "schedule");
  const disk = wal.disk = new SimDisk().mount();
  const manager = new ReplicaManager({
    ledger: new MemoryLedger(),
    platform: { clock: new VirtualClock(), random: new SeededRandom(1), log, disk },
    store: {
      latest() {},
      find() {},
      removeLeftovers() {},
      removeAll: () => 0,
      ...calls.spies("removeGroup"),
    },
    config: { valueSizeBytesMax: 77, tiering: { budgetBytes: 1e9 } },
    transport: {},
    observer: {},
    nodeId: OWN_ID,
    wal,
    scheduler,
    topology,
    mayHaveLostGroups,
  });
  /** Starts with the recovered replicas, each of which is a partition, an ID and its damage. */
  const start = (recovered = [], genesis?) => {
    const empty = { hardState: EMPTY_HARD_STATE, snapshot: null, lastIndex: 0 };
    const groups = new Map(recovered.map(([group, replicaId, damage = null]) => {
      return [group, { group, replicaId, damage, ...empty }];
    }));
    return manager.start(genesis, { groups, tombstones: new Map(), replay() {} });
  };
  const sync = () => (pending.splice(0).forEach((onDurable) => onDurable?.()), flush());
  const list = () =>
    [...manager.all()].map((one) => `${one.kind} ${one.partition}/${one.replicaId}`);
  const reconcile = () => manager.reconcile(topology.map);
  return { calls, lines, wal, topology, manager, start, sync, list, reconcile };
}

/** Replaces the named methods of `target` with recording ones. */
function record(calls, target, ...names) {
  Object.assign(target, calls.spies(...names));
}

Deno.test("a node that stops while it starts never shows its replicas", async () => {
  const { manager, start, list } = createManager({ 1: 1 });
  const started = start([[1, 1]]);
  manager.stop();
  await started;
  assertEquals([manager.isLoaded, list()], [false, []]);
});

Deno.test("an assigned replica is created once, and runs when that is durable", async () => {
  const { calls, lines, manager, start, sync, list, reconcile } = createManager({
    1: 3,
  });
  await start();
  reconcile();
  assertEquals(calls.takeNames(), ["create 1/3"]);
  assertEquals([list(), manager.unusable()], [[], []]);
  await sync();
  assertEquals([list(), calls.take()], [["data 1/3"], []]);
  assertEquals(lines, [{ level: "info", event: "replica.created", partition: 1, replicaId: 3 }]);
});

Deno.test("a replica that the map removes during its creation is deleted afterwards", async () => {
  const assigned = { 1: 3 };
  const { calls, start, sync } = createManager(assigned);
  await start();
  delete assigned[1];
  await sync();
  assertEquals(calls.takeNames(), ["create 1/3", "remove 1/3"]);
});

Deno.test("an old map neither deletes a newer replica nor recreates a deleted one", async () => {
  const { calls, manager, start, list } = createManager(
    { 1: 3, 2: 3 },
    { deleted: ["1/3", "2/3"] },
  );
  await start([[1, 9]]);
  assertEquals([calls.take(), list()], [[], ["data 1/9"]]);
  assertEquals(manager.unusable(), [{ partition: 2, replicaId: 3 }]);
});

Deno.test("a replica is deleted for a successor even if the map does not know its ID", async () => {
  const { calls, start } = createManager({ 1: 10, 2: 9 });
  await start([[1, 9], [2, 9]]);
  assertEquals(calls.takeNames(), ["remove 1/9"]);
});

Deno.test("after damage to the WAL, replicas that it may have held never restart empty", async () => {
  const assigned = { 1: 3, 2: 3, 3: 3 };
  const rig = createManager(assigned, { mayHaveLostGroups: true });
  const { calls, lines, manager, start, sync, list, reconcile } = rig;
  manager.mapWasAt(5);
  await start([[2, NONE, "no ID"], [3, 3]]);
  assertEquals([manager.awaitsNewestMap, manager.unusable(), calls.take()], [true, [], []]);
  manager.mapWasAt(5);
  assertEquals(calls.takeNames(), ["remove 2/3", "remove 1/3", "clearLostGroups"]);
  assertEquals(list().sort(), ["damaged 1/3", "damaged 2/3", "data 3/3"]);
  assertEquals([manager.awaitsNewestMap, manager.unusable().length], [false, 2]);
  assertEquals(lines.at(-1).event, "replica.possibly_damaged");
  assigned[1] = 4;
  reconcile();
  await sync();
  assertEquals(calls.takeNames().at(-1), "create 1/4");
});

Deno.test("only a healthy replica in a damaged WAL proves that its successor is new", async () => {
  for (const damage of [null, "lost"]) {
    const { calls, start, sync } = createManager({ 1: 4 }, { mayHaveLostGroups: true });
    await start([[1, 3, damage]]);
    await sync();
    assertEquals(calls.takeNames().includes("create 1/4"), damage === null);
  }
});

Deno.test("a replica without an ID stays until the map assigns one, which is then buried", async () => {
  const { calls, start, list } = createManager({ 2: 3 }, { deleted: ["2/3"] });
  await start([[1, NONE, "no ID"], [2, NONE, "no ID"]]);
  assertEquals([list(), calls.take()], [["damaged 1/0", "damaged 2/3"], []]);
});

Deno.test("an initial node with a damaged WAL does not create its initial replicas again", async () => {
  const { calls, manager, start } = createManager({}, { mayHaveLostGroups: true });
  await start([], GENESIS);
  assertEquals([calls.take(), manager.isLoaded], [[], true]);
});

Deno.test("value files stay only for replicas that exist or that the WAL may have lost", async () => {
  for (const mayHaveLostGroups of [false, true]) {
    const { manager, start } = createManager({ 1: 3 }, { mayHaveLostGroups, deleted: ["2/1"] });
    let kept;
    const ids = [[1, 3], [1, 2], [2, 1], [2, 2], [3, 1]];
    manager.tiering.valueStore.removeOrphans = (keeps) =>
      kept = ids.filter((both) => keeps(...both)).map((both) => both.join("/"));
    await start([[1, 3], [2, NONE, "no ID"]]);
    assertEquals(kept, mayHaveLostGroups ? ["1/3", "1/2", "2/2", "3/1"] : ["1/3", "2/2"]);
  }
});

Deno.test("a message reaches only its running addressee, and a paused one only to quiesce", async () => {
  const { calls, manager, start } = createManager({ 1: 3, 2: 3 });
  await start([[1, 3], [2, 3, "lost"]]);
  record(calls, manager.data(1).replica, "step");
  record(calls, manager.data(1).data.hub, "replaced");
  const isDelivered = (partition, to, type = MessageType.Append) => {
    manager.onRaft(partition, { to, type, term: 1, commit: 0, entries: [] });
    return calls.take().length > 0;
  };
  const addresses = [[1, 3], [1, 2], [2, 3], [3, 3]];
  assertEquals(addresses.map((to) => isDelivered(...to)), [true, false, false, false]);
  repeat(2, () => manager.pause([1]));
  assertEquals([calls.takeNames(), manager.following(1)], [["replaced"], undefined]);
  assertEquals([isDelivered(1, 3), isDelivered(1, 3, MessageType.Quiesce)], [false, true]);
  manager.pause([]);
  assertEquals([isDelivered(1, 3), manager.following(1).partition], [true, 1]);
});

Deno.test("a replica whose log lacks acknowledged entries stops for good", async () => {
  const { calls, manager, start, list } = createManager({ 1: 3 });
  await start([[1, 3]]);
  record(calls, manager.data(1).replica, "step", "stop");
  manager.onRaft(1, { to: 3, type: MessageType.Heartbeat, term: 1, commit: 1, entries: [] });
  assertEquals([calls.takeNames(), list()], [["stop", "remove 1/3"], ["damaged 1/3"]]);
});

Deno.test("the successor of a replica is created only once the deletion is durable", async () => {
  const assigned = { 1: 3 };
  const { calls, start, sync, list, reconcile } = createManager(assigned);
  await start([[1, 3]]);
  assigned[1] = 4;
  reconcile();
  assertEquals([calls.takeNames(), list()], [["remove 1/3"], []]);
  await sync();
  await sync();
  assertEquals(list(), ["data 1/4"]);
});
