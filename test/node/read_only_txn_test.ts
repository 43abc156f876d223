// Tests of read-only transactions that are validated without a log entry or locks.

import { assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { readAndValidate } from "../../src/node/routing/optimistic_read.ts";
import { evaluateReadOnly } from "../../src/node/routing/read_only_txn.ts";
import { Driver } from "../store/support.ts";

const OPTIONS = { forward: "forward", timeoutMs: 1000 };
const range = (key, end) => ({ target: "range", key, end });
const revision = (key, revision) => ({ target: "revision", key, operator: "=", revision });
const gets = (keys) => keys.map((key) => ({ kind: "get", key }));

/**
 * Creates two partitions, in which a key's first digit is its partition. `aroundRead` runs just
 * before and after each read of keys. Nothing can write through these dependencies.
 */
function setUp(aroundRead = () => {}, level = Level.RangeComparisons) {
  const drivers = [new Driver(level), new Driver(level)];
  for (const [i, driver] of drivers.entries()) driver.put(`${i}a`, `v${i}`);
  let calls = 0;
  const service = {
    partitionOf: (key) => Number(key[0]),
    dataPartitions: () => [0, 1],
    levelOf: () => level,
    readMany(partition, query) {
      aroundRead(drivers, calls++);
      const { store, index: appliedIndex, timeMs } = drivers[partition];
      const read = { ok: true, partition, appliedIndex, timeMs, ...store.readMany(query) };
      aroundRead(drivers, calls++);
      return Promise.resolve(read);
    },
    validateReadSet: (partition, seen) =>
      Promise.resolve({ ok: true, unchanged: drivers[partition].store.isUnchanged(seen) }),
    readSnapshot: (keys, options) => readAndValidate(deps, keys, options),
  };
  const read = (_kind, partition, query) => {
    const { store, index: appliedIndex } = drivers[partition];
    return Promise.resolve({ ok: true, verdict: store.check(query), appliedIndex });
  };
  const deps = { clock: { monotonicMs: () => 0 }, service, router: { read } };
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
  assertEquals([await run([revision("0a", 1)], ["0a", "0b"]), reads()], [
    [true, "v0", undefined],
    1,
  ]);
});

Deno.test("a range that keeps changing never falls back to locks, but plain keys do", async () => {
  const { run } = setUp(([first], call) => {
    if (call % 2 === 0) first.put("0b");
    else first.apply({ kind: "delete", key: "0b" });
  });
  assertEquals(await run([range("0b", "0c")], ["1a"]), ["unavailable", "none"]);
  assertEquals(await run([revision("0b", 0)], ["1a"]), undefined);
});

Deno.test("below level 20, no check is sent to a leader that may not know it", async () => {
  const { run } = setUp(undefined, Level.RevisionFloor);
  assertEquals(await run([revision("0a", 1)], ["1a"]), undefined);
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
  const old = setUp(undefined, Level.RevisionFloor);
  assertEquals(await old.run([], ["0a"], [], since), ["feature-level", "none"]);
});

Deno.test("an index that the partition has not reached proves nothing about its keys", async () => {
  const { drivers: [first], run } = setUp();
  const since = { 0: first.index + 100 };
  first.put("0a", "changed");
  for (const key of ["0a", "0absent"]) assertEquals(await run([], [key], [], since), [false], key);
});
