// Cluster maps and fake replicas for tests that drive one component of a node directly.

import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { Topology } from "../../src/node/topology.ts";
import { splitSlots } from "../../src/partition/mod.ts";

const NAMES = "abcdef";

/** Returns the node ID of the member with a one-letter name. */
export const toNodeId = (name) => name.repeat(32);

export const [A, B, C, D, E] = [...NAMES].map(toNodeId);

export const CLUSTER_ID = "1".repeat(32);

export const createDetails = (name) => ({ name, peer: `${name}:1`, http: `${name}:80`, weight: 1 });

/** Creates active members. `changes` holds further fields by name. */
export function createMembers(names, changes = {}) {
  return [...names].map((name) => (
    { nodeId: toNodeId(name), ...createDetails(name), state: "active", ...changes[name] }
  ));
}

/** Returns replicas on the named members. The replica on a has ID 1, that on b ID 2, and so on. */
export function createRefs(names) {
  return [...names].map((name) => ({ replicaId: NAMES.indexOf(name) + 1, nodeId: toNodeId(name) }));
}

/** Creates a move that adds replicas on some members and removes those on others. */
export function createMove(adding, removing, changes = {}) {
  const refs = { adding: createRefs(adding), removing: createRefs(removing), demoting: [] };
  return { beganEpoch: 4, ...refs, phase: "learning", ...changes };
}

/**
 * Creates a map at epoch 5. `layout` has one element per partition, the meta group first: either
 * the names of its voters, or an object with `voters` and further fields of the entry. The members
 * default to the meta group's voters and learners.
 */
export function createMap(layout = ["abc", "abc"], changes = {}) {
  const slots = splitSlots(layout.length - 1);
  const partitions = layout.map((shape, partition) => {
    const { voters, learners = "", ...rest } = shape.voters ? shape : { voters: shape };
    return {
      partition,
      slots: partition === 0 ? [] : [slots[partition - 1]],
      replicas: createRefs(voters),
      learners: createRefs(learners),
      dropping: [],
      retired: [],
      nextReplicaId: NAMES.length + 1,
      confIndex: 1,
      ...rest,
    };
  });
  const [{ replicas, learners }] = partitions;
  const members = createMembers([...replicas, ...learners].map(({ nodeId }) => nodeId[0]));
  const header = { clusterId: CLUSTER_ID, epoch: 5, level: NEWEST_LEVEL, replication: 3 };
  return { ...header, members, partitions, ...changes };
}

/** Creates a topology that has `map`, or no map if it is omitted. */
export function createTopology(map) {
  const topology = new Topology(() => {});
  if (map !== undefined) topology.offer(map);
  return topology;
}

/** Gives the topology the next map, which differs in `changes`. */
export function changeMap(topology, changes) {
  topology.offer({ ...topology.map, ...changes, epoch: topology.epoch + 1 });
}

/** Creates the applied Raft configuration of a group. */
export function createConfiguration(voters, confState = {}, rest = {}) {
  const empty = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  return { confState: { voters, ...empty, ...confState }, confIndex: 1, confEpoch: 1, ...rest };
}

/**
 * Creates replica 1 of a group of three, which follows replica 2 and has applied all 10 entries.
 * `status` holds further fields of the Raft status, and `transfers` lists the leadership transfers.
 */
export function createHosted(partition, { status = {}, ...changes } = {}) {
  const transfers = [];
  const replica = {
    notices: { noteRead() {} },
    id: 1,
    group: partition,
    term: 3,
    leader: changes.isLeader ? 1 : 2,
    isLeader: false,
    serving: true,
    admitted: true,
    asleep: false,
    appliedIndex: 10,
    logBytes: 70,
    listSlowFollowers: () => [],
    configuration: createConfiguration([1, 2, 3]),
    core: {
      id: 1,
      committed: 10,
      lastIndex: 10,
      termAt: () => 2,
      status: () => {
        const { committed, lastIndex } = replica.core;
        const config = { incoming: replica.configuration.confState.voters };
        return { committed, lastIndex, config, leadTransferee: 0, progress: [], ...status };
      },
    },
    transferLeadership: (to) => transfers.push(to),
    ...changes,
  };
  const hosted = { partition, replicaId: 1, replica, snapshots: {}, transfers };
  if (partition === 0) return { ...hosted, kind: "meta" };
  const store = {
    size: 6,
    dataBytes: 600,
    sizeBytes: 500,
    coldBytes: 200,
    coldIndexBytes: 40,
    snapshotBytes: 400,
    snapshotFieldBytes: 0,
  };
  const data = { store, appliedIndex: 10, lockedMs: 0, load: { counts: { reads: 8 } } };
  return { ...hosted, kind: "data", machine: { store }, data };
}

export function createDamaged(partition, replicaId = 1) {
  return { kind: "damaged", partition, replicaId, reason: "bad checksum", snapshots: {} };
}

/** Returns a leader's progress of active replicas 1, 2, …, with the given match indexes. */
export function createProgress(...matches) {
  return matches.map((match, i) => ({ id: i + 1, match, next: match + 1, recentActive: true }));
}

/** Creates a replica manager of the replicas in `hosted`, on a node without tiering. */
export function createHosting(hosted = []) {
  const find = (kind, partition) =>
    hosted.find((one) => one.kind === kind && one.partition === partition);
  const values = { files: 0 };
  return {
    isLoaded: true,
    isPaused: () => false,
    awaitsRoom: () => false,
    all: () => hosted.values(),
    get: (partition) => hosted.find((one) => one.partition === partition),
    data: (partition) => find("data", partition),
    meta: () => find("meta", 0),
    stores: () =>
      hosted.filter(({ kind }) => kind === "data").map((one) => [one.partition, one.data.store]),
    tiering: {
      activation: { state: "off" },
      budget: { isLimited: false, sizeBytes: Infinity },
      valueStore: { stats: () => values, read: (read) => read() },
    },
  };
}

/** Creates the view of a node that cannot reach `down`, of which `dead` are dead. */
export function createMemberHealth(down = [], dead = []) {
  return {
    update() {},
    isNew: () => false,
    listSilent: () => down,
    listDead: () => dead,
    isDead: (nodeId) => dead.includes(nodeId),
    measureDeadMs: (nodeId) =>
      dead.includes(nodeId) ? dead.length - dead.indexOf(nodeId) : undefined,
  };
}

/** Creates a log that records the level and the fields of each line. */
export function createLevelLog() {
  const lines = [];
  return { lines, log: { log: (level, _message, fields) => lines.push([level, { ...fields }]) } };
}

/** Creates `spy(name, result)`, which returns a function that lists its calls in `calls`. */
export function createSpies() {
  const calls = [];
  const spy = (name, result) => (...args) => {
    calls.push([name, ...args]);
    return typeof result === "function" ? result(...args) : result;
  };
  return { calls, spy };
}
