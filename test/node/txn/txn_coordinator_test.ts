// Tests of the 2PC coordinator and of transaction recovery, with real stores and injected message
// loss.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { busy, CUT_OFF, failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { type CoordinatorDeps, TxnCoordinator } from "../../../src/node/txn/txn_coordinator.ts";
import { type RecoveryDeps, TxnRecovery } from "../../../src/node/txn/txn_recovery.ts";
import {
  decodeEnvelope,
  editsFromJson,
  encodeSnapshot,
  SnapshotDecoder,
  Store,
  txnLimits,
} from "../../../src/store/mod.ts";
import { NO_USAGE } from "../../../src/node/txn/txn_parts.ts";
import { RESERVATION_ID_MIN } from "../../../src/store/entries/envelope.ts";
import { bareKey, Driver, put } from "../../store/support.ts";
import { largeTest } from "../../support/scale.ts";
import { appliedAs, createStub, LOST, NO_PRESSURE, OVERLOADED, peek, repeat } from "../doubles.ts";
import { BOTH, createCoordinator, falseIn, PREPARED, RESERVED } from "./coordinator_fixture.ts";

import type {
  CrossPartitionTxnResponse,
  Failure,
  WriteResponse,
} from "../../../src/node/service.ts";
import type { Command, Idempotency, TxnCommand } from "../../../src/store/types.ts";

type Fault = "not sent" | "answer lost" | "superseded" | undefined;

/** A coordinator and partitions 0, 1 and so on. A key's first digit is its partition. */
class Rig {
  readonly drivers: Driver[];
  nowMs = 0;
  leaderless: readonly number[] = [];
  /** Chooses the fault to inject into a message. */
  fault: (partition: number, command: Command) => Fault = () => undefined;
  /** Delays a message until the returned promise resolves. */
  gate: (partition: number, command: Command) => Promise<void> | undefined = () => undefined;
  readonly coordinator: TxnCoordinator;
  readonly finisher: TxnRecovery;
  readonly meters = { transactionsFinished: 0 };

  constructor(count = 2) {
    this.drivers = Array.from({ length: count }, () => new Driver(NEWEST_LEVEL));
    const send = (partition: number, envelope: Uint8Array) => this.#send(partition, envelope);
    const clock = {
      monotonicMs: () => this.nowMs,
      // Backoff timers fire immediately, and deadline timers never fire.
      setTimer: (delayMs: number, callback: () => void) => {
        if (delayMs >= 1000) return { cancel: () => {} };
        const timer = setTimeout(() => {
          this.nowMs += delayMs;
          callback();
        });
        return { cancel: () => clearTimeout(timer) };
      },
    } as unknown as CoordinatorDeps["clock"];
    this.coordinator = new TxnCoordinator({
      cpuPressure: NO_PRESSURE,
      clock,
      random: { float: () => 0.5 },
      nodeId: "a",
      bootNonce: 1,
      valueSizeBytesMax: 1024 * 1024,
      service: {
        partitionOf: (key) => Number(key[0]),
        dataPartitions: () => [...this.drivers.keys()],
        readAtomically: () => Promise.reject(new Error("unexpected read")),
      },
      router: { prepare: send, write: send, read: () => Promise.resolve({ ok: true }) },
      refusal: () => undefined,
    });
    const all = () =>
      this.drivers.map(({ store }, partition) => ({
        kind: "data",
        partition,
        replica: { isLeader: !this.leaderless.includes(partition) },
        data: { store, estimatedTimeMs: this.nowMs },
      }));
    this.finisher = new TxnRecovery({
      cpuPressure: NO_PRESSURE,
      clock,
      hosting: { all } as unknown as RecoveryDeps["hosting"],
      router: { write: send },
      meters: this.meters,
    });
  }

