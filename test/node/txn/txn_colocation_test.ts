// Tests the choice of a transaction's coordinator and pool, and its delegation.

import { assertEquals, assertRejects } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { Delegation } from "../../../src/node/routing/delegation.ts";
import { TxnColocation } from "../../../src/node/txn/txn_colocation.ts";
import { ALL_HEALTHY } from "../../../src/partition/mod.ts";
import { txnLimits } from "../../../src/store/mod.ts";
import { bareKey, Driver, put } from "../../store/support.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { createStub, OVERLOADED, peek, txn } from "../doubles.ts";

/** The voters of each partition. The first one leads. */
const VOTERS = ["cab", "abc", "abd", "bac", "bcd", "ab", "ab", "ac", "adb", "abcde"];
const callIn = (...partitions) => (
  { parts: partitions.map((one) => ({ partition: Number(one) })), txnStartMs: 0, deadlineMs: 5000 }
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
    cpuPressure: { poolsEverything: state.poolsEverything === true },
    delegation: { isActive: isReadReplica },
    health: { status: () => ({ ...ALL_HEALTHY, ...state.status }) },
    memberPolls: { isStalled: (id) => id === stalled },
    transport: {
      isUsable: (id) => id !== down,
      closestMs: (id) => state.distancesMs?.[id] ?? 1,
      distanceMs: (id) => state.recentMs?.[id] ?? state.distancesMs?.[id] ?? 1,
    },
    topology: {
      map: { level, leaderPlacement, partitions, members: [], replication: 3 },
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
    [[1, 4], true, { down: "d" }, "c"],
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
    createColocation("c", { poolsEverything: true }).colocation.findPool(hurried),
  ];
  const usual = createColocation("c").colocation.findPool(callIn(1, 3));
  assertEquals([pools, usual !== undefined], [[usual, usual], true]);
});

Deno.test("while CPU time is short, any coordinator pools, however late its leaders respond", () => {
  const pools = [false, true].flatMap((poolsEverything) =>
    [["b", {}], ["c", { b: 700 }]].map(([nodeId, recentMs]) =>
      createColocation(nodeId, { poolsEverything, recentMs }).colocation.findPool(callIn(1, 3))
    )
  );
  assertEquals(pools.map((pool) => pool !== undefined), [false, false, true, true]);
});

/** Returns the transactions that share each pool, such as `["1 3+4", "2"]`. */
function listPools(state, ...transactions) {
  const { colocation } = createColocation("c", state);
  const pools = Map.groupBy(transactions, (one) => colocation.findPool(callIn(...one.split("+"))));
  pools.delete(undefined);
  return Array.from(pools.values(), (members) => members.join(" "));
}

Deno.test("transactions share a pool only if the same further failures would block them", () => {
  const damaged = new Map(
    [2, 4, 8].map((partition) => [partition, new Set([partition === 8 ? 1 : 2])]),
  );
  const states = [
    { down: "d" },
    { stalled: "d" },
    { status: { full: new Set("d") } },
    { status: { damaged } },
  ];
  const transactions = ["1", "1+3", "9", "2", "1+2", "8", "4", "2+4"];
  assertEquals(listPools({}, ...transactions), [transactions.join(" ")]);
  for (const state of states) {
    assertEquals(listPools(state, ...transactions), ["1 1+3 9", "2 1+2 8", "4", "2+4"]);
  }
  assertEquals(listPools({}, "5+6", "1+5", "7", "5+7", "1"), ["5+6 1+5", "7", "5+7", "1"]);
});

Deno.test("no pool has a partition without a quorum, or with a distant or impaired leader", () => {
  assertEquals(listPools({ down: "d", stalled: "c" }, "4"), []);
  assertEquals(listPools({ distancesMs: { b: 40 } }, "1", "1+3"), ["1"]);
  assertEquals(listPools({ stalled: "b" }, "1", "1+3"), ["1"]);
});

Deno.test("a forwarded transaction returns to its sender only if the leader declined it", async () => {
  const unknown = { ...NOT_LEADER, outcome: "unknown" };
  const stopping = failure("stopping", "none", "stopping");
  const rows = [
    [undefined],
    [NOT_LEADER],
    [stopping],
    [OVERLOADED, OVERLOADED],
    [unknown, unknown],
  ];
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
