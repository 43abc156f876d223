// Example-based tests of commands, conditions, transactions and scans. `invariants_long_test.ts`
// covers the invariants, and `model_long_test.ts` covers random combinations.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { CodecError } from "../../src/base/codec.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { Level } from "../../src/base/levels.ts";
import {
  EDIT_CHANGES_AT_ONCE_MAX,
  HEAP_PAGE_SIZE_BYTES_MIN,
  HISTORY_EVENTS_MAX,
} from "../../src/base/limits.ts";
import type { Condition, TxnCompare } from "../../src/store/mod.ts";
import { largeTest } from "../support/scale.ts";
import { Driver, put } from "./support.ts";
import { scanStore } from "./scan.ts";
import {
  after,
  editOf,
  entryOf,
  grantOf,
  moveOf,
  prepareOf,
  putOf,
  run,
  SET,
  txn,
} from "./builders.ts";
import { TieredDriver } from "./cold/support.ts";
import { FILED } from "./cold/fixtures.ts";
import { eventsAfter } from "./events.ts";

const absent: Condition = { kind: "absent" };
const present: Condition = { kind: "present" };
const at = (revision: number): Condition => ({ kind: "revision", revision });

Deno.test("Store.apply() creates, replaces, deletes, and reports revisions", () => {
  const driver = new Driver();
  assertEquals(driver.put("a", "1").result, { kind: "put", created: true, revision: 1 });
  assertEquals(driver.put("a", "2").result, { kind: "put", created: false, revision: 2 });
  assertEquals(driver.store.get("a")?.value, "2");
  assertEquals(driver.store.get("a")?.createRevision, 1);
  assertEquals(driver.apply({ kind: "delete", key: "a" }).result, { kind: "deleted", revision: 3 });
  assertEquals(driver.apply({ kind: "delete", key: "a" }).result, { kind: "not-found" });
  assertEquals(driver.store.get("a"), undefined);
  driver.put("a", "3");
  assertEquals(driver.store.get("a")?.createRevision, 5);
});

Deno.test("Store.apply() evaluates every condition against the live record", () => {
  const driver = new Driver();
  const tried = (condition: Condition) => driver.put("a", "1", { condition }).result;
  assertEquals(tried(present), { kind: "condition-failed", revision: 0 });
  assertEquals(tried(at(0)), { kind: "condition-failed", revision: 0 });
  assertEquals(tried(absent).kind, "put");
  assertEquals(tried(absent), { kind: "condition-failed", revision: 3 });
  assertEquals(tried(at(1)), { kind: "condition-failed", revision: 3 });
  assertEquals(tried(at(3)).kind, "put");
  const removal = (condition: Condition) =>
    driver.apply({ kind: "delete", key: "a", condition }).result;
  assertEquals(removal(at(3)), { kind: "condition-failed", revision: 6 });
  assertEquals(removal(at(6)).kind, "deleted");
  assertEquals(removal(present), { kind: "condition-failed", revision: 0 });
});

Deno.test("Store.apply() changes nothing and emits no event if a condition fails", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: 100 });
  const before = driver.store.get("a");
  driver.put("a", "2", { condition: absent });
  assertEquals(driver.lastEvents(), []);
  driver.apply({ kind: "touch", key: "a", condition: at(9) });
  driver.apply({ kind: "delete", key: "a", condition: at(9) });
  assertEquals(driver.store.get("a"), before);
});

Deno.test("touch changes the TTL and the revision, and keeps the value", () => {
  const driver = new Driver();
  driver.put("a", "1", { ttlMs: 100 }, 1000);
  const touched = driver.apply({ kind: "touch", key: "a", ttlMs: 500 }, 1050).result;
  assertEquals(touched, { kind: "touched", revision: 2 });
  const { value, expiresAtMs, revision, createRevision } = driver.store.get("a")!;
  assertEquals([value, expiresAtMs, revision, createRevision], ["1", 1550, 2, 1]);
  driver.apply({ kind: "touch", key: "a" });
  assertEquals(driver.store.get("a")?.expiresAtMs, undefined);
  assertEquals(driver.apply({ kind: "touch", key: "b" }).result, { kind: "not-found" });
});