  async #send(partition: number, envelope: Uint8Array): Promise<WriteResponse | Failure> {
    const { command, idempotency } = decodeEnvelope(envelope);
    await this.gate(partition, command);
    const fault = this.fault(partition, command);
    const lost = failure("timeout", "unknown", "the link was lost");
    if (fault === "not sent") return lost;
    if (fault === "superseded") return failure("unavailable", "none", "the leader changed");
    const applied = this.drivers[partition].apply(command, this.nowMs, idempotency);
    if (applied.result.kind === "busy") return failure("busy", "none", "locked");
    return fault === "answer lost" ? lost : { ok: true, partition, applied };
  }

  transact(
    keys: string[],
    idempotency?: Idempotency,
  ): Promise<CrossPartitionTxnResponse | Failure> {
    const then = keys.map((key) => put(key, "new") as unknown as TxnCommand["then"][number]);
    const command: TxnCommand = { kind: "txn", compares: [], then, else: [] };
    return this.coordinator.transact(command, idempotency, { forward: "forward", timeoutMs: 3000 });
  }

  run(compares, then, idempotency?: Idempotency): Promise<CrossPartitionTxnResponse | Failure> {
    const command: TxnCommand = { kind: "txn", compares, then, else: [] };
    return this.coordinator.transact(command, idempotency, { forward: "forward", timeoutMs: 3000 });
  }

  /** Writes an unrelated key, and drops the partition's whole watch history. */
  dropHistory(partition: number): void {
    this.drivers[partition].put(`${partition}other`);
    this.drivers[partition].apply({ kind: "trimHistory", sizeBytes: 0, limit: 1000 });
  }

  /** Advances the clock by `ms`, and runs one recovery pass to completion. */
  async finish(ms: number): Promise<void> {
    this.nowMs += ms;
    this.finisher.tick();
    for (let i = 0; i < 20; i++) await new Promise((resolve) => setTimeout(resolve));
  }

  values(): unknown[] {
    return this.drivers.map(({ store }, i) => store.get(`${i}k`)?.value);
  }

  prepared(): number[] {
    return this.drivers.map(({ store }) => store.transactions.preparedCount);
  }

  committed(): number[] {
    return this.drivers.map(({ store }) => store.transactions.committedCount);
  }
}

Deno.test("a commit is acknowledged only after all participants have applied it", async () => {
  const rig = new Rig();
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.gate = (partition, { kind }) => partition === 1 && kind === "settle" ? promise : undefined;
  let response: CrossPartitionTxnResponse | Failure | undefined;
  const done = rig.transact(["0k", "1k"]).then((one) => response = one);
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setTimeout(resolve));
  assertEquals([response, rig.values()], [undefined, ["new", undefined]]);
  resolve();
  await done;
  assert(response?.ok);
  assertEquals(rig.values(), ["new", "new"]);
});

Deno.test("the allowances of the parts add up to those of one transaction", async () => {
  const rig = new Rig(3);
  const limits = [];
  rig.gate = (_, command) => {
    if (command.kind === "prepare") limits.push(command.allowance);
    return undefined;
  };
  assertEquals((await rig.transact(["0a", "0b", "1k", "2k"])).ok, true);
  const whole = txnLimits(1024 * 1024);
  for (const name of ["workSizeBytes", "answerSizeBytes"]) {
    const sum = limits.reduce((sum, one) => sum + one[name], 0);
    assert(Math.abs(sum - whole[`${name}Max`]) <= limits.length, name);
  }
});

Deno.test("the coordinator itself resolves an attempt whose vote it has missed", async () => {
  for (const [fate, value] of [["answer lost", "new"], ["not sent", undefined]]) {
    const rig = new Rig();
    rig.fault = (partition, { kind }) => partition === 1 && kind === "prepare" ? fate : undefined;
    const response = await rig.transact(["0k", "1k"]);
    assert(!response.ok && response.outcome === "unknown");
    await rig.finish(0);
    assertEquals([rig.prepared(), rig.values()], [[0, 0], [value, value]]);
  }
});

Deno.test("a lost vote leaves the outcome unknown, and recovery commits if all participants prepared", async () => {
  const rig = new Rig();
  rig.fault = (partition) => partition === 1 ? "answer lost" : undefined;
  const response = await rig.transact(["0k", "1k"]);
  assert(!response.ok && response.outcome === "unknown");
  assertEquals(rig.prepared(), [1, 1]);
  rig.fault = () => undefined;
  await rig.finish(500);
  assertEquals(rig.prepared(), [1, 1], "the locks are too recent for recovery");
  await rig.finish(1000);
  assertEquals([rig.prepared(), rig.values()], [[0, 0], ["new", "new"]]);
  assert(rig.meters.transactionsFinished > 0);
  assertEquals(rig.committed(), [1, 1], "the coordinator may still ask for the results");
  await rig.finish(61_000);
  assertEquals(rig.committed(), [0, 0]);
});

Deno.test("recovery aborts if a participant never prepared, and that participant records an abort marker", async () => {
  const rig = new Rig(3);
  rig.fault = (partition, { kind }) =>
    partition === 1 && kind === "prepare" ? "not sent" : undefined;
  const response = await rig.transact(["0k", "1k", "2k"]);
  assert(!response.ok && response.outcome === "unknown");
  await rig.finish(1500);
  assertEquals([rig.prepared(), rig.values()], [[0, 0, 0], [undefined, undefined, undefined]]);
  assertEquals(rig.drivers[1].store.transactions.promiseCount, 1);
});

Deno.test("recovery makes no decision while a participant is unreachable", async () => {
  const rig = new Rig();
  rig.fault = (partition) => partition === 1 ? "answer lost" : undefined;
  await rig.transact(["0k", "1k"]);
  rig.fault = (partition) => partition === 1 ? "not sent" : undefined;
  rig.leaderless = [1];
  for (let i = 0; i < 3; i++) await rig.finish(1500);
  assertEquals([rig.prepared(), rig.values()], [[1, 1], [undefined, undefined]]);
});

