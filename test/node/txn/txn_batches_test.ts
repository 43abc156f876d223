// Tests of how a coordinator batches conflicting transactions, with real stores and virtual time.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import {
  TXN_BATCH_MEMBERS_MAX,
  TXN_BATCH_SIZE_BYTES_MAX,
  TXN_OPERATIONS_MAX,
} from "../../../src/base/limits.ts";
import { busy, failure } from "../../../src/node/api/errors.ts";
import { TxnCombiner } from "../../../src/node/txn/txn_combiner.ts";
import { TxnCoordinator } from "../../../src/node/txn/txn_coordinator.ts";
import { TxnRecovery } from "../../../src/node/txn/txn_recovery.ts";
import { decodeEnvelope } from "../../../src/store/mod.ts";
import { measureMember } from "../../../src/node/txn/txn_batches.ts";
import { Scheduler } from "../../sim/world/clock.ts";
import { bareKey, Driver } from "../../store/support.ts";
import { largeTest } from "../../support/scale.ts";
import { BOTH, createCoordinator, falseIn, PREPARED, RESERVED } from "./coordinator_fixture.ts";
import { appliedAs, NO_PRESSURE, OVERLOADED, peek, repeat, txn } from "../doubles.ts";

const add = (key, amount = 1) => ({
  kind: "increment",
  key,
  amount: BigInt(amount),
  min: 0n,
  contentType: "text/plain",
});
const exists = (key) => ({ target: "exists", key, exists: true });
const LOST = failure("timeout", "unknown", "the link was lost");

/** A coordinator and three partitions, 1 ms away. A key's first digit is its partition. */
class Rig {
  scheduler = new Scheduler();
  drivers = [0, 1, 2].map(() => new Driver(NEWEST_LEVEL));
  /** May respond in place of a partition. `apply` delivers the command. */
  intercept = (_partition, _command, _apply) => undefined;
  /** The prepares that partition 0 has received. */
  prepares = [];
  clock = {
    monotonicMs: () => this.scheduler.nowMs,
    setTimer: (delayMs, callback) => this.scheduler.schedule(delayMs, callback),
  };
  send = async (partition, envelope) => {
    const { command, idempotency } = decodeEnvelope(envelope);
    await new Promise((resolve) => this.clock.setTimer(1, resolve));
    if (partition === 0 && command.kind === "prepare") this.prepares.push(command);
    const apply = () => {
      const applied = this.drivers[partition].apply(command, 0, idempotency);
      const { kind, keys } = applied.result;
      return kind === "busy" ? busy(keys) : { ok: true, partition, applied };
    };
    return this.intercept(partition, command, apply) ?? apply();
  };
  coordinator = new TxnCoordinator({
    cpuPressure: NO_PRESSURE,
    clock: this.clock,
    random: { float: () => 0.5 },
    nodeId: "a",
    bootNonce: 1,
    valueSizeBytesMax: 1 << 20,
    service: {
      partitionOf: (key) => Number(key[0]),
      dataPartitions: () => [0, 1, 2],
      levelOf: () => NEWEST_LEVEL,
    },
    router: { prepare: this.send, write: this.send, read: () => Promise.resolve({ ok: true }) },
    refusal: () => undefined,
  });

  start(then, { compares = [], idempotency, timeoutMs = 3000 } = {}) {
    const command = { kind: "txn", compares, then, else: [] };
    return this.coordinator.transact(command, idempotency, { forward: "forward", timeoutMs });
  }

  /** Runs until the calls have ended, and returns their values or errors. */
  async finish(calls) {
    for (let i = 0; i < 40; i++) {
      await this.scheduler.runFor(100);
      this.coordinator.tick();
    }
    return (await Promise.all(calls)).map(({ ok, outcome, result }) => {
      if (!ok) return outcome;
      return result.error ?? (result.succeeded && result.results.map(({ value }) => value).join());
    });
  }