Deno.test("txn executes one branch in order, at a single revision", () => {
  const driver = new Driver();
  driver.put("{t}a", "1");
  const compares: TxnCompare[] = [
    { target: "value", key: "{t}a", operator: "=", value: utf8Bytes("1") },
  ];
  const applied = driver.apply({
    kind: "txn",
    compares,
    then: [
      { kind: "put", key: "{t}b", value: utf8Bytes("2"), contentType: "text/plain" },
      { kind: "get", key: "{t}b" },
      { kind: "deleteRange", start: "{t}a", end: "{t}b" },
      { kind: "get", key: "{t}a" },
      { kind: "delete", key: "{t}a" },
    ],
    else: [{ kind: "delete", key: "{t}b" }],
  });
  assert(applied.result.kind === "txn");
  assertEquals(applied.result.succeeded, true);
  const record = driver.store.get("{t}b");
  assertEquals(applied.result.results, [
    { kind: "put", created: true, revision: 2 },
    { kind: "get", revision: 2, record: record! },
    { kind: "deleteRange", deletedCount: 1 },
    { kind: "get", revision: 0 },
    { kind: "delete", deleted: false, revision: 2 },
  ]);
  assertEquals(driver.lastEvents(), ["put {t}b", "delete {t}a"]);
  const second = driver.apply({
    kind: "txn",
    compares,
    then: [],
    else: [{ kind: "delete", key: "{t}b" }],
  });
  assert(second.result.kind === "txn" && !second.result.succeeded);
  assertEquals(driver.store.size, 0);
});

Deno.test("txn compares an absent key as revision 0, and its value as unequal to everything", () => {
  const driver = new Driver();
  driver.put("a", "m");
  const holds = (compare: TxnCompare) => {
    const { result } = driver.apply({ kind: "txn", compares: [compare], then: [], else: [] });
    assert(result.kind === "txn");
    return result.succeeded;
  };
  const value = (key: string, operator: "=" | "!=" | "<" | ">", text: string) =>
    holds({ target: "value", key, operator, value: utf8Bytes(text) });
  assertEquals(["=", "!=", "<", ">"].map((one) => value("no", one as "=", "")), [
    false,
    true,
    false,
    false,
  ]);
  assertEquals(
    [value("a", "<", "n"), value("a", ">", "mm"), value("a", ">", "")],
    [true, false, true],
  );
  const revision = (key: string, operator: "=" | "<", expected: number) =>
    holds({ target: "createRevision", key, operator, revision: expected });
  assertEquals(
    [revision("no", "=", 0), revision("a", "=", 1), revision("a", "<", 1)],
    [true, true, false],
  );
});

largeTest(
  "absentSince distinguishes a key that stayed absent from one that was created and deleted",
  () => {
    const driver = new Driver(Level.Absences);
    const holds = (key: string, revision: number) => {
      const compares = [{ target: "absentSince", key, revision }] as const;
      const { result } = driver.apply({ kind: "txn", compares, then: [], else: [] });
      return result.kind === "txn" && result.succeeded;
    };
    driver.put("old", "1", { ttlMs: 5 });
    driver.put("lock", "1");
    driver.apply({ kind: "delete", key: "lock" });
    assertEquals([1, 2, 3].map((revision) => holds("lock", revision)), [false, true, true]);
    assertEquals(holds("loch", 0), true);
    assertEquals(holds("old", 3), false, "the key exists");
    driver.advance(5);
    assertEquals(holds("old", 3), true);
    driver.reload();
    assertEquals([holds("lock", 1), holds("lock", 2)], [false, true]);
    for (let i = 0; i <= HISTORY_EVENTS_MAX; i++) driver.put("other");
    assertEquals(holds("lock", 2), false, "the history does not reach back far enough");
    assertEquals(holds("lock", driver.index), true);
  },
);

Deno.test("a scan returns [start, end) in byte order, or its reverse", () => {
  const driver = new Driver();
  const keys = ["\x00", "a", "aa", "b", "\x7f", "\x80", "\xff", "\xff\xff"];
  for (const key of [...keys].reverse()) driver.put(key);
  const scan = (start: string, end?: string, reverse?: boolean) =>
    [...scanStore(driver.store, start, end, reverse)].map((record) => record.key);
  assertEquals(scan(""), keys);
  assertEquals(scan("", undefined, true), [...keys].reverse());
  assertEquals(scan("aa", "\x80"), ["aa", "b", "\x7f"]);
  assertEquals(scan("aa", "\x80", true), ["\x7f", "b", "aa"]);
  assertEquals(scan("aa", "aaa", true), ["aa"]);
  assertEquals(scan("b", "b"), []);
  assertEquals(scan("c", "b", true), []);
  assertEquals([...scanStore(new Driver().store, "", "z", true)], []);
});

Deno.test("a scan of a frozen store sees the state at the time of the call, not of the first iteration", () => {
  const driver = new Driver();
  driver.put("a", "1");
  const scan = scanStore(driver.store);
  driver.put("a", "2");
  driver.put("b", "2");
  assertEquals([...scan].map((record) => record.value), ["1"]);
});