Deno.test("a commit is remembered until all participants have resolved it", async () => {
  const rig = new Rig();
  rig.fault = (partition, { kind }) =>
    partition === 1 && kind === "settle" ? "not sent" : undefined;
  const response = await rig.transact(["0k", "1k"]);
  assert(!response.ok && response.outcome === "unknown");
  assertEquals([rig.values(), rig.committed()], [["new", undefined], [1, 0]]);
  await rig.finish(61_000);
  assertEquals(rig.committed(), [1, 0]);
  rig.fault = () => undefined;
  await rig.finish(61_000);
  assertEquals([rig.values(), rig.committed(), rig.prepared()], [["new", "new"], [0, 0], [0, 0]]);
});

Deno.test("a retried request is applied once, and is acknowledged after the first attempt completes", async () => {
  const rig = new Rig();
  let isLost = true;
  rig.fault = (partition, { kind }) =>
    partition === 1 && kind === "settle" && isLost ? "not sent" : undefined;
  const again = rig.transact(["0k", "1k"], bareKey("k"));
  for (let i = 0; i < 10; i++) await new Promise((resolve) => setTimeout(resolve));
  assertEquals(rig.values(), ["new", undefined]);
  isLost = false;
  await rig.finish(1100);
  const response = await again;
  assert(response.ok && response.replayed, JSON.stringify(response));
  assertEquals(
    rig.drivers.map(({ store }) => store.get("0k") ?? store.get("1k")).map((one) =>
      one!.revision === one!.createRevision
    ),
    [true, true],
  );
});

Deno.test("a failing operation is reported, and the other participants release their locks", async () => {
  const rig = new Rig();
  rig.drivers[1].put("1k", "text");
  const response = await rig.coordinator.transact(
    {
      kind: "txn",
      compares: [],
      then: [
        put("0k") as unknown as TxnCommand["then"][number],
        { kind: "increment", key: "1k", amount: 1n, contentType: "t" },
      ],
      else: [],
    },
    undefined,
    { forward: "forward", timeoutMs: 3000 },
  );
  assert(response.ok);
  assertEquals(response.result, { kind: "txn-failed", operation: 1, error: "not-a-number" });
  await rig.finish(0);
  assertEquals([rig.prepared(), rig.values()], [[0, 0], [undefined, "text"]]);
});

Deno.test("a conflicting transaction retries until the locks are released", async () => {
  const rig = new Rig();
  rig.fault = (partition, { kind }) =>
    partition === 1 && kind === "prepare" ? "answer lost" : undefined;
  await rig.transact(["0k", "1k"]);
  rig.fault = () => undefined;
  const second = rig.transact(["1k", "0k"]);
  await rig.finish(1100);
  assert((await second).ok);
  assertEquals(rig.prepared(), [0, 0]);
});

Deno.test("a prepare that a new leader overwrote is retried", async () => {
  const rig = new Rig();
  let count = 0;
  rig.fault = (partition, { kind }) =>
    partition === 1 && kind === "prepare" && ++count < 3 ? "superseded" : undefined;
  assert((await rig.transact(["0k", "1k"])).ok);
  assertEquals([count, rig.values(), rig.prepared()], [3, ["new", "new"], [0, 0]]);
});

const increment = (key: string) => ({ kind: "increment", key, amount: 1n, contentType: "t" });
const get = (key: string) => ({ kind: "get", key });
const exists = (key: string) => ({ target: "exists", key, exists: true });
const absent = (key: string) => ({ target: "absentSince", key, revision: 0 });
const pause = () => new Promise<void>((resolve) => setTimeout(resolve));

Deno.test("all parts commit although the history is dropped after the votes", async () => {
  const rig = new Rig();
  rig.gate = (partition, { kind }) => void (kind === "settle" && rig.dropHistory(partition));
  const response = await rig.run([absent("0k")], [put("0k", "new"), put("1k", "new")]);
  assertEquals([response.result.succeeded, rig.values()], [true, ["new", "new"]]);
});

Deno.test("a watched key that was created and deleted fails the transaction", async () => {
  const rig = new Rig();
  const read = await rig.run([absent("0k")], [get("1k")]);
  assertEquals(read.result.succeeded, true);
  rig.drivers[0].put("0k");
  rig.drivers[0].apply({ kind: "delete", key: "0k" });
  const response = await rig.run([absent("0k")], [put("0k"), put("1k")]);
  assertEquals([response.result.succeeded, rig.values()], [false, [undefined, undefined]]);
});