  /** Runs one pass of transaction recovery on the leaders of partitions 0 and 1. */
  async recover(estimatedTimeMs = 5000) {
    const all = () =>
      [0, 1].map((partition) => ({
        kind: "data",
        partition,
        replica: { isLeader: true },
        data: { store: this.drivers[partition].store, estimatedTimeMs },
      }));
    const router = { write: this.send };
    new TxnRecovery({
      cpuPressure: NO_PRESSURE,
      clock: this.clock,
      hosting: { all },
      router,
      meters: {},
    }).tick();
    await this.scheduler.runFor(100);
  }

  get sizes() {
    return this.prepares.map(({ members }) => members?.length ?? 1);
  }

  value(key) {
    return this.drivers[key[0]].store.get(key)?.value;
  }
}

Deno.test("conflicting transactions share a batch, and each gets only its own results", async () => {
  const rig = new Rig();
  const calls = [
    rig.start([add("0hot"), add("1a", 10)]),
    rig.start([add("2b", 20), add("0hot")]),
    rig.start([add("1c", 30), add("0hot"), add("2b", 1)]),
    rig.start([add("0hot"), add("1c", 2)]),
    rig.start([add("0cold"), add("1cold")]),
  ];
  assertEquals(await rig.finish(calls), ["1,10", "20,2", "30,3,21", "4,32", "1,1"]);
  assertEquals(rig.sizes, [1, 1, 3]);
  const { applied, result } = await calls[1];
  assertEquals([...applied], [[0, result.results[1].revision], [2, result.results[0].revision]]);
});

Deno.test("transactions that only compare a common key do not wait for each other", async () => {
  const rig = new Rig();
  rig.drivers[0].put("0open");
  await rig.finish(
    [1, 2, 3].map((n) => rig.start([add(`1k${n}`)], { compares: [exists("0open")] })),
  );
  assertEquals(rig.sizes, [1, 1, 1]);
});

Deno.test("a batch is limited, and the rest follow in order", async () => {
  const rig = new Rig();
  const count = TXN_BATCH_MEMBERS_MAX + 3;
  const calls = Array.from({ length: count }, () => rig.start([add("0hot"), add("1hot")]));
  assertEquals(await rig.finish(calls), calls.map((_, i) => `${i + 1},${i + 1}`));
  assertEquals(rig.sizes, [1, TXN_BATCH_MEMBERS_MAX, 2]);
});

Deno.test("members that fail do not affect the others, and stock is never oversold", async () => {
  const rig = new Rig();
  rig.drivers[0].put("0stock", "3");
  const buy = (options?) => rig.start([add("0stock", -1), add("1sold")], options);
  const calls = [buy(), buy({ compares: [exists("2open")] }), buy(), buy(), buy()];
  assertEquals(await rig.finish(calls), ["2,1", false, "1,2", "0,3", "out-of-range"]);
  assertEquals(rig.drivers.map(({ store }) => store.transactions.locks.size), [0, 0, 0]);
});

Deno.test("a failed operation is not reported if a comparison elsewhere is false", async () => {
  const rig = new Rig();
  let isFirst = true;
  rig.intercept = (partition, { members }) =>
    partition === 1 && members && isFirst ? (isFirst = false, busy(["1open"])) : undefined;
  const calls = [
    rig.start([add("0hot"), add("2x")]),
    rig.start([add("0hot"), add("2x")]),
    rig.start([add("0stock", -1), add("0hot")], { compares: [exists("1open")] }),
  ];
  assertEquals(await rig.finish(calls), ["1,1", "2,2", false]);
});

Deno.test("a retry that waits beside its original is applied once", async () => {
  const rig = new Rig();
  const run = (key) => rig.start([add("0hot"), add("1hot")], { idempotency: bareKey(key) });
  assertEquals(await rig.finish([..."abbc"].map(run)), ["1,1", "2,2", "2,2", "3,3"]);
});

