// Tests the planner's rule for optional steps (invariant: optional-steps-do-no-harm).

import { assert, assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { Level } from "../../src/base/levels.ts";
import {
  ALL_HEALTHY,
  drainBlocker,
  intendedVoters,
  moveBlocker,
  planMoves,
} from "../../src/partition/mod.ts";
import { findHarm } from "../../src/partition/optional_steps.ts";
import { scale } from "../support/scale.ts";
import { createCluster, memberDetails, mustApply, nodeId, testSeed } from "./support.ts";

const join = (map, ...numbers) =>
  numbers.reduce(
    (map, n) => mustApply(map, { kind: "addMember", nodeId: nodeId(n), details: memberDetails(n) }),
    map,
  );
const drain = (map, n) => mustApply(map, { kind: "drainMember", nodeId: nodeId(n) });
const toSet = (numbers) => new Set(numbers.map(nodeId));

const createStatus = (
  { down = [], dead = [], unproven = [], exhausted = [], failed = [], unreliable = [] },
) => ({
  ...ALL_HEALTHY,
  down: toSet([...down, ...dead, ...failed]),
  failed: toSet(failed),
  unreliable: toSet(unreliable),
  dead: toSet(dead),
  exhausted: toSet(exhausted),
  unproven: toSet(unproven),
});

const listReasons = (
  map,
  status,
) => [...new Set(planMoves(map, status).steps.map((s) => s.reason))];

Deno.test("a group that lacks a voter is neither balanced, grown nor drained", () => {
  const map = drain(join(createCluster(3, 4), 4, 5, 6), 2);
  const status = createStatus({ down: [1] });
  const { steps, blocked } = planMoves(map, status);
  assertEquals(steps, []);
  assertMatch(blocked[0].reason, /replica of n2 waits: the voter on n1 must first return/);
  assertEquals(drainBlocker(join(createCluster(3, 4), 4), nodeId(2), status), undefined);
});

Deno.test("a repair changes nothing but the dead voter", () => {
  const map = drain(join(createCluster(3, 4), 4, 5, 6), 2);
  const { steps } = planMoves(map, createStatus({ dead: [1] }));
  const changes = steps.map((
    { reason, command },
  ) => [reason, command.add.length, command.remove.length]);
  assertEquals(changes, Array(5).fill(["repair", 1, 1]));
});

Deno.test("a drain does not wait for new members to be proven", () => {
  const map = drain(drain(join(createCluster(3, 4), 4, 5), 1), 2);
  const { steps, blocked } = planMoves(map, createStatus({ unproven: [4, 5] }));
  assertEquals(
    [steps.map(({ command }) => command.remove.length), blocked],
    [Array(5).fill(2), []],
  );
});

Deno.test("a drain uses a proven member where the majority would otherwise be new", () => {
  const map = join(createCluster(5, 16), 6, 7, 8);
  const cases = [
    [drain(drain(map, 1), 2), createStatus({ unproven: [6, 7, 8] })],
    [drain(map, 1), createStatus({ unproven: [5, 6, 7, 8] })],
  ];
  for (const [map, status] of cases) {
    for (const { command } of planMoves(map, status).steps) {
      const voters = intendedVoters(mustApply(map, command).partitions[command.partition]);
      const proven = voters.filter(({ nodeId }) => !status.unproven.has(nodeId));
      assert(2 * proven.length > voters.length, JSON.stringify(command));
    }
  }
});

Deno.test("a drain does not wait for a new member that has just failed if another has room", () => {
  const map = drain(join(createCluster(4, 8), 5), 1);
  const status = { ...createStatus({ unproven: [5] }), recovering: toSet([5]) };
  assertEquals(planMoves(map, status).blocked, []);
});

Deno.test("no replica is balanced onto a member that has just failed, however old it is", () => {
  const map = join(createCluster(3, 8), 4);
  assertEquals(listReasons(map, ALL_HEALTHY).includes("balance"), true);
  const status = { ...ALL_HEALTHY, recovering: toSet([4]) };
  assertEquals(listReasons(map, status).includes("balance"), false);
});

Deno.test("a group gives up no other voter while one has just failed, except for a drain", () => {
  const joined = join(createCluster(5, 8, 5), 6);
  const status = { ...ALL_HEALTHY, recovering: toSet([1]) };
  for (const { command } of planMoves(joined, status).steps) {
    const voters = intendedVoters(mustApply(joined, command).partitions[command.partition]);
    assert(voters.every((voter) => voter.nodeId !== nodeId(1)), JSON.stringify(command));
  }
  for (const map of [drain(joined, 1), drain(joined, 2), drain(createCluster(3, 8), 2)]) {
    const { steps, blocked } = planMoves(map, status);
    assertEquals([steps, blocked], [planMoves(map, ALL_HEALTHY).steps, []]);
  }
  assertEquals(listReasons(joined, { ...createStatus({ dead: [2] }), recovering: toSet([1]) }), [
    "repair",
  ]);
});

Deno.test("a single node grows onto new members at once", () => {
  const map = join(createCluster(1, 2), 2, 3);
  assertEquals(listReasons(map, createStatus({ unproven: [2, 3] })), ["grow"]);
});

Deno.test("beside a full disk, three voters grow to five only onto proven members", () => {
  const map = join(createCluster(3, 1, 5), 4, 5);
  const grows = (full, unproven) =>
    listReasons(map, { ...createStatus({ unproven }), full: toSet(full) }).includes("grow");
  assertEquals([grows([], [4, 5]), grows([1], [4, 5]), grows([1], [])], [true, false, true]);
});

Deno.test("an optional move is cancelled beside a missing voter, but an operator's is not", () => {
  const map = { ...join(createCluster(3, 4), 4), level: Level.Progress };
  const [{ command }] = planMoves(map, ALL_HEALTHY).steps;
  const { isOptional: _, ...requested } = command;
  for (const { nodeId, replicaId } of map.partitions[command.partition].replicas) {
    const status = createStatus({ down: [parseInt(nodeId, 16)] });
    const isCancelled = (move) => listReasons(mustApply(map, move), status).includes("stalled");
    assertEquals(isCancelled(command), !command.remove.includes(replicaId));
    assertEquals([moveBlocker(map, requested, status), isCancelled(requested)], [undefined, false]);
  }
});

Deno.test("beside a full disk, a voter with room is replaced only by a proven member that works", () => {
  const map = { ...join(createCluster(3, 4), 4), level: Level.Progress };
  const [{ command }] = planMoves(map, ALL_HEALTHY).steps;
  const entry = map.partitions[command.partition];
  const toMembers = (ids) => ids.map((id) => map.members.find(({ nodeId }) => nodeId === id));
  const before = toMembers(entry.replicas.map((ref) => ref.nodeId));
  const moving = mustApply(map, command);
  const after = toMembers(intendedVoters(moving.partitions[entry.partition]).map((r) => r.nodeId));
  for (const voter of before) {
    for (const doubt of [undefined, "unproven", "recovering"]) {
      const status = { ...ALL_HEALTHY, full: new Set([voter.nodeId]) };
      if (doubt) status[doubt] = toSet([4]);
      const isHarmful = doubt !== undefined && after.includes(voter);
      assertEquals(listReasons(moving, status).includes("stalled"), isHarmful);
      // A move that would be cancelled must not begin again.
      if (isHarmful) assert(findHarm(entry, status, before, after) !== undefined);
    }
  }
});

Deno.test("a new member gets its share of groups with one or two voters at once", () => {
  for (const replication of [1, 2]) {
    const map = join(createCluster(3, 8, replication), 4);
    assertEquals(planMoves(map, createStatus({ unproven: [4] })).steps.length, 2 * replication);
  }
});

Deno.test("an operator may move a replica between full disks and a new node", () => {
  const map = join(createCluster(3, 4), 4);
  const [{ command }] = planMoves(map, ALL_HEALTHY).steps;
  const status = createStatus({ down: [1, 2, 3], exhausted: [1, 2, 3] });
  assertEquals(moveBlocker(map, command, status), undefined);
});

Deno.test("voters that still store a few entries take part in their own replacement", () => {
  const map = join(createCluster(3, 1), 4, 5);
  assertEquals(listReasons(map, createStatus({ dead: [1, 2] })), []);
  assertEquals(listReasons(map, createStatus({ dead: [1], failed: [2], exhausted: [2] })), [
    "repair",
  ]);
});

/** Returns the members that lose a voter by the plan. */
const listLosers = (map, status) =>
  new Set(
    planMoves(map, status).steps.flatMap(({ command: { partition, remove } }) =>
      map.partitions[partition].replicas.filter(({ replicaId }) => remove.includes(replicaId))
        .map(({ nodeId }) => nodeId)
    ),
  );

Deno.test("the only spare replaces a dead voter, rather than one that may have its data", () => {
  const map = join(createCluster(3, 4), 4);
  for (const [lost, other] of [[1, 2], [2, 1]]) {
    for (const ill of [{ unreliable: [other] }, { failed: [other], exhausted: [other] }]) {
      assertEquals(listLosers(map, createStatus({ ...ill, dead: [lost] })), toSet([lost]));
      assertEquals(listLosers(map, createStatus({ ...ill, down: [lost] })), toSet([]));
    }
  }
});

Deno.test("an unreliable member is drained whether or not it works now, but not onto another", () => {
  const map = join(createCluster(3, 4), 4);
  for (const down of [[], [1]]) {
    assertEquals(listLosers(map, createStatus({ unreliable: [1], down })), toSet([1]));
    assertEquals(planMoves(map, createStatus({ unreliable: [1, 4], down })), {
      steps: [],
      blocked: [],
    });
  }
});

Deno.test("an unreliable member neither stays nor becomes the fourth voter of a group", () => {
  const [four, three] = [createCluster(4, 2, 5), join(createCluster(3, 2, 5), 4)];
  for (const down of [[], [4]]) {
    const status = createStatus({ unreliable: [4], down });
    assertEquals(planMoves(three, status).steps, []);
    const data = planMoves(four, status).steps.filter(({ command }) => command.partition > 0);
    assertEquals(data.map(({ reason }) => reason), ["shrink", "shrink"]);
    assertEquals(listLosers(four, status), toSet([4]));
  }
  assertEquals(planMoves(four, createStatus({ unreliable: [4], down: [1] })).steps, []);
});

Deno.test("a group of five drops two unreliable voters, but neither one nor three", () => {
  const map = createCluster(5, 2, 5);
  for (const down of [[], [4], [4, 5]]) {
    const status = createStatus({ unreliable: [4, 5], down });
    assertEquals(planMoves(map, status).steps.map(({ reason }) => reason), Array(3).fill("shrink"));
    assertEquals(listLosers(map, status), toSet([4, 5]));
    assertEquals(planMoves(join(createCluster(3, 2, 5), 4, 5), status).steps, []);
  }
  for (const ill of [{ unreliable: [5] }, { unreliable: [3, 4, 5] }, { down: [1] }]) {
    assertEquals(planMoves(map, createStatus({ unreliable: [4, 5], ...ill })).steps, []);
  }
});

Deno.test("a group keeps two unreliable voters rather than give a host or zone a majority", () => {
  const five = { ...createCluster(5, 2, 5), level: Level.Progress };
  const status = createStatus({ unreliable: [4, 5] });
  for (const domain of ["host", "zone"]) {
    for (const [labels, losers] of [["aacbb", []], ["abcab", [4, 5]]]) {
      const members = five.members.map((member, i) => ({ ...member, [domain]: labels[i] }));
      assertEquals(listLosers({ ...five, members }, status), toSet(losers));
    }
  }
});

Deno.test("a group drops an unreliable fourth voter, even if it is alone in its zone", () => {
  const four = createCluster(4, 2, 5);
  const members = four.members.map((member, i) => ({ ...member, zone: "aabc"[i] }));
  const { steps } = planMoves({ ...four, members }, createStatus({ unreliable: [4] }));
  assertEquals(steps.filter(({ reason }) => reason === "shrink").length, 2);
});

Deno.test("growth onto a disk that fills up is cancelled, unless the group lacks a third voter", () => {
  for (const count of [2, 3]) {
    const map = { ...join(createCluster(count, 1, 5), 9), level: Level.Progress };
    const { command } = planMoves(map, ALL_HEALTHY).steps.find((one) => one.command.partition > 0);
    const reasons = listReasons(mustApply(map, command), { ...ALL_HEALTHY, full: toSet([9]) });
    assertEquals(reasons.includes("stalled"), count === 3);
  }
});

Deno.test("a dead voter is replaced even if all other members are unreliable", () => {
  const map = join(createCluster(3, 4), 4);
  assertEquals(listLosers(map, createStatus({ dead: [3], unreliable: [1, 2, 4] })), toSet([3]));
});

Deno.test("no plan costs a majority that the proven, working members had", async () => {
  const sizes = fc.tuple(fc.integer({ min: 3, max: 6 }), fc.integer({ min: 1, max: 4 }));
  const factors = fc.tuple(fc.constantFrom(3, 5), fc.constantFrom(3, 5, 7));
  const lost = fc.subarray([1, 2], { maxLength: 2 });
  const property = fc.property(
    sizes,
    factors,
    lost,
    fc.boolean(),
    (sizes, factors, lost, isDead) => {
      const [count, addedCount] = sizes;
      const unproven = Array.from({ length: addedCount }, (_, i) => count + 1 + i);
      const map = {
        ...join(createCluster(count, 6, factors[0]), ...unproven),
        replication: factors[1],
      };
      const status = createStatus({ [isDead ? "dead" : "down"]: lost, unproven });
      const survives = (voters) =>
        2 * voters.filter((ref) => !toSet([...lost, ...unproven]).has(ref.nodeId)).length >
        voters.length;
      for (const { command } of planMoves(map, status).steps) {
        const after = mustApply(map, command).partitions[command.partition];
        assert(
          !survives(after.replicas) || survives(intendedVoters(after)),
          JSON.stringify(command),
        );
      }
    },
  );
  await fc.assert(property, { seed: testSeed(), numRuns: scale(20, 200) });
});