Deno.test("a retry does not report a false comparison for an attempt that commits", async () => {
  const rig = new Rig();
  rig.fault = (partition, { kind }) => {
    if (partition !== 1 || kind !== "prepare") return undefined;
    rig.fault = () => undefined;
    rig.dropHistory(0);
    return "answer lost";
  };
  const retried = rig.run([absent("0k")], [put("1k", "new")], bareKey("k"));
  await rig.finish(0);
  await rig.finish(1100);
  assertEquals([(await retried).result.succeeded, rig.values()], [true, [undefined, "new"]]);
});

Deno.test("a retry detects a watched key that was created and deleted since the first attempt", async () => {
  const rig = new Rig();
  rig.fault = (partition, { kind }) => {
    if (partition !== 0 || kind !== "prepare") return undefined;
    rig.fault = () => undefined;
    rig.drivers[0].put("0k");
    rig.drivers[0].apply({ kind: "delete", key: "0k" });
    return "not sent";
  };
  const retried = rig.run([absent("0k")], [put("1k", "new")], bareKey("k"));
  await rig.finish(0);
  await rig.finish(1100);
  assertEquals([(await retried).result.succeeded, rig.values()], [false, [undefined, undefined]]);
});

Deno.test("a second call does not report a false comparison for a call that commits", async () => {
  const rig = new Rig();
  const run = () => rig.run([absent("0k")], [put("1k", "new")], bareKey("k"));
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.gate = (_, { kind }) => kind === "settle" ? promise : undefined;
  const first = run();
  await rig.finish(0);
  rig.dropHistory(0);
  const second = run();
  await rig.finish(0);
  resolve();
  assertEquals([(await first).result.succeeded, (await second).result.succeeded], [true, true]);
});

Deno.test("a late false comparison takes precedence over a failing operation", async () => {
  const rig = new Rig();
  rig.drivers[0].put("0k", "text");
  rig.gate = (partition) => partition === 1 ? pause() : undefined;
  const response = await rig.run([exists("1k")], [increment("0k")], bareKey("k"));
  assertEquals([response.result.kind, response.result.succeeded], ["txn", false]);
  await rig.finish(0);
  assertEquals(rig.prepared(), [0, 0]);
});

Deno.test("the first failing operation is reported, also to a retry", async () => {
  const rig = new Rig();
  for (const i of [0, 1]) rig.drivers[i].put(`${i}k`, "text");
  rig.gate = (partition) => partition === 1 ? pause() : undefined;
  const run = () => rig.run([], [put("0a"), increment("1k"), increment("0k")], bareKey("k"));
  const failed = { kind: "txn-failed", operation: 1, error: "not-a-number" };
  assertEquals((await run()).result, failed);
  await rig.finish(0);
  for (const i of [0, 1]) rig.drivers[i].put(`${i}k`, "1");
  const { result, replayed } = await run();
  assertEquals([result, replayed, rig.values()], [failed, true, ["1", "1"]]);
});

Deno.test("an operation does not fail on a state in which the comparisons were false", async () => {
  const rig = new Rig(2);
  rig.drivers[0].put("0k", "text");
  // While the vote of partition 1 is delayed, a client stores a number and then sets the guard.
  rig.gate = async (partition, { kind }) => {
    if (partition !== 1 || kind !== "prepare") return;
    await pause();
    if (rig.drivers[0].put("0k", "1").result.kind === "put") rig.drivers[1].put("1k");
  };
  assertEquals((await rig.run([exists("1k")], [increment("0k")])).result.succeeded, false);
});

Deno.test("recovery aborts a vetoed transaction whose coordinator has failed", async () => {
  for (const leaderless of [0, 1]) {
    const rig = new Rig(2);
    rig.drivers[0].put("0k", "text");
    rig.fault = (_, { kind }) => kind === "settle" ? "not sent" : undefined;
    await rig.run([], [increment("0k"), put("1k")]);
    await rig.finish(0);
    assertEquals(rig.prepared(), [1, 1]);
    rig.fault = () => undefined;
    rig.leaderless = [leaderless];
    await rig.finish(1100);
    assertEquals([rig.prepared(), rig.values()], [[0, 0], ["text", undefined]]);
  }
});

largeTest("the size limits apply to the sum of the parts, however it is distributed", async () => {
  const rig = new Rig(3);
  for (const i of [0, 1]) rig.drivers[i].put(`${i}big`, "x".repeat(1_000_000));
  const small = Array.from({ length: 25 }, (_, i) => put(`2-${i}`));
  const append = (key: string) => ({
    kind: "append",
    key,
    bytes: new Uint8Array(1),
    contentType: "t",
  });
  let requests = 0;
  const kindOf = async (operation, first: number, second: number) => {
    const large = [
      ...Array(first).fill(operation("0big")),
      ...Array(second).fill(operation("1big")),
    ];
    const { result } = await rig.run([], [...large, ...small], bareKey(`k${requests++}`));
    await rig.finish(0);
    assertEquals(rig.prepared(), [0, 0, 0]);
    return result.kind;
  };
  // The limits are 12 MiB of response and 32 MiB of work. Each append costs 2 MB of work.
  assertEquals(await kindOf(get, 11, 1), "txn");
  assertEquals(await kindOf(get, 7, 6), "txn-too-large");
  assertEquals(await kindOf(get, 13, 0), "txn-too-large");
  assertEquals(await kindOf(append, 15, 1), "txn");
  assertEquals(await kindOf(append, 9, 8), "txn-too-large");
});