Deno.test("a partition that rejects a batch fails only the members that need it", async () => {
  const rig = new Rig();
  rig.intercept = (partition) => partition === 2 ? failure("no-leader", "none", "") : undefined;
  const calls = ["1a", "2b", "1c", "1d"].map((key) => rig.start([add("0hot"), add(key)]));
  assertEquals(await rig.finish(calls), ["1,1", "none", "2,1", "3,1"]);
});

Deno.test("a silent partition does not keep other transactions waiting at the coordinator", async () => {
  const rig = new Rig();
  rig.intercept = (partition, { kind }) =>
    partition === 2 && kind === "settle" ? new Promise(() => {}) : undefined;
  const calls = [
    rig.start([add("0hot"), add("2lost")]),
    rig.start([add("0hot"), add("1k")], { timeoutMs: 1000 }),
    rig.start([add("0hot"), add("1k")], { timeoutMs: 100 }),
  ];
  assertEquals(await rig.finish(calls), ["unknown", "2,1", "none"]);
});

Deno.test("a batch commits once if a lost vote was yes", async () => {
  const rig = new Rig();
  rig.intercept = (partition, { members }, apply) =>
    partition === 1 && members ? (apply(), LOST) : undefined;
  const run = (options?) => rig.start([add("0hot"), add("1hot")], options);
  const calls = [run(), run(), run({ idempotency: bareKey("r") })];
  assertEquals(await rig.finish(calls), ["1,1", "2,2", "3,3"]);
  assertEquals([rig.value("0hot"), rig.value("1hot")], ["3", "3"]);
});

Deno.test("a batch that was committed and forgotten without its coordinator is not repeated", async () => {
  const rig = new Rig();
  const { promise: lost, resolve: lose } = Promise.withResolvers();
  rig.intercept = (partition, { members }, apply) =>
    partition === 1 && members ? (apply(), lost) : undefined;
  const calls = repeat(3, () => rig.start([add("0hot"), add("1hot")]));
  await rig.scheduler.runFor(100);
  await rig.recover();
  await rig.recover(100_000);
  lose(LOST);
  assertEquals(await rig.finish(calls), ["1,1", "unknown", "unknown"]);
  assertEquals([rig.value("0hot"), rig.value("1hot")], ["3", "3"]);
});

Deno.test("a member is acknowledged without the partitions that only others use", async () => {
  const rig = new Rig();
  rig.intercept = (partition, { kind }) =>
    partition === 2 && kind === "settle" ? new Promise(() => {}) : undefined;
  const calls = ["1a", "1b", "2c"].map((key) => rig.start([add("0hot"), add(key)]));
  assertEquals(await rig.finish(calls), ["1,1", "2,1", "unknown"]);
});

Deno.test("a member whose deadline passes during the commit has an unknown outcome", async () => {
  const rig = new Rig();
  rig.intercept = (_, { members }, apply) =>
    members && new Promise((resolve) => rig.clock.setTimer(200, () => resolve(apply())));
  const run = (timeoutMs) => rig.start([add("0hot"), add("1hot")], { timeoutMs });
  assertEquals(await rig.finish([3000, 100, 3000].map(run)), ["1,1", "unknown", "3,3"]);
});

Deno.test("a batch that one partition has committed survives the loss of another", async () => {
  const rig = new Rig();
  rig.drivers[0].put("0from", "100");
  rig.intercept = (partition, { kind, attempt }) =>
    kind === "settle" && attempt.number > 1 && partition > 0 ? LOST : undefined;
  const calls = ["1to", "1to", "1to", "2to"].map((to) =>
    rig.start([add("0from", -10), add(to, 10)])
  );
  await rig.finish(calls);
  for (const driver of rig.drivers.slice(0, 2)) driver.apply({ kind: "abandon", partition: 2 });
  rig.intercept = (partition) => partition === 2 ? LOST : undefined;
  await rig.recover();
  assertEquals([rig.value("0from"), rig.value("1to")], ["60", "30"]);
  assertEquals(rig.drivers[1].store.transactions.locks.size, 0);
});

