// Tests the policies of speculative execution at their bounds: load accounting, admission, time
// estimates, entry limits and the choice of a cheaper write.

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import * as limits from "../../src/base/limits.ts";
import { countBatch } from "../../src/redis/execution/batch_load.ts";
import { asBlindWrites, markAtomic } from "../../src/redis/execution/blind_writes.ts";
import { timeCommit } from "../../src/redis/execution/commit_timing.ts";
import { DrainDetector } from "../../src/redis/execution/drain_detector.ts";
import { checkEntryLimits } from "../../src/redis/execution/entry_limits.ts";
import { FetchedValues } from "../../src/redis/execution/fetched_values.ts";
import { LeaderClock } from "../../src/redis/execution/leader_clock.ts";
import { LongTurns } from "../../src/redis/execution/long_turns.ts";
import { MissingKeys, ReadTracker, type Source } from "../../src/redis/execution/read_tracker.ts";
import { RecentKeys } from "../../src/redis/execution/recent_keys.ts";
import type { BatchResult } from "../../src/redis/execution/speculative_batch.ts";
import { partialWrite } from "../../src/redis/execution/suffix_writes.ts";
import { Deadline, LimitExceeded } from "../../src/redis/lua/limits.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import type { AppliedState } from "../../src/node/service.ts";
import type { PutOperation, RecordView, TxnOperation } from "../../src/store/types.ts";
import { failureOf } from "../http/fake_node.ts";
import { settle, SteppedClock } from "./stepped_clock.ts";

const AT = { appliedIndex: 9, timeMs: 100 };

function record(key: string, more: Partial<RecordView> = {}): RecordView {
  const metadata = { contentType: "x", revision: 1, createRevision: 1, expiresAtMs: undefined };
  return { key, value: "abc", ...metadata, ...more };
}

function put(more: Partial<PutOperation> = {}): PutOperation {
  return { kind: "put", key: "k", value: new Uint8Array(1), contentType: "x", ...more };
}

function toSource(...records: RecordView[]): Map<string, RecordView> {
  return new Map(records.map((one) => [one.key, one]));
}

Deno.test("a batch counts each read, and each write that its log entry does not show", () => {
  const counted: string[] = [];
  const load = {
    countRead: (key: string) => void counted.push(`read ${key}`),
    countMergedWrite: (key: string) => void counted.push(`write ${key}`),
  } as unknown as Source["load"];
  const readSet = new ReadTracker({ has: () => true, get: () => undefined, load }, AT, true);
  for (const key of ["k", "source", "undeclared"]) readSet.get(key);
  const commands = [["k"], ["k"], ["k", "source"], ["k"]].map((keys) => ({ keys }));
  const result = { writers: [true, false, true, true], operations: [put()] };
  countBatch(commands, result as unknown as BatchResult, readSet);
  assertEquals(counted, ["read k", "write k", "read source", "write k", "read undeclared"]);
});

Deno.test("a key stays recent for a fixed time, and the oldest key makes room", () => {
  const clock = new SteppedClock();
  const keys = new RecentKeys<number>(clock);
  keys.set("a", 1);
  clock.nowMs = limits.REDIS_CONTENDED_MS - 1;
  assertEquals([keys.get("a"), keys.isEmpty], [1, false]);
  clock.nowMs++;
  assertEquals(keys.get("a"), undefined);
  keys.set("b", 1);
  keys.delete("b");
  assertEquals(keys.isEmpty, true);
  for (let i = 0; i < limits.REDIS_CONTENDED_KEYS_MAX; i++) keys.set(`${i}`, i);
  keys.set("0", 0);
  assertEquals(keys.get("1"), 1);
  keys.set("new", 1);
  assertEquals(["0", "1", "2"].map((key) => keys.get(key)), [0, undefined, 2]);
});

Deno.test("the leader's time is extrapolated, never moves the local time back, and goes stale", () => {
  const clock = new SteppedClock();
  const leader = new LeaderClock(clock);
  assertEquals([leader.isStale, leader.correct(5)], [true, 5]);
  clock.nowMs = 50;
  leader.set(1000);
  clock.nowMs += 10_000;
  assertEquals([leader.isStale, leader.correct(5), leader.correct(12_000)], [
    false,
    11_000,
    12_000,
  ]);
  clock.nowMs += 0.5;
  assertEquals([leader.isStale, leader.correct(5)], [true, 11_000]);
});