largeTest(
  "collections that exceed the response limit together are returned without their values",
  async () => {
    const rig = new Rig(3);
    const contentType = "application/x-redis-list+json";
    const document = JSON.stringify(["x".repeat(1_000_000)]);
    const { edits } = editsFromJson(contentType, document, true)!;
    for (const i of [0, 1]) {
      const then = [{ kind: "edit", key: `${i}list`, contentType, isNew: true, edits }] as const;
      const compares = [{
        target: "revision",
        key: `${i}list`,
        operator: "=",
        revision: 0,
      }] as const;
      rig.drivers[i].apply({ kind: "txn", compares, then, else: [] });
    }
    rig.drivers[2].put("2big", document);
    const countDocuments = async (first: number, second: number, plain: number) => {
      const reads = [
        ...Array(first).fill(get("0list")),
        ...Array(second).fill(get("1list")),
        ...Array(plain).fill(get("2big")),
      ];
      const { result } = await rig.run([], [...reads, put("2k")]);
      await rig.finish(0);
      assertEquals(rig.prepared(), [0, 0, 0]);
      return result.results?.filter(({ record }) => record?.value === document).length ??
        result.kind;
    };
    // As in one partition, 12 MiB hold 12 values, and only plain values can exceed the limit.
    assertEquals(await countDocuments(11, 1, 0), 12);
    assertEquals(await countDocuments(7, 6, 0), 12);
    assertEquals(await countDocuments(20, 20, 5), 12);
    assertEquals(await countDocuments(1, 1, 13), "txn-too-large");
  },
);

const range = (key: string, end: string) => ({ target: "range", key, end });

Deno.test("a range without a hash tag is compared in every partition", async () => {
  const rig = new Rig(3);
  rig.drivers[2].put("2phantom");
  const { result } = await rig.run([range("0", "9")], [put("0k"), put("1k")]);
  await rig.finish(0);
  assertEquals([result.succeeded, rig.prepared()], [false, [0, 0, 0]]);
});

Deno.test("a compared range blocks writes, but not reads, until the commit", async () => {
  const rig = new Rig(3);
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.gate = (_, { kind }) => kind === "settle" ? promise : undefined;
  const done = rig.run([range("0", "2m")], [put("0k", "new")]);
  await rig.finish(0);
  const other = rig.drivers[2];
  const txn = (operation) =>
    other.apply({ kind: "txn", compares: [], then: [operation], else: [] }).result.kind;
  assertEquals([other.put("2a").result.kind, other.put("2m").result.kind], ["busy", "put"]);
  assertEquals([txn(put("2a")), txn(get("2a"))], ["busy", "txn"]);
  assertEquals(txn({ kind: "deleteRange", start: "2a", end: "2z" }), "busy");
  resolve();
  assertEquals([(await done).result.succeeded, other.put("2a").result.kind], [true, "put"]);
});

Deno.test("a range with a hash tag involves only its own partition", async () => {
  const rig = new Rig(3);
  const { applied } = await rig.run([range("1{t}a", "1{t}z")], [put("0k")]);
  assertEquals([...applied.keys()], [0, 1]);
});

/** Prepares a write in three partitions, commits it only in `committed`, and loses partition 2. */
async function losePartition(committed: number[]): Promise<Rig> {
  const rig = new Rig(3);
  rig.fault = (partition, { kind }) =>
    kind === "settle" && !committed.includes(partition) ? "not sent" : undefined;
  await rig.transact(["0k", "1k", "2k"]);
  rig.fault = (partition) => partition === 2 ? "not sent" : undefined;
  rig.leaderless = [2];
  return rig;
}

const abandon = { kind: "abandon", partition: 2 } as const;
const firstAttempt = { node: "a", boot: 1, number: 1 };
const lateCommit = { kind: "settle", attempt: firstAttempt, commits: true } as const;

Deno.test("abandon commits a part that a surviving partition has committed", async () => {
  const rig = await losePartition([0]);
  for (const i of [0, 1]) rig.drivers[i].apply(abandon);
  await rig.finish(100);
  assertEquals([rig.values(), rig.prepared()], [["new", "new", undefined], [0, 0, 1]]);
});

Deno.test("abandon aborts in all surviving partitions, even if it reaches only one", async () => {
  const rig = await losePartition([]);
  rig.drivers[0].apply(abandon);
  // The coordinator's delayed commit arrives between recovery's query and its abort.
  rig.gate = (partition, { kind }) =>
    void (partition === 1 && kind === "settle" && rig.drivers[1].apply(lateCommit));
  await rig.finish(100);
  assertEquals([rig.values(), rig.prepared()], [[undefined, undefined, undefined], [0, 0, 1]]);
});