Deno.test("a rejected prepare is retried with the ticket that the leader reported", async () => {
  const rig = new Rig();
  rig.intercept = (_, { ticket }) => ticket < 1e9 ? { ...busy(["0k"]), ticket: 1e9 } : undefined;
  assertEquals(await rig.finish([rig.start([add("0k"), add("1k")])]), ["1,1"]);
  assertEquals(rig.prepares.length, 2);
});

Deno.test("refusals share a batch, report their first failing operation, and are replayed", async () => {
  const rig = new Rig();
  rig.drivers[1].put("1text", "abc");
  const buy = (key, ...first) =>
    rig.start([...first, add("0stock", -1), add("2sold")], { idempotency: bareKey(key) });
  const calls = [buy("a"), buy("b"), buy("c", add("1text")), rig.start([add("2sold")]), buy("d")];
  const expected = ["out-of-range", "out-of-range", "not-a-number", "1", "out-of-range"];
  assertEquals(await rig.finish(calls), expected);
  assertEquals(rig.sizes.slice(0, 2), [1, 3]);
  assert(rig.sizes.slice(1).every((size) => size > 1), `${rig.sizes}`);
  assertEquals([(await calls[1]).result.operation, (await calls[2]).result.operation], [0, 0]);
  rig.drivers[0].put("0stock", "9");
  assertEquals(await rig.finish([buy("b")]), ["out-of-range"]);
  assertEquals([rig.value("0stock"), rig.value("2sold")], ["9", "1"]);
});

Deno.test("a member whose failure has ended before its refusal is confirmed commits", async () => {
  const rig = new Rig();
  rig.intercept = (partition, { members }) =>
    void (partition === 0 && members?.[0].refusal && rig.drivers[0].put("0stock", "2"));
  const calls = [1, 2, 3].map(() => rig.start([add("0stock", -1), add("1sold")]));
  assertEquals(await rig.finish(calls), ["out-of-range", "1,1", "0,2"]);
});

Deno.test("members may compare ranges, and never miss an earlier member's insertion", async () => {
  const rig = new Rig();
  const ifEmpty = (prefix, ...then) =>
    rig.start(then, { compares: [{ target: "range", key: `${prefix}/`, end: `${prefix}0` }] });
  const calls = [
    ifEmpty("1a", add("0hot")),
    ifEmpty("1b", add("0hot"), add("1d/new")),
    ifEmpty("1c", add("0hot")),
    ifEmpty("1d", add("0hot")),
  ];
  assertEquals(await rig.finish(calls), ["1", "2,1", "3", false]);
  assertEquals(rig.sizes, [1, 3, 2, 1]);
});

Deno.test("the combiner groups a range with the writers of its keys, and with no others", async () => {
  const key = (start) => ({ start, isRange: false, writes: true });
  const range = (start, end) => ({ start, end, isRange: true, writes: false });
  const turns = [];
  const combiner = new TxnCombiner({
    clock: { monotonicMs: () => 0 },
    run: async (batch) => {
      turns.push(batch.map(({ name }) => name).join(""));
      return await [];
    },
  });
  const all = {
    0: [..."bdhmz"].map(key),
    a: [range("a", "e")],
    b: [key("b")],
    c: [key("d")],
    d: [range("f", "h"), key("z")],
    e: [key("h")],
    f: [range("g", "i")],
    g: [key("m")],
  };
  for (const [name, accesses] of Object.entries(all)) {
    combiner.add({ name, accesses, sizeBytes: 1, isDone: false });
  }
  await new Promise((resolve) => setTimeout(resolve));
  assertEquals(turns, ["0", "abc", "d", "ef", "g"]);
});

