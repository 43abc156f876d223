// Tests prepares that use leases and range deletions.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Feature } from "../../src/base/levels.ts";
import { LIBRARIES_KEY } from "../../src/base/library_keys.ts";
import { LEASED_KEYS_MAX } from "../../src/base/limits.ts";
import { txnLimits } from "../../src/store/mod.ts";
import { scale } from "../support/scale.ts";
import { Driver, put, testSeed } from "./support.ts";

const PIN = { target: "exists", key: "name", exists: false };
const attempt = (number) => ({ node: "a", boot: 1, number });
const settle = (number = 1) => ({ kind: "settle", attempt: attempt(number), commits: true });
const txn = (then, compares = []) => ({ kind: "txn", compares, then, else: [] });
const attach = (key, lease) => ({ ...put(key), expiry: { kind: "lease", lease } });
const deleteRange = (start, end) => ({ kind: "deleteRange", start, end, isUntagged: true });

function prepare(then, compares = [], number = 1, limits = txnLimits()) {
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  const part = { ...txn(then, compares), limits };
  return { kind: "prepare", attempt: attempt(number), participants: [1, 2], txn: part, allowance };
}

/** Returns a store whose keys "a" and "b" are attached to lease 1, which "name" names. */
function setUp() {
  const driver = new Driver(Feature.anyKeys);
  const apply = (command) => driver.apply(command).result;
  apply(txn([{ kind: "grant", key: "name", ttlMs: 1000 }, attach("a", 0), attach("b", 0)]));
  return { driver, apply, listKeys: () => [..."abcd"].filter((key) => driver.store.get(key)) };
}

Deno.test("a lease that becomes due under a prepare ends with the commit", () => {
  const { driver, apply, listKeys } = setUp();
  assertEquals(apply(prepare([put("a"), attach("c", 1)], [PIN])).kind, "prepared");
  assertEquals(apply(txn([{ kind: "drop", key: "name", lease: 1 }])).kind, "busy");
  driver.advance(5000);
  driver.reload();
  assertEquals(apply(prepare([attach("d", 1)], [PIN], 2)).kind, "busy");
  assertEquals(apply(prepare([deleteRange("aa", "c")], [], 3)).kind, "busy");
  assertEquals(apply(settle()).succeeded, true);
  assertEquals(listKeys(), ["a"]);
});

Deno.test("a part cannot attach a key to a lease whose own key it does not lock", () => {
  const { veto } = setUp().apply(prepare([put("a"), attach("c", 1)]));
  assertEquals(veto, { kind: "txn-failed", operation: 1, error: "no-lease" });
});

Deno.test("an attachment commits although its quota was used up after the vote", () => {
  const { apply, listKeys } = setUp();
  assertEquals(apply(prepare([attach("c", 1)], [PIN])).kind, "prepared");
  apply(txn(Array.from({ length: LEASED_KEYS_MAX - 2 }, (_, i) => attach(`k${i}`, 1))));
  assertEquals(apply(txn([attach("d", 1)])).error, "too-many-leases");
  assertEquals([apply(settle()).succeeded, listKeys()], [true, ["a", "b", "c"]]);
});

Deno.test("prepared parts cannot attach many times the quota together", () => {
  const { driver, apply } = setUp();
  const half = (n) => Array.from({ length: LEASED_KEYS_MAX / 2 }, (_, i) => attach(`${n}/${i}`, 1));
  for (const n of [1, 2]) assertEquals(apply(prepare(half(n), [PIN], n)).kind, "prepared");
  driver.reload();
  assertEquals(apply(prepare([attach("c", 1)], [PIN], 3)).reason, "full");
  assertEquals(apply(prepare([put("d")], [], 4)).kind, "prepared");
  apply({ ...settle(), commits: false });
  assertEquals(apply(prepare([attach("c", 1)], [PIN], 5)).kind, "prepared");
});