Deno.test("abandon decides nothing while a surviving partition is unreachable", async () => {
  const rig = await losePartition([0]);
  rig.drivers[1].apply(abandon);
  rig.fault = (partition) => partition === 1 ? undefined : "not sent";
  await rig.finish(100);
  assertEquals(rig.prepared(), [0, 1, 1]);
});

Deno.test("a commit that a fenced part ignores is unknown, and is not forgotten", async () => {
  const rig = new Rig(3);
  rig.gate = (partition, { kind }) =>
    void (partition === 1 && kind === "settle" && rig.drivers[1].apply(abandon));
  assertEquals((await rig.transact(["0k", "1k", "2k"])).outcome, "unknown");
  rig.nowMs += 2000;
  rig.coordinator.tick();
  await rig.finish(100);
  assertEquals([rig.values(), rig.prepared()], [["new", "new", "new"], [0, 0, 0]]);
});

Deno.test("a snapshot keeps a part fenced", async () => {
  const { drivers: [driver] } = await losePartition([]);
  driver.apply(abandon);
  const loaded = new Store();
  const decoder = new SnapshotDecoder(loaded, 0);
  for (const chunk of encodeSnapshot(driver.store.freeze())) decoder.push(chunk);
  decoder.finish();
  assertEquals([...loaded.transactions.prepared()].map(({ lost }) => lost), [[2]]);
});

const WITH_KEY = { idempotency: bareKey("once") };
const FAILED = { kind: "txn-failed", operation: 0, error: "wrong-type" };
const vetoed = (veto, usage = NO_USAGE) => appliedAs({ kind: "vetoed", veto, usage });

Deno.test("the else branch is read only after a false comparison, and reports its failure", async () => {
  const command = { ...BOTH, else: [get("1e")] };
  for (const [vote, keys] of [[falseIn(1), [["1e"]]], [appliedAs(FAILED), []]]) {
    const { run, prepare, readAtomically } = createCoordinator();
    const response = run(command);
    await prepare.answer(vote, PREPARED);
    assertEquals(readAtomically.open(), keys);
    if (keys.length === 0) continue;
    await readAtomically.answer(OVERLOADED);
    assertEquals(await peek(response), OVERLOADED);
  }
});

Deno.test("a false comparison decides at once, and a later yes vote is aborted", async () => {
  const { run, prepare, write } = createCoordinator();
  const response = run(BOTH);
  await prepare.answer(falseIn(1));
  assertEquals((await peek(response)).result.succeeded, false);
  await prepare.answer(PREPARED);
  assertEquals(write.open(), ["abort 2"]);
});

Deno.test("a refused prepare aborts the other parts, and is the transaction's result", async () => {
  const tableFull = { kind: "idempotency-table-full" };
  for (const vote of [OVERLOADED, appliedAs(tableFull)]) {
    const { run, prepare, write } = createCoordinator();
    const pending = run(BOTH);
    await prepare.answer(vote, PREPARED);
    const response = await peek(pending);
    assertEquals(response.ok ? response.result : response, vote.ok ? tableFull : OVERLOADED);
    assertEquals(write.open(), ["abort 2"]);
  }
});

Deno.test("a transaction outwaits a long write barrier, and so keeps the time to commit", async () => {
  const { clock, run, prepare, write } = createCoordinator();
  const response = run(BOTH, { timeoutMs: 1200 });
  const attemptMs = 300;
  const barrier = { fromMs: -300, untilMs: 800 };
  while (await peek(response) === "pending" && clock.nowMs < 1200) {
    if (prepare.open().length === 0) {
      await clock.advance(1);
      continue;
    }
    const paused = { ...busy([]), barrierAgeMs: clock.nowMs + attemptMs / 2 - barrier.fromMs };
    const isPaused = clock.nowMs + attemptMs / 2 < barrier.untilMs;
    await clock.advance(attemptMs);
    await prepare.answer(...repeat(2, () => isPaused ? paused : PREPARED));
    const applied = { kind: "txn", succeeded: true, revision: 7, results: [{ kind: "put" }] };
    if (!isPaused) await write.answer(appliedAs(applied, 1), appliedAs(applied, 2));
  }
  assertEquals((await peek(response)).ok, true);
});

function createColocated(leader) {
  const forward = createStub((to, { command }) => [to, command.else]);
  const colocation = {
    findCoordinator: (_, mayShare) => mayShare && leader !== "a" ? leader : undefined,
    accepts: () => leader === "a",
    findPool: () => {},
  };
  return { ...createCoordinator({ colocation, delegation: { transact: forward } }), forward };
}