largeTest(
  "a large transaction yields, sends its largest parts first, and is not recovered early",
  async () => {
    const rig = new Rig();
    rig.clock.defer = (callback) => rig.scheduler.schedule(0, callback);
    const order = [];
    rig.intercept = (partition, { kind }) => {
      if (kind === "prepare") order.push(partition);
      return kind === "settle" && order.length === 3 ? LOST : undefined;
    };
    const adds = (partition, length) => Array.from({ length }, (_, i) => add(`${partition}k${i}`));
    const call = rig.start([...adds(0, 3000), ...adds(1, 4000), ...adds(2, 1)]);
    assertEquals(await rig.finish([call]), ["unknown"]);
    assertEquals(order, [1, 0, 2]);
    order.length = 0;
    await rig.recover(1050);
    assertEquals(rig.value("0k0"), undefined);
    await rig.recover(1200);
    assertEquals(["0k2999", "1k3999", "2k0"].map((key) => rig.value(key)), ["1", "1", "1"]);
  },
);

Deno.test("a large transaction sends no prepare after its deadline", async () => {
  const rig = new Rig();
  rig.clock.defer = (callback) => rig.scheduler.schedule(200, callback);
  const then = Array.from({ length: 6000 }, (_, i) => add(`${i % 2}k${i}`));
  assertEquals(await rig.finish([rig.start(then, { timeoutMs: 100 })]), ["none"]);
  assertEquals(rig.prepares, []);
});

const objected = (...verdicts) => appliedAs({ kind: "objected", verdicts });
/** Returns the number of members of each open prepare, with 0 for a single transaction. */
const countMembers = (prepare) => prepare.open().map(({ members = [] }) => members.length);

/** Queues the commands behind another transaction and ends it, so that their batch starts. */
async function startBatch(commands, { colocation, options = [] } = {}) {
  const rig = createCoordinator({ colocation });
  rig.run(BOTH);
  const responses = commands.map((command, i) => rig.run(command, options[i]));
  await rig.prepare.answer(falseIn(1), falseIn(2));
  return { ...rig, responses };
}

/** Returns a colocation that pools everything, and previews the key `1false` as false. */
function createPool() {
  return {
    findCoordinator: () => {},
    findPool: () => 1,
    isUncontended: () => true,
    findFalsePart: (parts) => parts.find(({ compares }) => compares[0]?.key === "1false"),
  };
}

const adding = (name, compares = []) => txn([add(`1${name}`), add(`2${name}`)], compares);

Deno.test("a transaction may join a batch up to exactly its size limit", () => {
  const measure = (...then) => measureMember({ command: txn(then), level: NEWEST_LEVEL });
  const sized = (length) => ({ kind: "put", value: { zstd: { length } } });
  const overheadBytes = measure(sized(0));
  const sizes = [0, 1].map((more) =>
    measure(sized(TXN_BATCH_SIZE_BYTES_MAX - overheadBytes + more))
  );
  assertEquals(sizes, [TXN_BATCH_SIZE_BYTES_MAX, undefined]);
  assertEquals(measure({ kind: "edit" }), undefined);
  const itemsOf = (count) => measure(...new Array(count).fill({}));
  assertEquals([TXN_OPERATIONS_MAX, TXN_OPERATIONS_MAX + 1].map(itemsOf), [256_000, undefined]);
});

Deno.test("a member's deadline leaves it unknown only while its attempt may commit", async () => {
  for (const [votes, outcome] of [[[], "unknown"], [[LOST], "unknown"], [[busy(["1x"])], "none"]]) {
    const { clock, prepare, responses } = await startBatch([BOTH, BOTH]);
    await prepare.answer(...votes);
    await clock.advance(950);
    assertEquals((await peek(responses[0])).outcome, outcome);
  }
});

Deno.test("a pause of the process gives more time only to a member that is in flight", async () => {
  const { clock, coordinator, run, responses } = await startBatch([BOTH, BOTH]);
  const queued = run(BOTH);
  coordinator.tick();
  await clock.advance(950);
  assertEquals([await peek(responses[0]), (await peek(queued)).outcome], ["pending", "none"]);
  await clock.advance(2000);
  assertEquals((await peek(responses[0])).outcome, "unknown");
});

