// Tests of read-only transactions that are validated without a log entry or locks.

import { assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { readAndValidate } from "../../../src/node/txn/optimistic_read.ts";
import { evaluateReadOnly } from "../../../src/node/txn/read_only_txn.ts";
import { OPTIMISTIC_READ_CHANGES_MAX } from "../../../src/base/limits.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { Driver, put } from "../../store/support.ts";
import { createStub, exists, LOST, OVERLOADED, peek, txn } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const OPTIONS = { forward: "forward", timeoutMs: 1000 };
const range = (key, end) => ({ target: "range", key, end });
const revision = (key, revision) => ({ target: "revision", key, operator: "=", revision });
const gets = (keys) => keys.map((key) => ({ kind: "get", key }));

/**
 * Creates two partitions, in which a key's first digit is its partition. `aroundRead` runs just
 * before and after each read of keys. Nothing can write through these dependencies.
 */
function setUp(aroundRead = () => {}) {
  const drivers = [new Driver(NEWEST_LEVEL), new Driver(NEWEST_LEVEL)];
  for (const [i, driver] of drivers.entries()) driver.put(`${i}a`, `v${i}`);
  let calls = 0;
  const service = {
    partitionOf: (key) => Number(key[0]),
    dataPartitions: () => [0, 1],
    isDistant: () => false,
    readMany(partition, query) {
      aroundRead(drivers, calls++);
      const { store, index: appliedIndex, timeMs } = drivers[partition];
      const read = { ok: true, partition, appliedIndex, timeMs, ...store.readMany(query) };
      aroundRead(drivers, calls++);
      return Promise.resolve(read);
    },
    validateReadSet: (partition, seen) =>
      Promise.resolve({ ok: true, unchanged: drivers[partition].store.isUnchanged(seen) }),
    readAtomically: (keys, options) => readAndValidate(deps, keys, options),
  };
  const read = (_kind, partition, query) => {
    const { store, index: appliedIndex } = drivers[partition];
    return Promise.resolve({ ok: true, verdict: store.check(query), appliedIndex });
  };
  const deps = { clock: { monotonicMs: () => calls }, service, router: { read } };
  const run = async (compares, then, otherwise = [], since = undefined) => {
    const command = { kind: "txn", compares, then: gets(then), else: gets(otherwise) };
    const response = await evaluateReadOnly(deps, command, OPTIONS, since);
    if (!response?.ok) return response && [response.code, response.outcome];
    const { succeeded, results } = response.result;
    return [succeeded, ...results.map(({ record }) => record?.value)];
  };
  return { drivers, run, reads: () => calls / 2 };
}

const LISTED = [range("0", "2"), revision("0a", 1), revision("1a", 1)];

Deno.test("a range is compared in every partition without a write", async () => {
  const { run, reads } = setUp();
  assertEquals([await run(LISTED, []), reads()], [[true], 0]);
  assertEquals(await run(LISTED, ["1a"]), [true, "v1"]);
  assertEquals(await run(LISTED.slice(0, 2), ["1a"], ["0a"]), [false, "v0"]);
});

Deno.test("a phantom that exists only during the read invalidates that read", async () => {
  for (const compares of [[range("0b", "0c")], [revision("0b", 0)]]) {
    const { run } = setUp(([first, second], call) => {
      if (call === 0) first.put("0b"), second.put("1a", "while 0b exists");
      if (call === 1) second.put("1a", "after"), first.apply({ kind: "delete", key: "0b" });
    });
    assertEquals(await run(compares, ["1a"]), [true, "after"]);
  }
});

Deno.test("a compared key that changes or expires before the read fails the comparison", async () => {
  const changed = setUp(([first], call) => call === 0 && first.put("0a", "new"));
  assertEquals(await changed.run([revision("0a", 1)], ["1a"]), [false]);
  const within = setUp(([first], call) => call === 0 && first.put("0a", "new"));
  assertEquals(await within.run([revision("0a", 1)], ["0a"]), [false]);
  const expired = setUp(([first], call) => {
    if (call === 0) first.put("0t", "v", { ttlMs: 10 });
    if (call === 2) first.advance(10);
  });
  await expired.run([], ["0a"]);
  assertEquals(await expired.run([revision("0t", 2)], ["1a"]), [false]);
});

Deno.test("a key that is only read may change all the time", async () => {
  const { run, reads } = setUp(([, second], call) => second.put("1hot", `${call}`));
  assertEquals([await run([range("1b", "1c")], ["1hot"]), reads()], [[true, "0"], 1]);
});

Deno.test("one partition is read once if nothing is applied meanwhile", async () => {
  const { run, reads } = setUp();
  assertEquals(
    [await run([revision("0a", 1)], ["0a", "0b"]), reads()],
    [[true, "v0", undefined], 1],
  );
});

Deno.test("a range that keeps changing never falls back to locks, but plain keys do", async () => {
  const { run } = setUp(([first], call) => {
    if (call % 2 === 0) first.put("0b");
    else first.apply({ kind: "delete", key: "0b" });
  });
  assertEquals(await run([range("0b", "0c")], ["1a"]), ["unavailable", "none"]);
  assertEquals(await run([revision("0b", 0)], ["1a"]), undefined);
});

Deno.test("beside a range, a comparison that stays true may have a key that keeps changing", async () => {
  const compares = [range("1b", "1c"), { ...revision("0a", 0), operator: ">" }];
  const lastCall = 2 * OPTIMISTIC_READ_CHANGES_MAX;
  for (const isDeleted of [false, true]) {
    // The writes end with the first call of the read that fetches the compared key.
    const { run } = setUp(([first], call) => {
      if (call === lastCall && isDeleted) first.apply({ kind: "delete", key: "0a" });
      else if (call <= lastCall) first.put("0a", `${call}`);
    });
    assertEquals(
      await run(compares, ["1a"], ["1b"]),
      isDeleted ? [false, undefined] : [true, "v1"],
    );
  }
  const { run } = setUp(([first], call) => {
    if (call % 2 === 0) first.put("0b");
    else first.apply({ kind: "delete", key: "0b" });
  });
  const flickering = [range("0b", "0c"), { ...revision("1a", 0), operator: ">" }];
  assertEquals(await run(flickering, ["1a"]), ["unavailable", "none"]);
});

Deno.test("a key in a compared range is no phantom when another compared key is fetched", async () => {
  const positive = (key) => ({ ...revision(key, 0), operator: ">" });
  const lastCall = 2 * OPTIMISTIC_READ_CHANGES_MAX;
  const { run } = setUp(([first], call) => call <= lastCall && first.put("0a", "hot"));
  const compares = [range("1a", "1b"), positive("1a"), positive("0a")];
  assertEquals(await run(compares, ["0a", "1a"]), [true, "hot", "v1"]);
});

Deno.test("keys that a compared range names may change all the time, but hide no phantom", async () => {
  const positive = (key) => ({ ...revision(key, 0), operator: ">" });
  const compares = [range("0", "2"), positive("0a"), positive("0a"), revision("1a", 1)];
  for (const phantom of [undefined, "0", "0a\0", "1b"]) {
    const { run } = setUp((drivers, call) => {
      drivers[0].put("0a", "hot");
      if (phantom && call === 2 * OPTIMISTIC_READ_CHANGES_MAX) drivers[phantom[0]].put(phantom);
    });
    assertEquals(await run(compares, ["0a"]), phantom ? [false] : [true, "hot"], phantom);
  }
});

Deno.test("a reader outlasts a key that comes and goes in its range", async () => {
  const { run } = setUp(([first], call) => {
    if (call >= 100) return;
    if (call % 2 === 0) first.put("0b");
    else first.apply({ kind: "delete", key: "0b" });
  });
  assertEquals(await run([range("0b", "0c")], ["1a"]), [true, "v1"]);
});

Deno.test("a read with `since` succeeds only if its keys had the same state at that index", async () => {
  const { drivers: [first], run } = setUp();
  first.put("0deleted");
  first.put("0expired", "v", { ttlMs: 10 });
  const since = { 0: first.index };
  first.apply({ kind: "delete", key: "0deleted" });
  first.put("0created");
  first.advance(10);
  const read = (...keys) => run([], keys, [], since);
  assertEquals(await read("0a", "0absent"), [true, "v0", undefined]);
  for (const key of ["0deleted", "0expired", "0created", "1a", "1absent"]) {
    assertEquals(await read("0a", key), [false], key);
  }
  first.apply({ kind: "trimHistory", sizeBytes: 0, limit: 100 });
  assertEquals([await read("0a"), await read("0absent")], [[true, "v0"], [false]]);
});

Deno.test("an index that the partition has not reached proves nothing about its keys", async () => {
  const { drivers: [first], run } = setUp();
  const since = { 0: first.index + 100 };
  first.put("0a", "changed");
  for (const key of ["0a", "0absent"]) assertEquals(await run([], [key], [], since), [false], key);
});

/** Starts a transaction whose checks and reads stay open until the test answers them. */
function evaluate(command, since?) {
  const check = createStub((_, partition, { since }) => [partition, since]);
  const read = createStub();
  const service = {
    partitionOf: (key) => Number(key[0]),
    dataPartitions: () => [1, 2],
    readMany: read,
    readAtomically: read,
  };
  const deps = { clock: new VirtualClock(), service, router: { read: check } };
  return { check, read, outcome: evaluateReadOnly(deps, command, OPTIONS, since) };
}

const verdictOf = (verdict) => ({ ok: true, verdict, appliedIndex: 5 });
const HOLDS = verdictOf("holds");
const readAt = (appliedIndex, ...records) => (
  { ok: true, records, appliedIndex, applied: new Map([[1, appliedIndex]]), timeMs: 0 }
);
const TOO_LARGE = failure("read-too-large", "none", "too large");
const ACROSS = txn(gets(["2a"]), [exists("1a")]);

Deno.test("validation leaves writes, else branches and compared contents to other paths", async () => {
  const comparing = (target) => ({ target, key: "1a" });
  const rows = [
    [txn([put("1a")]), false],
    [txn([], [range("1", "2")], [put("1a")]), false],
    [txn([], [exists("1a")], gets(["2a"])), false],
    ...["value", "prefix", "absentSince"].map((target) => [txn([], [comparing(target)]), false]),
    [txn([], [comparing("lease")], gets(["1a"])), false],
    [txn([], [comparing("lease")], gets(["2a"])), true],
    [ACROSS, true],
  ];
  for (const [command, isValidated] of rows) {
    assertEquals(await peek(evaluate(command).outcome), isValidated ? "pending" : undefined);
  }
});

Deno.test("only a read of one partition that is too large falls back to a log entry", async () => {
  for (const [response, expected] of [[TOO_LARGE, undefined], [OVERLOADED, OVERLOADED]]) {
    const { read, outcome } = evaluate(txn(gets(["1a"])));
    await read.answer(response);
    assertEquals(await peek(outcome), expected);
  }
  const { check, read, outcome } = evaluate(ACROSS);
  await check.answer(HOLDS);
  await read.answer(TOO_LARGE);
  assertEquals(await peek(outcome), TOO_LARGE);
});

Deno.test("a check that fails or exceeds a limit ends the transaction, in either round", async () => {
  for (const isSecond of [false, true]) {
    for (const response of [OVERLOADED, verdictOf("long-value"), verdictOf("txn-too-large")]) {
      const { check, read, outcome } = evaluate(ACROSS);
      if (isSecond) {
        await check.answer(HOLDS);
        await read.answer(readAt(5));
      }
      assertEquals(check.open(), [[1, isSecond ? 5 : 0]]);
      await check.answer(response);
      const found = await peek(outcome);
      assertEquals(found.result?.kind ?? found, response.verdict ?? OVERLOADED);
    }
  }
});

Deno.test("a false comparison outweighs a failed check, and a failed else read is reported", async () => {
  const { check, read, outcome } = evaluate(txn([], [range("1", "3")], gets(["1a"])));
  await check.answer(LOST, verdictOf("fails"));
  await read.answer(OVERLOADED);
  assertEquals(await peek(outcome), OVERLOADED);
});

Deno.test("validation gives up after a fixed number of changed reads", async () => {
  const { check, read, outcome } = evaluate(ACROSS);
  await check.answer(HOLDS);
  for (let i = 0; i < OPTIMISTIC_READ_CHANGES_MAX; i++) {
    await read.answer(readAt(5));
    await check.answer(verdictOf("changed"));
  }
  assertEquals(await peek(outcome), undefined);
});

Deno.test("a read with `since` reports failures, and checks only its absent keys", async () => {
  const command = txn(gets(["1a"]));
  const failed = evaluate(command, { 1: 5 });
  await failed.read.answer(OVERLOADED);
  assertEquals(await peek(failed.outcome), OVERLOADED);
  const present = evaluate(command, { 1: 5 });
  await present.read.answer(readAt(5, { revision: 5 }));
  assertEquals((await peek(present.outcome)).result.succeeded, true);
  const rows = [[HOLDS, true], [verdictOf("changed"), false], [verdictOf("fails"), false], [LOST]];
  for (const [response, succeeded] of rows) {
    const { check, read, outcome } = evaluate(command, { 1: 4 });
    await read.answer(readAt(5, undefined));
    assertEquals(check.open(), [[1, 4]]);
    await check.answer(response);
    const found = await peek(outcome);
    assertEquals(found.result?.succeeded ?? found, succeeded ?? LOST);
  }
});
