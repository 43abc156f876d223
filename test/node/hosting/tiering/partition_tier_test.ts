// Tests of what a replica's cold tier reports to its node, and of its copies of replayed values.

import { assertEquals, assertThrows } from "@std/assert";
import { Level, NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import { VALUE_FILE_BYTES_MAX } from "../../../../src/base/limits.ts";
import { MemoryBudget } from "../../../../src/node/hosting/tiering/memory_budget.ts";
import { PartitionTier } from "../../../../src/node/hosting/tiering/partition_tier.ts";
import { ValueReadError } from "../../../../src/values/mod.ts";
import { StrictValueLog } from "../../../store/cold/support.ts";
import { put } from "../../../store/support.ts";
import { CallLog } from "../../doubles.ts";

/** Creates the started tier of a sole leader, whose store has one key. */
function createTier({ level = NEWEST_LEVEL, budgetBytes = 1e9 } = {}) {
  const calls = new CallLog();
  const values = Object.assign(new StrictValueLog(), {
    hasFiles: false,
    valueOf: () => "bytes",
    ...calls.spies("collect", "checkpointDurable"),
  });
  const copies = { addedBytes: 0, find: () => {}, ...calls.spies("save", "rotate", "trim") };
  const valueStore = {
    hasRoom: true,
    whenRoom: () => "wait",
    open: (_, __, owner) => Object.assign(values, { owner }),
    openCopies: () => copies,
    createScope: () => ({ has: () => true, run: (run) => run(), ...calls.spies("release") }),
  };
  const host = {
    valueStore,
    budget: new MemoryBudget(budgetBytes),
    reserve: { isReached: false, ...calls.spies("spend") },
    onMemoryChanged: (_, growthBytes) => calls.spy("memory")(growthBytes),
    onFilesChanged: () => calls.spy("files")(),
    repair: () => "from a peer",
  };
  const tier = new PartitionTier(host, 1, 1, level, NEWEST_LEVEL);
  const { store } = tier.machine;
  store.applyEnvelope(1, { timeMs: 5, command: put("k", "v".repeat(1000)) });
  const voters = [1];
  const configuration = { confState: { voters } };
  tier.start({ isLeader: true, configuration, ...calls.spies("wantCheckpoint") });
  return { started: calls.take(), calls, values, copies, host, tier, store, voters };
}

Deno.test("a tier counts against a limited budget from its start to its end", () => {
  const { started, host, tier, store } = createTier();
  assertEquals(started, [["memory", store.sizeBytes]]);
  assertEquals([host.budget.usedBytes, tier.hotBytes], [store.sizeBytes, store.hotBytes]);
  tier.end();
  assertEquals([host.budget.usedBytes, tier.replica, tier.evict(1)], [0, undefined, false]);
  assertEquals(createTier({ budgetBytes: Infinity }).started, []);
});

Deno.test("an applied batch is counted, and reported for the files if there are any", () => {
  const { calls, values, tier } = createTier();
  tier.applied(1);
  assertEquals(calls.takeNames(), ["memory"]);
  values.hasFiles = true;
  tier.applied(2);
  assertEquals([calls.takeNames(), tier.batches], [["memory", "files"], 2]);
});

Deno.test("an eviction step spends disk space and measures the tier again", () => {
  const { calls, host, tier, store } = createTier();
  for (const [examinedBytes, reported] of [[0, []], [9, [["files"]]]]) {
    store.evict = () => examinedBytes;
    Object.defineProperty(store, "sizeBytes", { value: examinedBytes, configurable: true });
    assertEquals([tier.evict(100), host.budget.usedBytes], [examinedBytes > 0, examinedBytes]);
    assertEquals(calls.take(), [["spend", examinedBytes], ...reported]);
  }
});

Deno.test("a loading snapshot counts, and waits only over the budget with full buffers", () => {
  const { calls, host, tier } = createTier();
  const rows = [[1e9, true, undefined], [10, false, undefined], [1e9, false, "wait"]];
  for (const [sizeBytes, hasRoom, expected] of rows) {
    host.valueStore.hasRoom = hasRoom;
    assertEquals(tier.loading(sizeBytes), expected);
    tier.loadEnded();
    assertEquals(calls.take(), [["memory", sizeBytes], ["memory", -sizeBytes], ["files"]]);
  }
  host.isStopped = true;
  assertThrows(() => tier.loading(1), Error, "the node is stopping");
});

Deno.test("a sole voter copies the values that an entry reads, from level 24 on and given space", () => {
  const rows = [
    [Level.Reservations, () => {}, ["save"]],
    [Level.Reservations - 1, () => {}, []],
    [Level.Reservations, ({ voters }) => voters.push(2), []],
    [Level.Reservations, ({ host }) => host.reserve.isReached = true, []],
    [Level.Reservations, ({ copies }) => copies.addedBytes++, ["save", "wantCheckpoint"]],
  ];
  for (const [level, arrange, expected] of rows) {
    const rig = createTier({ level });
    rig.tier.machine.valuesReadBy = () => [{}];
    rig.copies.addedBytes = VALUE_FILE_BYTES_MAX;
    arrange(rig);
    rig.tier.prefetch({ index: 2 });
    assertEquals(rig.calls.takeNames(), expected);
  }
});

Deno.test("a checkpoint starts new copies, and drops the old ones once it is durable", () => {
  const { calls, tier } = createTier();
  tier.machine.checkpoint = () => {};
  tier.checkpoint();
  tier.snapshotDurable("files", 7);
  tier.snapshotDurable("files");
  tier.cancelPrefetch();
  const durable = [["checkpointDurable", "files"], ["files"]];
  assertEquals(calls.take(), [["rotate"], ["trim", 7], ...durable, ...durable, ["release"]]);
});

Deno.test("a damaged value is repaired from its copy or else a peer, and its file is revisited", async () => {
  const { calls, values, copies, tier } = createTier();
  assertEquals([await values.owner.repair({}), calls.takeNames()], ["from a peer", ["files"]]);
  copies.find = () => "copy";
  assertEquals([await values.owner.repair({}), calls.takeNames()], ["copy", ["files"]]);
  for (const result of ["bytes", undefined]) {
    values.readOwn = () => result;
    assertEquals([await tier.readOwn({}), calls.takeNames()], [result, result ? [] : ["files"]]);
  }
  assertEquals(values.owner.isLeader(), true);
  tier.end();
  assertEquals(values.owner.isLeader(), false);
});

Deno.test("only a value read that says so is transient", () => {
  const { tier } = createTier();
  const error = new ValueReadError("damaged", "");
  assertEquals([tier.isTransient(error), tier.isTransient({ isTransient: true })], [false, false]);
  error.isTransient = true;
  assertEquals(tier.isTransient(error), true);
});

Deno.test("the old state is dropped before a snapshot only with a budget or cold records", () => {
  const rows = [[Infinity, false, false], [1e9, false, true], [Infinity, true, true]];
  for (const [budgetBytes, isCold, isDropped] of rows) {
    const { calls, host, tier, store } = createTier({ budgetBytes });
    if (isCold) {
      const command = { kind: "trimHistory", sizeBytes: 0, limit: 10 };
      store.applyEnvelope(2, { timeMs: 5, command });
      while (store.evict(64 * 1024) > 0);
    }
    assertEquals(tier.hasColdRecords, isCold);
    tier.dropState();
    assertEquals([store.size, store.timeMs], [Number(!isDropped), 5]);
    assertEquals(calls.takeNames(), isDropped ? ["collect"] : []);
    if (isDropped) {
      assertEquals([host.budget.usedBytes, tier.hotBytes], [store.sizeBytes, store.hotBytes]);
    }
  }
});