Deno.test("a commit is timed for the first wide gap between expiries, or the widest in reach", () => {
  // The attempt is ready at partition time 1100, and wants a gap of 10 ms.
  const missed = { runningMs: 40, sentMs: 20, roundTripMs: 4, committedAtMs: 1020 };
  const dense = Array.from({ length: 400 }, (_, i) => 1102 + 2 * i);
  const cases: [number[], number, number][] = [
    [[], 1100, 105],
    [[1000, 1100, 1110], 1100, 105],
    [[1200, 1109, 1104], 1109, 114],
    [dense, 1100, 101],
    [dense.filter((timeMs) => timeMs !== 1602), 1600, 602],
    [dense.filter((timeMs) => timeMs !== 1604), 1100, 101],
  ];
  for (const [expiriesMs, expiredByMs, sendAtMs] of cases) {
    assertEquals(timeCommit({ ...missed, expiriesMs }, 50), { expiredByMs, sendAtMs });
  }
});

Deno.test("long requests are admitted within the limits of the node and of each token", async () => {
  const clock = new SteppedClock();
  const turns = new LongTurns(clock);
  const admitted: number[] = [];
  const tickets = ["a", "a", "a", "b", "b", "c"].map(async (owner, i) => {
    const leave = await turns.admit(owner, 100);
    if (leave !== undefined) admitted.push(i);
    return leave;
  });
  await settle();
  assertEquals([admitted, turns.size, clock.timerCount], [[0, 1, 3, 4], 6, 2]);
  (await tickets[3])!();
  await clock.advance(100);
  assertEquals([admitted, await tickets[2], turns.size], [[0, 1, 3, 4, 5], undefined, 4]);

  const anonymous = new LongTurns(clock);
  for (let i = 0; i <= limits.REDIS_LONG_REQUESTS_MAX; i++) void anonymous.admit(undefined, 100);
  assertEquals(clock.timerCount, 1);
});

Deno.test("one long request runs in each turn of the event loop", async () => {
  const clock = new SteppedClock();
  const turns = new LongTurns(clock);
  const ran: number[] = [];
  for (const i of [0, 1]) void turns.awaitTurn().then(() => ran.push(i));
  await settle();
  await clock.advance();
  assertEquals(ran, [0]);
  await clock.advance();
  assertEquals(ran, [0, 1]);
});

Deno.test("a batch drains if each of its writers removes something, or only marks jobs", () => {
  type Step = (detector: DrainDetector) => void;
  const extent = (count: number, added?: number) => ({ count, added });
  const lockOf = (sizeBytes: number): Step => (detector) =>
    detector.noteOperation(
      put({ value: new Uint8Array(sizeBytes - 1), expiry: { kind: "after", ttlMs: 1 } }),
    );
  const steps: Record<string, Step> = {
    put: (detector) => detector.noteOperation(put()),
    delete: (detector) => detector.noteOperation({ kind: "delete", key: "k" }),
    lock: lockOf(limits.CLAIM_SIZE_BYTES_MAX),
    largeLock: lockOf(limits.CLAIM_SIZE_BYTES_MAX + 1),
    read: (detector) => detector.noteListRead(2),
    mark: (detector) => detector.noteChange("set", extent(3), extent(4)),
    unmark: (detector) => detector.noteChange("set", extent(4), extent(3)),
    push: (detector) => detector.noteChange("list", extent(3), extent(4)),
    replace: (detector) => detector.noteChange("set", extent(3), extent(3)),
    ack: (detector) => detector.noteChange("stream", extent(3, 5), extent(3, 5)),
    addAndTrim: (detector) => detector.noteChange("stream", extent(3, 5), extent(2, 6)),
    end: (detector) => detector.endRequest(),
  };
  const isDraining = (names: string) => {
    const detector = new DrainDetector();
    for (const name of names.split(" ")) steps[name](detector);
    return detector.isDraining;
  };
  const draining = ["read", "delete put", "unmark push", "ack", "lock read mark mark"]
    .concat("delete put end read", "delete end lock read mark");
  const growing = ["put", "replace", "addAndTrim", "lock read", "read mark", "largeLock read mark"]
    .concat("lock lock read mark", "lock read mark mark mark", "lock read mark push")
    .concat("put end delete", "delete end put", "read end lock mark", "lock delete end read mark");
  assertEquals(draining.filter((names) => !isDraining(names)), []);
  assertEquals(growing.filter(isDraining), []);
});