Deno.test("a transaction goes to the leader of its partitions, and back only if that is safe", async () => {
  const done = { ok: true, result: { kind: "txn", succeeded: true } };
  const rows = [
    [done, WITH_KEY, done],
    [OVERLOADED, WITH_KEY, OVERLOADED],
    [LOST, {}, LOST],
    [LOST, WITH_KEY, LOST, "retried"],
    [undefined, {}, OVERLOADED, "retried"],
  ];
  for (const [fromLeader, options, expected, isRetried] of rows) {
    const { run, forward, prepare } = createColocated("b");
    const response = run({ ...BOTH, else: [get("1e")] }, options);
    assertEquals(forward.open(), [["b", []]]);
    await forward.answer(fromLeader);
    if (isRetried) await prepare.answer(OVERLOADED, OVERLOADED);
    assertEquals(await peek(response), expected);
  }
});

Deno.test("a holder's transaction is coordinated here, and its prepares name its reservation", () => {
  const { run, forward, prepare } = createColocated("b");
  run(BOTH, { reservation: { id: RESERVATION_ID_MIN } });
  assertEquals(forward.open(), []);
  assertEquals(prepare.open().map(({ timeMs }) => timeMs), repeat(2, () => RESERVATION_ID_MIN));
});

Deno.test("a forwarded transaction is declined by the wrong node, and keeps its sender's limits", async () => {
  const forwarded = { command: BOTH, limits: txnLimits(7) };
  assertEquals(
    await peek(createColocated("b").coordinator.runForwarded(forwarded, 1000)),
    NOT_LEADER,
  );
  const { coordinator, prepare } = createColocated("a");
  const response = coordinator.runForwarded(forwarded, 1000);
  assertEquals(coordinator.forwardedCount, 1);
  assertEquals(prepare.open().map(({ txn }) => txn.limits.valueSizeBytesMax), [7, 7]);
  await prepare.answer(OVERLOADED, OVERLOADED);
  assertEquals([await peek(response), coordinator.forwardedCount], [OVERLOADED, 0]);
});

Deno.test("a transaction that meets a reservation retries in its turn, and then releases it", async () => {
  const { run, prepare, acquire, calls } = createCoordinator();
  run(BOTH);
  await prepare.answer(RESERVED, RESERVED);
  assertEquals(acquire.open(), ["1x 2x 950"]);
  await acquire.answer({ ok: true });
  await prepare.answer(falseIn(1));
  assertEquals(calls.takeNames(), ["releaseReservation"]);
});

Deno.test("a transaction without a turn gives up behind a reservation, or else backs off", async () => {
  for (const [refusal, expected] of [[RESERVED, RESERVED], [OVERLOADED, "pending"]]) {
    const { run, prepare, acquire, clock } = createCoordinator();
    const response = run(BOTH);
    await prepare.answer(RESERVED, RESERVED);
    await acquire.answer(refusal);
    assertEquals([await peek(response), prepare.open()], [expected, []]);
    assertEquals(clock.pendingMs, expected === "pending" ? [2] : []);
  }
  const { run, prepare } = createCoordinator();
  const holder = run(BOTH, { reservation: { id: RESERVATION_ID_MIN } });
  await prepare.answer(RESERVED, RESERVED);
  assertEquals(await peek(holder), RESERVED, "a holder must not wait for another");
});

Deno.test("an attempt starts only with more time left than the last one took", async () => {
  const none = createCoordinator().run(BOTH, { timeoutMs: 0 });
  assertEquals((await peek(none)).detail, "the deadline passed before the transaction could start");
  const rows = [[473, busy([]), 2], [474, busy([]), 0], [847, LOST, 2], [848, LOST, 0]];
  for (const [tookMs, vote, prepareCount] of rows) {
    const { run, prepare, clock } = createCoordinator();
    const response = run(BOTH, WITH_KEY);
    clock.nowMs = tookMs;
    await prepare.answer(vote, vote);
    await clock.advance(2);
    assertEquals(prepare.open().length, prepareCount);
    assertEquals(await peek(response), prepareCount === 0 ? vote : "pending");
  }
});

Deno.test("an unknown outcome outwaits an election, and survives any other rejection", async () => {
  const leaderless = failure("no-leader", "none", "no leader");
  for (const last of [OVERLOADED, appliedAs({ kind: "idempotency-table-full" })]) {
    const { run, prepare, clock } = createCoordinator();
    const response = run(BOTH, WITH_KEY);
    for (const vote of [LOST, leaderless, last]) {
      await prepare.answer(vote, vote);
      assertEquals(prepare.open(), []);
      await clock.step();
    }
    assertEquals([await peek(response), prepare.open()], [LOST, []]);
  }
});