Deno.test("a member starts until four fifths of its time have passed", async () => {
  for (const [nowMs, prepareCount] of [[760, 2], [761, 0]]) {
    const { clock, run, prepare } = createCoordinator();
    run(BOTH);
    const response = run(BOTH);
    clock.nowMs = nowMs;
    await prepare.answer(falseIn(1), falseIn(2));
    assertEquals([prepare.open().length, clock.pendingMs], [prepareCount, []]);
    assertEquals((await peek(response)).code, prepareCount === 0 ? "unavailable" : undefined);
  }
});

Deno.test("a batch backs off after a lock or a lost vote, but not after an objection", async () => {
  const rows = [
    [[busy(["1x"]), busy(["2x"])], [], [3, 3]],
    [[objected("accepted", "accepted", "false"), LOST], [], [2, 2]],
    [repeat(2, () => objected("accepted", "deferred", "accepted")), [2, 2], [2, 2]],
    [repeat(2, () => objected("accepted", "alone", "accepted")), [0, 0, 2, 2], [0, 0, 2, 2]],
  ];
  for (const [votes, atOnce, later] of rows) {
    const { clock, prepare } = await startBatch([BOTH, BOTH, BOTH]);
    await prepare.answer(...votes);
    assertEquals(countMembers(prepare), atOnce);
    await clock.advance(2);
    assertEquals(countMembers(prepare), later);
  }
});

Deno.test("a batch is repeated after its abort, with a failed member marked in each partition", async () => {
  const { prepare, write } = await startBatch([BOTH, BOTH]);
  await prepare.answer(objected("accepted", "failed"), PREPARED);
  assertEquals([write.open(), prepare.open()], [["abort 2"], []]);
  await write.answer(LOST);
  const refusals = prepare.open().map(({ members }) => members.map(({ refusal }) => refusal));
  assertEquals(refusals, [[undefined, "fails"], [undefined, "passes"]]);
});

Deno.test("after a lost vote, a batch is repeated only with proof of its abort", async () => {
  const options = [{}, { idempotency: bareKey("once") }];
  const [never, settled] = ["never", "settled"].map((kind) => appliedAs({ kind }));
  for (const [response, memberCounts] of [[never, [2, 2]], [settled, [0, 0]]]) {
    const { clock, prepare, write, responses } = await startBatch([BOTH, BOTH], { options });
    await prepare.answer(PREPARED, LOST);
    await write.answer(never);
    assertEquals(write.open(), ["abort 1", "abort 2"]);
    await write.answer(response, settled);
    if (response === never) await write.answer(settled, settled);
    await clock.advance(2);
    assertEquals(countMembers(prepare), memberCounts);
    if (response === never) continue;
    // Only the member with a key has been retried.
    await prepare.answer(OVERLOADED, OVERLOADED);
    assertEquals((await peek(Promise.all(responses))).map(({ outcome }) => outcome), [
      "unknown",
      "unknown",
    ]);
  }
});

Deno.test("an aborted batch is repeated without waiting for a hung leader's response", async () => {
  const options = repeat(2, () => ({ timeoutMs: 5000 }));
  const { clock, prepare, write } = await startBatch([BOTH, BOTH], { options });
  const [never, settled] = ["never", "settled"].map((kind) => appliedAs({ kind }));
  await prepare.answer(PREPARED);
  await clock.advance(800);
  await write.answer(never);
  await write.answer(never, settled);
  await write.answer(settled);
  await clock.advance(2);
  // The first prepare is the hung leader's.
  assertEquals(countMembers(prepare), [2, 2, 2]);
});