Deno.test("Store.listen() is called with every event, in order", () => {
  const driver = new Driver();
  const heard: unknown[] = [];
  driver.store.listen((event) => heard.push(event));
  driver.put("a", "1", { ttlMs: 10 });
  driver.put("a", "2", {}, 10);
  driver.apply({ kind: "delete", key: "a" });
  assertEquals(heard, eventsAfter(driver.store, { revision: 0, subIndex: 0 }, 10));
  driver.store.listen(undefined);
  driver.put("a", "3");
  assertEquals(heard.length, 4);
});

Deno.test("Store.apply() rejects an already applied index and a malformed entry", () => {
  const driver = new Driver();
  driver.put("a");
  assertThrows(
    () => driver.store.applyEnvelope(1, { timeMs: 0, command: put("a") }),
    InvariantError,
  );
  assertThrows(() => driver.store.apply(2, new Uint8Array(20)), CodecError);
});

Deno.test("a store's sizes follow its values into the cold tier", () => {
  const driver = new TieredDriver();
  const { store } = driver;
  const observe = () => [store.hasColdValues, store.coldBytes, store.evictableBytes];
  driver.apply(put("a", FILED));
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 9 });
  assertEquals(observe(), [false, 0, HEAP_PAGE_SIZE_BYTES_MIN]);
  driver.evict();
  assertEquals(observe(), [true, 41, 0]);
  assertEquals(
    [store.sizeBytes, store.dataBytes],
    [store.hotBytes + store.coldIndexBytes, store.sizeBytes + 41],
  );
});

Deno.test("nothing is evictable below level Tiering", () => {
  const driver = new TieredDriver(Level.Tiering - 1);
  driver.apply(put("a", FILED));
  driver.spill();
  assertEquals([driver.store.evictableBytes, driver.store.cold.size], [0, 0]);
});

Deno.test("live records count as historic only once the partition is tiered", () => {
  const driver = new Driver(Level.Tiering);
  driver.put("a");
  assertEquals(driver.store.historicBytes, 0);
  driver.apply({ kind: "markTiered" });
  assert(driver.store.historicBytes > 0);
});

Deno.test("a leader's clock step is awaited only with leases, until its first entry", () => {
  const driver = new Driver(Level.Leases);
  driver.put("a");
  assert(!driver.store.awaitsStep(2));
  run(driver, [grantOf("name", 9)]);
  assertEquals([1, 2].map((term) => driver.store.awaitsStep(term)), [false, true]);
});

Deno.test("a collection's lists are returned until it expires, and frozen lists never change", () => {
  const driver = new Driver(Level.LargeCollections);
  const { store } = driver;
  run(driver, [{ ...editOf("a", SET, '["x"]'), expiry: after(10) }]);
  const frozen = store.frozenLists("a");
  run(driver, [editOf("a", SET, '["y"]', false)]);
  assertEquals([frozen[0].size, store.lists("a")[0].size], [1, 2]);
  driver.advance(10);
  assertEquals(
    [store.lists("a"), store.frozenLists("a"), store.isLong("a")],
    [undefined, undefined, true],
  );
});

Deno.test("the count of reaped keys survives a snapshot that replaces the state", () => {
  const driver = new Driver();
  for (const ttlMs of [10, 20]) driver.put(`${ttlMs}`, "v", { ttlMs });
  driver.apply({ kind: "expire", limit: 9 }, 10);
  const state = driver.store.freeze();
  driver.store.replace(state);
  driver.store.replace(state);
  assertEquals(driver.store.expiryCounts, { expiringKeys: 1, expiredKeys: 1 });
  assertEquals(driver.store.get("20").value, "v");
});

Deno.test("a prepare that was decoded ahead is decoded again if the state has moved on", () => {
  const { store } = new Driver(Level.Reservations);
  const entry = entryOf(prepareOf(1, txn([putOf("a", "v".repeat(3 * EDIT_CHANGES_AT_ONCE_MAX))])));
  store.precompute(entry);
  store.applyEnvelope(1, { timeMs: 50, command: { kind: "time" } });
  store.apply(2, entry);
  assertEquals(store.transactions.oldest.envelope.timeMs, 50);
});

Deno.test("an entry that was decoded ahead is never applied in place of another", () => {
  const { store } = new Driver(Level.Reservations);
  store.precompute(
    entryOf(txn([moveOf("x", "y"), putOf("a", "v".repeat(3 * EDIT_CHANGES_AT_ONCE_MAX))])),
  );
  store.apply(1, entryOf(put("b")));
  assertEquals([store.get("a"), store.size], [undefined, 1]);
});