Deno.test("a transaction may fill a log entry exactly, in each of its partitions", () => {
  const check = (writeCount: number, readCount: number, isLarge: boolean, farCount = 0) => {
    const operations = Array<TxnOperation>(writeCount).fill({ kind: "delete", key: "k" })
      .fill({ kind: "delete", key: "far" }, 0, farCount);
    const compare = { target: "revision", key: "k", operator: "=", revision: 0 } as const;
    const keyspace = { homeOf: (key: string) => key.length, supportsLargeEntries: () => isLarge };
    return checkEntryLimits(operations, Array(readCount).fill(compare), { keyspace, partition: 1 })
      ?.text;
  };
  for (
    const [writesMax, readsMax, isLarge, where] of [
      [limits.TXN_OPERATIONS_MAX, limits.TXN_COMPARES_MAX, false, "feature level"],
      [limits.TXN_ENTRY_OPERATIONS_MAX, limits.TXN_ENTRY_COMPARES_MAX, true, "in each partition"],
    ] as const
  ) {
    assertEquals(check(writesMax, readsMax, isLarge), undefined);
    assertStringIncludes(check(writesMax + 1, 0, isLarge)!, where);
    assertStringIncludes(check(0, readsMax + 1, isLarge)!, where);
  }
  assertEquals(check(limits.TXN_ENTRY_OPERATIONS_MAX + 1, 0, true, 1), undefined);
});

Deno.test("only unconditional puts and deletes of single commands become blind writes", () => {
  const remove = { kind: "delete", key: "k" } as const;
  const blind = [put({ expiry: { kind: "after", ttlMs: 5 } }), put({ expiry: { kind: "none" } })];
  const { key, value, contentType } = put();
  assertEquals(asBlindWrites([...blind, remove]), [
    { command: { kind: "put", key, value, contentType, ttlMs: 5 } },
    { command: { kind: "put", key, value, contentType, ttlMs: undefined } },
    { command: remove },
  ]);
  const others: TxnOperation[] = [
    put({ previous: true }),
    put({ expiry: { kind: "keep" } }),
    put({ expiry: { kind: "at", timeMs: 5 } }),
    { ...remove, previous: true },
    { kind: "get", key },
    markAtomic(put()),
    markAtomic(remove),
  ];
  for (const operation of others) assertEquals(asBlindWrites([remove, operation]), undefined);
});

Deno.test("a document is spliced if it is long and keeps at least its first half", () => {
  const length = limits.REDIS_SUFFIX_LENGTH_MIN;
  const [contentType, expiry] = [CONTENT_TYPES.list, { kind: "keep" } as const];
  const whole = put({ contentType, expiry });
  const write = (old: string, next: string, lengthMax = Infinity) =>
    partialWrite(
      whole,
      record("k", { value: old, contentType }),
      record("k", { value: next, contentType }),
      lengthMax,
    );
  const splice = (offset: number, text: string) =>
    ({
      kind: "splice",
      key: "k",
      offset,
      bytes: bytesFromLatin1(text),
      contentType,
      expiry,
    }) as const;
  const [a, b] = ["a", "b"].map((sign) => (count: number) => sign.repeat(count));
  const half = length / 2;
  assertEquals(write(a(length), a(length) + "b", length), splice(length, "b"));
  assertEquals(write(a(length), a(length) + "b", length - 1), whole);
  assertEquals(write(a(length), a(length)), splice(length - 1, "a"));
  assertEquals(write(a(length - 1), a(length - 1)), whole);
  assertEquals(write(a(length), a(half) + b(half)), splice(half, b(half)));
  assertEquals(write(a(length), a(half - 1) + b(half + 1)), whole);
  const padding = " ".repeat(length / 8);
  assertEquals(write(a(length + padding.length), a(length)), splice(length - 1, "a" + padding));
  assertEquals(write(a(length + padding.length + 1), a(length)), whole);
});