Deno.test("a transaction waits for a missing leader without locks, and then tries again", async () => {
  const leaderless = failure("no-leader", "none", "no leader");
  for (const [found, expected] of [[{ ok: true }, ["pending", 2]], [leaderless, [leaderless, 0]]]) {
    const { run, prepare, read, write } = createCoordinator({ holdsReads: true });
    const response = run(BOTH);
    await prepare.answer(PREPARED, leaderless);
    assertEquals(
      [await peek(response), write.open(), prepare.open()],
      ["pending", ["abort 1"], []],
    );
    for (const response of [{ ok: true }, found]) await read.answer(response);
    assertEquals([await peek(response), prepare.open().length], expected);
  }
});

Deno.test("after a partition has missed a vote, nothing is prepared until its leader responds", async () => {
  const { run, prepare, read } = createCoordinator({ holdsReads: true });
  run(BOTH);
  await prepare.answer(PREPARED, LOST);
  const rejected = run(BOTH, { failFastOnLeader: true });
  await read.answer(failure("timeout", "none", "no quorum"));
  const { code, outcome } = await peek(rejected);
  assertEquals([code, outcome, prepare.open()], ["no-leader", "none", []]);
  run(BOTH);
  await read.answer({ ok: true });
  assertEquals(prepare.open().length, 2);
});

Deno.test("a node that is cut off does not wait for a transaction's leaders", async () => {
  const { run, prepare } = createCoordinator();
  const response = run(BOTH);
  await prepare.answer(CUT_OFF, CUT_OFF);
  assertEquals(await peek(response), CUT_OFF);
});

Deno.test("a pause of the process extends the search for an unknown outcome once", async () => {
  const { run, prepare, clock, coordinator } = createCoordinator();
  coordinator.tick();
  const response = run(BOTH, WITH_KEY);
  for (const nowMs of [5000, 10_000]) {
    clock.nowMs = nowMs;
    await prepare.answer(LOST, LOST);
    await clock.step();
  }
  assertEquals(await peek(response), LOST);
});

Deno.test("a transaction gets back the time of each pause, but never runs beyond its timeout", async () => {
  for (const [pausesMs, isRetried] of [[[600], false], [[600], true], [[5000, 600], false]]) {
    const { run, prepare, clock, coordinator } = createCoordinator();
    const runFor = async (durationMs) => {
      for (let ms = 0; ms < durationMs; ms += 50) await clock.advance(50), coordinator.tick();
    };
    coordinator.tick();
    const response = run(BOTH, WITH_KEY);
    for (const pauseMs of pausesMs) {
      clock.nowMs += pauseMs;
      coordinator.tick();
    }
    if (isRetried) await prepare.answer(LOST, LOST);
    await runFor(100);
    // The decision gets no response.
    await prepare.answer(PREPARED, PREPARED);
    await runFor(600);
    assertEquals(await peek(response), "pending");
    await runFor(300);
    assertEquals((await peek(response)).outcome, "unknown");
  }
});

Deno.test("a veto with an idempotency key counts only once its partition has recorded it", async () => {
  const rows = [[appliedAs(FAILED), FAILED], [appliedAs({ kind: "settled" })], [LOST]];
  for (const [recorded, result] of rows) {
    const { run, prepare, write, clock } = createCoordinator();
    const response = run(BOTH, WITH_KEY);
    await prepare.answer(vetoed(FAILED), PREPARED);
    assertEquals(write.open(), ["commit 1", "abort 2"]);
    await write.answer(recorded);
    await clock.advance(2);
    assertEquals([(await peek(response)).result, prepare.open().length], [result, result ? 0 : 2]);
  }
});

Deno.test("a veto that needs no record is reported at once, and all locks are released", async () => {
  const tooLarge = { kind: "txn-too-large" };
  const rows = [
    [vetoed(FAILED), {}, FAILED, ["abort 1", "abort 2"]],
    [appliedAs(tooLarge), WITH_KEY, tooLarge, ["abort 2"]],
    [vetoed(tooLarge, { ...NO_USAGE, workSizeBytes: 1e12 }), {}, tooLarge, ["abort 1", "abort 2"]],
  ];
  for (const [vote, options, result, aborts] of rows) {
    const { run, prepare, write } = createCoordinator();
    const response = run(BOTH, options);
    await prepare.answer(vote, PREPARED);
    assertEquals([(await peek(response)).result, write.open()], [result, aborts]);
  }
});

Deno.test("a veto does not count while another part's vote is missing", async () => {
  for (const vote of [LOST, busy(["2x"])]) {
    const { run, prepare, write, clock } = createCoordinator();
    const response = run(BOTH);
    await prepare.answer(vetoed(FAILED), vote);
    await clock.advance(10);
    const aborts = vote === LOST ? ["abort 1", "abort 2"] : ["abort 1"];
    assertEquals([write.open(), prepare.open()], [aborts, []]);
    await write.answer(LOST);
    await clock.advance(2);
    assertEquals([await peek(response), prepare.open().length], ["pending", 2]);
  }
});
