// Tests of range comparisons within one partition.

import { assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { hexFromBytes, utf8Bytes } from "../../src/base/bytes.ts";
import { containsKey, mergeRanges } from "../../src/base/key_ranges.ts";
import { Level, readEntryLevel } from "../../src/base/levels.ts";
import { HISTORY_BYTES_MAX } from "../../src/base/limits.ts";
import { hashTag, isWithinOneTag } from "../../src/base/slot.ts";
import { decodeEnvelope, encodeEnvelope, txnLimits } from "../../src/store/mod.ts";
import type { TxnCommand, TxnCompare } from "../../src/store/types.ts";
import { Driver, testSeed } from "./support.ts";

const range = (key: string, end: string): TxnCompare => ({ target: "range", key, end });
const read = (key: string, revision: number): TxnCompare => (
  { target: "revision", key, operator: "=", revision }
);

function txn(compares: TxnCompare[], limits = txnLimits()): TxnCommand {
  const put = { kind: "put", key: "z", value: utf8Bytes("v"), contentType: "text/plain" } as const;
  return { kind: "txn", compares, then: [put], else: [], onFailure: "undo", limits };
}

function evaluate(driver: Driver, command: TxnCommand) {
  const { result } = driver.apply(command);
  return result.kind === "txn" ? result.succeeded : result.kind;
}

Deno.test("a range comparison fails on a live key whose revision is not compared", () => {
  const driver = new Driver(Level.RangeComparisons);
  for (const key of ["a", "b", "c", "d"]) driver.put(key);
  assertEquals(evaluate(driver, txn([range("b", "d"), read("b", 2), read("c", 3)])), true);
  assertEquals(evaluate(driver, txn([range("b", "d"), read("b", 2)])), false);
  const exists = { target: "exists", key: "c", exists: true } as const;
  assertEquals(evaluate(driver, txn([range("b", "d"), read("b", 2), exists])), false);
  assertEquals(evaluate(driver, txn([range("a\0", "b"), range("c", "c\0")])), false);
  assertEquals(evaluate(driver, txn([range("a\0", "b"), range("c\0", "d")])), true);
});

Deno.test("a range comparison ignores expired keys, and counts them as work", () => {
  const driver = new Driver(Level.RangeComparisons);
  for (let i = 0; i < 10; i++) driver.put(`k${i}`, "v", { ttlMs: 10 });
  assertEquals(evaluate(driver, txn([range("k", "l")])), false);
  driver.advance(10);
  const limited = (workSizeBytesMax: number) => ({ ...txnLimits(), workSizeBytesMax });
  assertEquals(evaluate(driver, txn([range("k", "l")], limited(5139))), "txn-too-large");
  assertEquals(driver.store.get("z"), undefined);
  // Overlapping ranges visit each record once.
  assertEquals(evaluate(driver, txn(Array(32).fill(range("k", "l")), limited(5140))), true);
});

Deno.test("a range comparison keeps its encoding, at the level of batched transactions", () => {
  const command = { ...txn([range("a", "bc")]), then: [] };
  const entry = encodeEnvelope({ timeMs: 0, command });
  assertEquals(readEntryLevel(entry), Level.RangeComparisons);
  assertEquals(hexFromBytes(entry.subarray(-14)), "000100000000" + "06" + "000161" + "00026263");
  assertEquals(decodeEnvelope(entry).command, command);
});

const since = (revision: number, key = "k", end = "l") => ({ ...range(key, end), since: revision });

Deno.test("a range comparison with a revision fails after a write or deletion, but not an expiry", () => {
  const driver = new Driver(Level.Unattended);
  driver.put("k1");
  driver.put("k2", "v", { ttlMs: 10 });
  driver.put("l");
  assertEquals([1, 2].map((revision) => evaluate(driver, txn([since(revision)]))), [false, true]);
  driver.advance(10);
  driver.apply({ kind: "delete", key: "k2" });
  assertEquals(evaluate(driver, txn([since(2)])), true);
  assertEquals(evaluate(driver, txn([since(2), range("l", "m")])), false);
  driver.apply({ kind: "delete", key: "k1" });
  assertEquals(evaluate(driver, txn([since(2)])), false);
});

Deno.test("a range comparison with a revision fails once the history no longer reaches it", () => {
  const driver = new Driver(Level.Unattended);
  const value = "x".repeat(1024 * 1024);
  for (let i = 0; i <= HISTORY_BYTES_MAX / value.length; i++) driver.put("a", value);
  assertEquals(evaluate(driver, txn([since(0)])), false);
});

Deno.test("a range comparison with a revision has its own level, and keeps its encoding", () => {
  const command = { ...txn([since(2, "a", "bc")]), then: [] };
  const entry = encodeEnvelope({ timeMs: 0, command });
  assertEquals(readEntryLevel(entry), Level.Unattended);
  assertEquals(
    hexFromBytes(entry.subarray(-16)),
    "08" + "000161" + "00026263" + "4000000000000000",
  );
  assertEquals(decodeEnvelope(entry).command, command);
});

Deno.test("merged ranges are sorted, separate, and cover the same keys", async () => {
  const key = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 2 });
  const ranges = fc.array(fc.record({ start: key, end: key }));
  await fc.assert(
    fc.property(ranges, key, (ranges, key) => {
      const merged = mergeRanges(ranges);
      const covers = (all: typeof ranges) => all.some((one) => containsKey(one, key));
      return covers(merged) === covers(ranges) &&
        merged.every(({ start }, i) => i === 0 || merged[i - 1].end < start);
    }),
    { seed: testSeed() },
  );
});

Deno.test("a range is within one tag only if no key in it can have another", () => {
  assertEquals(hashTag("a{t}x"), "t");
  assertEquals(isWithinOneTag("a{t}x", "a{t}y"), true);
  assertEquals(isWithinOneTag("a{t}", "a{t~"), true);
  assertEquals(isWithinOneTag("a{t}", "a{t~\0"), false);
  assertEquals(isWithinOneTag("a{t}", "b{t}"), false);
  assertEquals(isWithinOneTag("a{}x", "a{}y"), false);
  assertEquals(isWithinOneTag("a", "b"), false);
});