Deno.test("a read set treats a key as absent from the moment it expires", () => {
  const source = toSource(
    record("due", { expiresAtMs: 100 }),
    record("live", { expiresAtMs: 101 }),
  );
  const readSet = new ReadTracker(source, AT, true);
  for (let i = 0; i < 2; i++) assertEquals(readSet.get("live"), source.get("live"));
  assertEquals([readSet.needsLogEntry, readSet.sizeBytes], [false, 3]);
  assertEquals(readSet.get("due"), undefined);
  assertEquals([readSet.needsLogEntry, readSet.sizeBytes, readSet.expiriesMs], [true, 3, [101]]);
  assertEquals([readSet.hasExpiryBy(100), readSet.hasExpiryBy(101)], [false, true]);
  assertEquals(readSet.seen().keys, [{ key: "live", revision: 1 }, { key: "due", revision: 0 }]);
});

Deno.test("a read set reports the keys that it lacks, and those that have changed since", () => {
  const earlier = new ReadTracker(toSource(record("a"), record("b"), record("c")), AT, true);
  const missing = assertThrows(() => earlier.need(["a", "x", "y", "x"]), MissingKeys);
  assertEquals(missing.keys, ["x", "y"]);
  for (const key of ["a", "b", "c"]) earlier.get(key);
  const later = new ReadTracker(
    toSource(record("a"), record("b", { revision: 2 })),
    AT,
    true,
    true,
  );
  for (const key of ["a", "b", "x"]) later.get(key);
  assertEquals([earlier.changedIn(later), [...later.guessed]], [["b"], ["x"]]);
});

Deno.test("cold values are fetched a batch at a time, within a deadline and a total size", async () => {
  const requests: (readonly string[])[] = [];
  let revision = 1;
  const state = {
    coldSizeBytes: (key: string) =>
      key === "huge" ? limits.VALUE_SCOPE_BYTES_MAX : limits.REDIS_BATCH_SIZE_BYTES_MAX / 2,
    metadata: (key: string) => record(key, { value: "", revision, expiresAtMs: 7 }),
    fetch: (keys: readonly string[]) => {
      requests.push(keys);
      if (keys.includes("moved")) return Promise.resolve(failureOf("not-leader"));
      const isBad = keys.includes("bad");
      return Promise.resolve(isBad ? failureOf("timeout") : keys.map((key) => record(key)));
    },
  } as unknown as AppliedState;
  const values = new FetchedValues(10);
  for (
    const [keys, nowMs, code, expected] of [
      ["a b c", 9, undefined, ["a b"]],
      ["c", 10, "unavailable", []],
      ["d bad", 0, undefined, ["d bad", "d"]],
      ["bad", 0, "timeout", ["bad"]],
      ["moved", 0, undefined, ["moved"]],
      ["huge", 0, "read-too-large", []],
    ] as const
  ) {
    assertEquals((await values.fetch(state, keys.split(" "), nowMs))?.code, code, keys);
    assertEquals(requests.splice(0).map((request) => request.join(" ")), [...expected]);
  }
  assertEquals(values.find(state, "a"), record("a", { expiresAtMs: 7 }));
  assertEquals(values.find(state, "c"), undefined);
  revision++;
  assertEquals(values.find(state, "a"), undefined);
});

Deno.test("a library call's deadline needs both elapsed time and CPU time, if that is known", () => {
  const clock = new SteppedClock();
  let cpuSeconds = 5;
  const [blind, measured] = [{ clock }, { clock, cpuSeconds: () => cpuSeconds }]
    .map((options) => new Deadline(options));
  clock.nowMs = limits.REDIS_SCRIPT_MS_MAX / 2;
  blind.check();
  clock.nowMs *= 2;
  assertThrows(() => blind.check(), LimitExceeded);
  measured.check();
  cpuSeconds++;
  measured.check();
  clock.nowMs *= 2;
  assertThrows(() => measured.check(), LimitExceeded);
});