Deno.test("a member that was acknowledged is not retried when its batch's commit fails", async () => {
  const options = ["a", "b"].map((name) => ({ idempotency: bareKey(name), timeoutMs: 5000 }));
  const early = txn([add("1x")]);
  const { clock, prepare, write, responses } = await startBatch([early, BOTH], { options });
  await prepare.answer(PREPARED, PREPARED);
  const results = repeat(2, () => ({ kind: "put" }));
  await write.answer(appliedAs({ kind: "txn", succeeded: true, revision: 9, results }, 1), LOST);
  await write.answer(LOST);
  await clock.advance(2);
  assertEquals((await peek(responses[0])).ok, true);
  assertEquals(countMembers(prepare), [0, 0]);
});

Deno.test("a batch waits for its turn behind a reservation, and releases the turn", async () => {
  for (const isGranted of [true, false]) {
    const { clock, prepare, acquire, calls } = await startBatch([BOTH, BOTH]);
    await prepare.answer(RESERVED, RESERVED);
    assertEquals(acquire.open(), ["1x 2x 1x 2x 950"]);
    await acquire.answer(isGranted ? { ok: true } : OVERLOADED);
    assertEquals(countMembers(prepare), isGranted ? [2, 2] : []);
    await clock.advance(2);
    await prepare.answer(...repeat(2, () => objected("accepted", "false")));
    assertEquals(calls.takeNames(), isGranted ? ["releaseReservation"] : []);
  }
});

Deno.test("a member that writes no reserved key waits only briefly with its batch", async () => {
  const bystander = txn([add("1y"), add("2x")], [exists("1x")]);
  for (const isGranted of [true, false]) {
    const { prepare, acquire } = await startBatch([BOTH, bystander]);
    await prepare.answer(RESERVED, RESERVED);
    assertEquals(acquire.open(), ["1x 2x 1y 2x 100"]);
    await acquire.answer(isGranted ? { ok: true } : RESERVED);
    const expected = isGranted ? [[2, 2], []] : [[0, 0], ["1x 2x 950"]];
    assertEquals([countMembers(prepare), acquire.open()], expected);
  }
});

Deno.test("a pooled batch that meets a lock dissolves into its conflict groups", async () => {
  const commands = [adding("a"), adding("a"), adding("b")];
  const { prepare } = await startBatch(commands, { colocation: createPool() });
  assertEquals(countMembers(prepare), [3, 3]);
  await prepare.answer(busy(["1a"]), busy(["2a"]));
  assertEquals(countMembers(prepare), [2, 2, 0, 0]);
});

Deno.test("a pooled member waits for the next batch if it compares an earlier member's write", async () => {
  const commands = [adding("a", [exists("1r")]), adding("b", [exists("1r")])];
  commands.push(adding("c", [exists("1a")]));
  const { prepare } = await startBatch(commands, { colocation: createPool() });
  assertEquals(countMembers(prepare), [2, 2]);
  await prepare.answer(...repeat(2, () => objected("false", "false")));
  assertEquals(countMembers(prepare), [0, 0]);
});

Deno.test("a preview's false members are confirmed apart, and run alone if they hold", async () => {
  const commands = [adding("a", [exists("1false")]), adding("b", [exists("1false")])];
  const first = await startBatch(commands, { colocation: createPool() });
  assertEquals(countMembers(first.prepare), [2]);
  await first.prepare.answer(objected("false", "accepted"));
  assertEquals((await peek(first.responses[0])).result.succeeded, false);
  assertEquals([first.write.open(), countMembers(first.prepare)], [[], [0, 0]]);
  const { prepare, write } = await startBatch(commands, { colocation: createPool() });
  await prepare.answer(PREPARED);
  assertEquals([write.open(), prepare.open()], [["abort 1"], []]);
  await write.answer(LOST);
  assertEquals(countMembers(prepare), [0, 0, 0, 0]);
});

Deno.test("a member with one part is never confirmed apart, because that could commit", async () => {
  const commands = [txn([add("1a")], [exists("1false")]), adding("b")];
  const { prepare } = await startBatch(commands, { colocation: createPool() });
  assertEquals(countMembers(prepare), [2, 1]);
});