Deno.test("a range deletion blocks readers and writers of its range, also after a snapshot", () => {
  const { driver, apply } = setUp();
  driver.put("c");
  const compared = { target: "range", key: "bb", end: "c" };
  assertEquals(apply(prepare([deleteRange("aa", "d")], [compared])).kind, "prepared");
  assertEquals(apply(prepare([put("z")], [], 2)).kind, "prepared");
  driver.reload();
  const blocked = [txn([{ kind: "get", key: "b" }]), txn([], [compared]), put("ab")];
  for (const command of blocked) assertEquals(apply(command).kind, "busy");
  for (const key of "ad") assertEquals(apply(put(key)).kind, "put");
  const scans = [{}, { reverse: true }, { start: "bb" }, { end: "b" }, { start: "d" }];
  assertEquals(
    scans.map((scan) =>
      driver.store.firstLockedIn({ start: "", end: "e", reverse: false, ...scan })
    ),
    ["b", "c", "c", undefined, undefined],
  );
  assertEquals(apply(settle()).results[0].deletedCount, 2);
  for (const command of blocked) assert(apply(command).kind !== "busy");
});

Deno.test("a range deletion spares the function libraries unless it starts among them", () => {
  const { driver, apply } = setUp();
  for (const key of [LIBRARIES_KEY, "s"]) driver.put(key);
  const count = (start) => apply(txn([deleteRange(start, "z")])).results[0].deletedCount;
  assertEquals([count("c"), count("c"), count(LIBRARIES_KEY)], [1, 0, 1]);
});

Deno.test("a transaction cannot pass over the same records again and again", () => {
  const vote = (count) => {
    const limits = { ...txnLimits(), workSizeBytesMax: 10_000 };
    return setUp().apply(prepare(Array(count).fill(deleteRange("a", "z")), [], 1, limits));
  };
  assertEquals([vote(2).kind, vote(500).veto.kind], ["prepared", "txn-too-large"]);
});

Deno.test("deleted keys count towards the part's share of the work limit", () => {
  const { apply } = setUp();
  apply(txn(Array.from({ length: 2000 }, (_, i) => put(`k${i}`))));
  assertEquals(apply(prepare([deleteRange("k", "l")])).veto.kind, "txn-too-large");
});

Deno.test("no entry after a yes vote changes the results of leases and range deletions", async () => {
  const key = fc.constantFrom(..."abcd");
  const operation = fc.oneof(
    key.map((key) => attach(key, 1)),
    key.map((key) => put(key, "v", { ttlMs: 500 })),
    key.map((key) => ({ ...put(key), expiry: { kind: "keep" } })),
    fc.tuple(key, key).map(([start, last]) => deleteRange(start, `${last}~`)),
  );
  const part = fc.array(operation, { minLength: 1, maxLength: 3 });
  const step = fc.oneof(
    part.map((then) => txn(then)),
    part.map((then) => prepare(then, [PIN], 2)),
    fc.constantFrom("renew", "drop").map((kind) => txn([{ kind, key: "name", lease: 1 }])),
    fc.constantFrom("expire", "clearStep").map((kind) => ({ kind, limit: 9 })),
    fc.constantFrom(settle(2), { kind: "clear", start: "", end: "" }),
  );
  const log = (maxLength) => fc.array(step, { maxLength, size: "max" });
  const property = fc.property(
    log(3),
    part,
    fc.subarray([PIN]),
    log(12),
    (before, then, pins, later) => {
      const [prompt, delayed] = [[], later].map((between) => {
        const { driver, apply } = setUp();
        for (const command of before) driver.apply(command, driver.timeMs + 200);
        if (apply(prepare(then, pins)).kind !== "prepared") return undefined;
        for (const command of between) driver.apply(command, driver.timeMs + 200);
        // Both commits get the same revision.
        driver.index = 999;
        return apply(settle());
      });
      assertEquals(delayed, prompt);
    },
  );
  await fc.assert(property, { seed: testSeed(), numRuns: scale(20, 300) });
});
