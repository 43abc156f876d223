// Tests the choice of a transaction's coordinator and pool, and its delegation.

import { assertEquals, assertRejects } from "@std/assert";
import { Level, NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { Delegation } from "../../../src/node/routing/delegation.ts";
import { TxnColocation } from "../../../src/node/txn/txn_colocation.ts";
import { ALL_HEALTHY } from "../../../src/partition/mod.ts";
import { txnLimits } from "../../../src/store/mod.ts";
import { bareKey, Driver, put } from "../../store/support.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { createStub, OVERLOADED, peek, txn } from "../doubles.ts";

/** The voters of each partition. The first one leads. */
const VOTERS = ["cab", "abc", "abd", "bac", "bcd", "ab", "ab", "ac"];
const callIn = (...partitions) => (
  { parts: partitions.map((partition) => ({ partition })), txnStartMs: 0, deadlineMs: 5000 }
);

function createColocation(nodeId = "a", state = {}) {
  const { level = NEWEST_LEVEL, leaderPlacement, down, stalled, isReadReplica } = state;
  const driver = new Driver(NEWEST_LEVEL);
  const hosted = { replica: { isLeader: true, serving: true }, data: { store: driver.store } };
  const partitions = VOTERS.map((voters, partition) => (
    { partition, replicas: [...voters].map((nodeId, replicaId) => ({ nodeId, replicaId })) }
  ));
  const colocation = new TxnColocation({
    nodeId,
    clock: state.clock ?? new VirtualClock(),
    admission: { isShortOfCpu: state.isShortOfCpu === true },
    delegation: { isActive: isReadReplica },
    health: { status: () => ({ ...ALL_HEALTHY, ...state.status }) },
    leaderDiscovery: { isStalled: (id) => id === stalled },
    transport: {
      isUsable: (id) => id !== down,
      closestMs: (id) => state.distancesMs?.[id] ?? 1,
      distanceMs: (id) => state.recentMs?.[id] ?? state.distancesMs?.[id] ?? 1,
    },
    topology: {
      map: { level, leaderPlacement, partitions, members: [], replication: 3 },
      index: { replicaSets: [0, 1, 2, 1, 4, 5, 5, 7] },
    },
    leaders: {
      leaderOf: (partition) => VOTERS[partition][0],
      metaLeader: () => state.proxy ?? "c",
    },
    hosting: { data: (partition) => partition === 4 ? undefined : hosted },
  });
  return { colocation, driver };
}

function createDelegation() {
  const sendOnce = createStub((to, { repeatable }) => [to, repeatable]);
  const delegation = new Delegation({ router: { sendOnce } });
  return { sendOnce, forward: (txn) => delegation.transact("b", txn, { timeoutMs: 1 }) };
}

Deno.test("a busy node uses the proxy if it is near and can pool the transaction", () => {
  const rows = [
    [[1, 3], true, {}, "c"],
    [[3, 4], true, {}, "c"],
    [[1, 3], false, {}, undefined],
    [[3, 4], false, {}, "b"],
    [[3, 4], true, { leaderPlacement: "gathered" }, "b"],
    [[1, 3], true, { distancesMs: { c: 40 } }, undefined],
    [[1, 3], true, { distancesMs: { c: Infinity } }, undefined],
    [[1, 4], true, { down: "d" }, undefined],
    [[1, 3], true, { level: Level.OneCluster - 1 }, undefined],
    [[1, 3], false, { isReadReplica: true }, 1],
  ];
  for (const [partitions, isBusy, state, expected] of rows) {
    const { colocation } = createColocation("a", state);
    const found = colocation.findCoordinator(callIn(...partitions), true, isBusy);
    assertEquals(found, expected, JSON.stringify([partitions, isBusy, state]));
  }
});

Deno.test("a proxy that has been near stays in use while overload delays its responses", () => {
  const recentMs = {};
  const { colocation } = createColocation("a", { recentMs });
  const found = [40, 150, 700, 40].map((roundTripMs) => {
    recentMs.c = roundTripMs;
    return colocation.findCoordinator(callIn(1, 3), true, true);
  });
  assertEquals(found, ["c", "c", undefined, "c"]);
});

Deno.test("a transaction without the time to outwait a failover stays out of the pool", () => {
  const hurried = { ...callIn(1, 3), deadlineMs: 1000 };
  assertEquals(createColocation("a").colocation.findCoordinator(hurried, true, true), undefined);
  assertEquals(createColocation("c").colocation.findPool(hurried), undefined);
});

Deno.test("a short timeout does not matter with an idempotency key, or while CPU time is short", () => {
  const hurried = { ...callIn(1, 3), deadlineMs: 1000 };
  const pools = [
    createColocation("c").colocation.findPool({ ...hurried, idempotency: {} }),
    createColocation("c", { isShortOfCpu: true }).colocation.findPool(hurried),
  ];
  const usual = createColocation("c").colocation.findPool(callIn(1, 3));
  assertEquals([pools, usual !== undefined], [[usual, usual], true]);
});

Deno.test("another coordinator pools only for a while after a change of proxy under load", () => {
  const findPools = (isShortOfCpu) => {
    const state = { isShortOfCpu, clock: new VirtualClock() };
    const { colocation } = createColocation("a", state);
    return [["c", 0], ["b", 1000], ["b", 60_000]].map(([proxy, nowMs]) => {
      state.proxy = proxy;
      state.clock.nowMs = nowMs;
      return colocation.findPool(callIn(1, 3)) !== undefined;
    });
  };
  assertEquals([findPools(true), findPools(false)], [[false, true, false], [false, false, false]]);
});

Deno.test("no pool has a partition that one more failure could take from its other members", () => {
  const states = [
    { down: "d" },
    { stalled: "d" },
    { status: { full: new Set("d") } },
    { status: { damaged: new Map([[2, new Set([1])]]) } },
  ];
  // Node a leads both partitions, and node c is the proxy.
  for (const nodeId of "ac") {
    const findPool = (state, ...partitions) =>
      createColocation(nodeId, state).colocation.findPool(callIn(...partitions));
    assertEquals([findPool({}, 1), findPool({}, 1, 2)], [0, 0]);
    for (const state of states) {
      assertEquals([findPool(state, 1), findPool(state, 1, 2)], [0, undefined]);
    }
    const fewVoters = [[5, 6], [7], [5, 7], [1, 5]].map((used) => findPool({}, ...used));
    assertEquals(fewVoters, [5, 7, undefined, undefined]);
  }
  const { colocation } = createColocation("c", { distancesMs: { b: 40 } });
  assertEquals(colocation.findPool(callIn(1, 3)), undefined);
  assertEquals(createColocation("b").colocation.findPool(callIn(1, 3)), undefined);
});

Deno.test("a forwarded transaction returns to its sender only if the leader declined it", async () => {
  const unknown = { ...NOT_LEADER, outcome: "unknown" };
  const stopping = failure("stopping", "none", "stopping");
  const rows = [[undefined], [NOT_LEADER], [stopping], [OVERLOADED, OVERLOADED], [
    unknown,
    unknown,
  ]];
  for (const [response, expected] of rows) {
    const { forward, sendOnce } = createDelegation();
    const forwarded = forward({ command: txn([put("k")]), limits: txnLimits() });
    await sendOnce.answer(response);
    assertEquals(await peek(forwarded), expected);
  }
});

Deno.test("a transaction is forwarded if it can be encoded, and repeatably with a key", async () => {
  const { forward: send, sendOnce } = createDelegation();
  const forward = (operation, idempotency?) =>
    send({ command: txn([operation]), idempotency, limits: txnLimits() });
  assertEquals(await peek(forward(put("k", "v", { contentType: "t".repeat(256) }))), undefined);
  await assertRejects(() => forward({ kind: "get" }), TypeError);
  forward(put("k"));
  forward(put("k"), bareKey("once"));
  assertEquals(sendOnce.open(), [["b", false], ["b", true]]);
});

Deno.test("a preview evaluates only the comparisons that need no scan and no disk", () => {
  const { colocation, driver } = createColocation();
  driver.store.holds = ({ key }) => key === "true";
  driver.store.coldSizeBytes = (key) => Number(key === "cold");
  const rows = [
    ["value", "true", 1, false],
    ["value", "hot", 1, true],
    ["value", "cold", 1, false],
    ["exists", "cold", 1, true],
    ["range", "hot", 1, false],
    ["value", "hot", 4, false],
  ];
  for (const [target, key, partition, isFalse] of rows) {
    const part = { partition, compares: [{ target, key }] };
    assertEquals(colocation.findFalsePart([part]), isFalse ? part : undefined);
  }
});
