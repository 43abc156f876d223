// Tests of when the meta group's leader starts moves, removes members and balances leaders.

import { assertEquals } from "@std/assert";
import { Rebalancer } from "../../../../src/node/cluster/placement/rebalancer.ts";
import { ALL_HEALTHY, Capacity } from "../../../../src/partition/mod.ts";
import { drainMicrotasks } from "../../../sim/world/clock.ts";
import {
  A,
  C,
  changeMap,
  createHosted,
  createHosting,
  createLevelLog,
  createMap,
  createMembers,
  createTopology,
  D,
} from "../../fake_members.ts";
import { VirtualClock } from "../../../support/virtual_clock.ts";

const WITH_SPARE = { voters: "abc", learners: "d" };

/**
 * Creates the rebalancer of node a, which leads all groups. Nothing that it proposes changes the
 * map. `times` lists when it did what.
 */
function createRebalancer(map) {
  const clock = new VirtualClock();
  const { log, lines } = createLevelLog();
  const topology = createTopology(map);
  const meta = createHosted(0, { isLeader: true });
  const state = {
    status: ALL_HEALTHY,
    capacity: new Capacity(),
    metaLeader: A,
    leaders: new Map(map.partitions.slice(1).map(({ partition }) => [partition, A])),
    hasBacklog: false,
    result: undefined,
  };
  const times = { propose: [], fetch: [], transfer: [], forget: [] };
  const note = (name) => times[name].includes(clock.nowMs) || times[name].push(clock.nowMs);
  const proposed = [];
  const rebalancer = new Rebalancer({
    clock,
    log,
    nodeId: A,
    topology,
    hosting: createHosting([meta]),
    cpuPressure: { mayTakeLeadership: () => !state.hasBacklog },
    leaders: { metaLeader: () => state.metaLeader, known: () => state.leaders },
    health: {
      isInformed: true,
      status: () => state.status,
      forgetReplaced: () => note("forget"),
    },
    watchdog: {
      reset() {},
      check: () => [],
      listStalledNodes: () => new Set(),
      listIdleMoves: () => [],
    },
    transfers: { transfer: () => note("transfer") },
    metaProposals: {
      propose(command) {
        note("propose");
        proposed.push(command);
        return state.result;
      },
    },
    fetchCapacity() {
      note("fetch");
      return state.capacity;
    },
  });
  /** Ticks every 250 ms up to, but not including, `endMs`. */
  const tickUntil = async (endMs) => {
    for (; clock.nowMs < endMs; clock.nowMs += 250) {
      rebalancer.tick();
      await drainMicrotasks();
    }
  };
  const listLogged = (name) => lines.filter(([, { event }]) => event === name);
  return {
    rebalancer,
    clock,
    topology,
    meta,
    state,
    times,
    proposed,
    listLogged,
    tickUntil,
  };
}

Deno.test("a repair that no member has memory for is blocked and logged once", async () => {
  const { rebalancer, state, proposed, listLogged, tickUntil } = createRebalancer(
    createMap(["abc", "ab", "ab"]),
  );
  const sizeOf = (...partitions) => {
    const replicas = new Map(
      partitions.map((partition) => [partition, { keys: 1, dataBytes: 900 }]),
    );
    return new Capacity(
      new Map([[A, { replicas }], [C, { memoryRoomBytes: 1, replicas: new Map() }]]),
    );
  };
  state.capacity = sizeOf(1);
  await tickUntil(1500);
  assertEquals(new Set(proposed.map(({ partition }) => partition)), new Set([2]));
  state.capacity = sizeOf(1, 2);
  await tickUntil(3500);
  assertEquals(rebalancer.plan.blocked.map(({ partition }) => partition), [1, 2]);
  const logged = listLogged("move.blocked").map(([level, { partition }]) => [level, partition]);
  assertEquals(logged, [["warn", 1], ["warn", 2]]);
});

Deno.test("a node that balancing keeps filling gets replicas back ever more slowly", async () => {
  const members = createMembers("abcd");
  const [loaded, empty] = [["abd", "bcd", "acd", "abc"], ["abc", "abc", "abc", "abc"]]
    .map((layout) => createMap([WITH_SPARE, ...layout], { members }));
  const { clock, proposed, state, tickUntil, topology } = createRebalancer(loaded);
  const waitsMinutes = [];
  while (waitsMinutes.length < 4) {
    changeMap(topology, loaded);
    state.status = { ...ALL_HEALTHY, memoryFull: new Set([D]) };
    await tickUntil(clock.nowMs + 3000);
    changeMap(topology, empty);
    state.status = ALL_HEALTHY;
    let minutes = -1;
    for (proposed.length = 0; proposed.length === 0; minutes++) {
      await tickUntil(clock.nowMs + 1000);
      clock.nowMs += 59_000;
    }
    waitsMinutes.push(minutes);
  }
  const [first, ...later] = waitsMinutes;
  assertEquals([first, later.map((minutes) => minutes / later[0])], [0, [1, 2, 4]]);
});

Deno.test("a leaving member is removed once it has no vote and no data, a read replica at once", async () => {
  const leaving = { state: "leaving" };
  const rows = [
    [[WITH_SPARE, "abc"], leaving, true],
    [[WITH_SPARE, "abc"], { state: "draining" }, false],
    [[WITH_SPARE, "abd"], leaving, false],
    [[{ voters: "abd", learners: "c" }, "abc"], leaving, false],
    [[WITH_SPARE, WITH_SPARE], { ...leaving, role: "read-replica" }, true],
  ];
  for (const [layout, d, isRemoved] of rows) {
    const map = createMap(layout, { members: createMembers("abcd", { d }) });
    const { proposed, tickUntil } = createRebalancer(map);
    await tickUntil(500);
    const removals = proposed.filter(({ kind }) => kind === "removeMember");
    assertEquals(removals, isRemoved ? [{ kind: "removeMember", nodeId: D }] : []);
  }
});

Deno.test("a node gets leaderships only once it has worked off its backlog", async () => {
  const { state, times, tickUntil } = createRebalancer(createMap(["abc", "abc", "abc", "abc"]));
  state.hasBacklog = true;
  await tickUntil(20_000);
  assertEquals(times.transfer, []);
  state.hasBacklog = false;
  await tickUntil(30_000);
  assertEquals(times.transfer.length > 0, true);
});
