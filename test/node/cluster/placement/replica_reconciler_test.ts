// Tests of how a leader carries out the steps from its Raft configuration to the cluster map.

import { assertEquals } from "@std/assert";
import { ReplicaReconciler } from "../../../../src/node/cluster/placement/replica_reconciler.ts";
import { encodeEpoch } from "../../../../src/partition/mod.ts";
import { ConfChangeTransition, ConfChangeType } from "../../../../src/raft/mod.ts";
import { drainMicrotasks } from "../../../sim/world/clock.ts";
import {
  changeMap,
  createConfiguration,
  createDamaged,
  createHosted,
  createHosting,
  createLevelLog,
  createMap,
  createMove,
  createProgress,
  createTopology,
} from "../../fake_members.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const WITH_LEARNER = createConfiguration([1, 2, 3], { learners: [4] });

const mapWith = (move) => createMap(["abc", { voters: "abc", move }]);

const createChange = (...changes) => ({
  kind: "v2",
  transition: ConfChangeTransition.Auto,
  changes: changes.map(([type, replicaId]) => ({ type, replicaId })),
  context: encodeEpoch(5),
});

/** Creates the reconciler of node a, which leads partition 1 and one that the map lacks. */
function createReconciler(move, configuration = createConfiguration([1, 2, 3])) {
  const clock = new VirtualClock();
  const { log, lines } = createLevelLog();
  const state = { accepts: true, isConfirmed: true };
  const status = { progress: createProgress(10, 10, 9, 10) };
  const [changes, recorded] = [[], []];
  const leader = createHosted(1, {
    isLeader: true,
    isUnfitToLead: () => false,
    configuration,
    status,
    proposeConfChange: (change) => changes.push(change) && state.accepts,
    confirmConfiguration: () => state.isConfirmed,
  });
  const topology = createTopology(mapWith(move));
  const reconciler = new ReplicaReconciler({
    clock,
    log,
    topology,
    memberDisks: { isUnfitTarget: () => false },
    transport: { isUsable: () => true },
    hosting: createHosting([createDamaged(0), createHosted(9, { isLeader: true }), leader]),
    metaProposals: {
      propose: (command) => new Promise((done) => recorded.push({ command, done })),
    },
  });
  /** Ticks at `nowMs`, and returns the proposed configuration changes. */
  const tickAt = (nowMs) => {
    clock.nowMs = nowMs;
    reconciler.tick();
    return changes.splice(0);
  };
  return { reconciler, ...leader, topology, state, status, recorded, lines, tickAt };
}

Deno.test("each step of a move becomes its configuration change", () => {
  const { AddLearner, AddVoter, Remove } = ConfChangeType;
  const rows = [
    [undefined, createChange([AddLearner, 4])],
    [WITH_LEARNER, createChange([AddVoter, 4], [Remove, 3])],
    [createConfiguration([1, 2, 4], { votersOutgoing: [1, 2, 3] }), createChange()],
  ];
  for (const [configuration, change] of rows) {
    const { reconciler, lines, tickAt } = createReconciler(createMove("d", "c"), configuration);
    assertEquals([tickAt(0), reconciler.waitingFor(1)], [[change], undefined]);
    assertEquals(lines.map(([, { event }]) => event), ["partition.membership_step"]);
  }
});

Deno.test("a follower changes nothing, and a leader that must leave hands over first", () => {
  const { replica, transfers, tickAt } = createReconciler(createMove("d", "a"), WITH_LEARNER);
  replica.isLeader = false;
  assertEquals([tickAt(0), transfers], [[], []]);
  replica.isLeader = true;
  assertEquals([tickAt(100), transfers], [[], [2]]);
});

Deno.test("a later move does not count on commit indexes from before the group settled", () => {
  const { replica, topology, tickAt } = createReconciler();
  tickAt(0);
  changeMap(topology, mapWith(createMove("d", "c")));
  replica.configuration = WITH_LEARNER;
  replica.core.committed = 500;
  assertEquals(tickAt(5000), []);
});

Deno.test("a finished move is recorded once confirmed, one proposal at a time", async () => {
  const done = createConfiguration([1, 2, 4]);
  const { state, recorded, tickAt } = createReconciler(createMove("d", "c"), done);
  state.isConfirmed = false;
  tickAt(0);
  assertEquals(recorded, []);
  state.isConfirmed = true;
  for (const nowMs of [100, 200]) tickAt(nowMs);
  assertEquals(recorded.map(({ command }) => command.voters), [[1, 2, 4]]);
  recorded.pop().done();
  await drainMicrotasks();
  tickAt(300);
  assertEquals(recorded.length, 1);
});
