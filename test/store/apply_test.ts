// Tests how entries are applied: the fast path of batched entries, and maintenance commands.

import { assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { Level } from "../../src/base/levels.ts";
import { TXN_READ_SIZE_BYTES_MAX, TXN_WORK_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { txnLimits } from "../../src/store/commands/limits.ts";
import { Store } from "../../src/store/store.ts";
import { joinMembers } from "../../src/store/txn/batch.ts";
import { ALLOWANCE, batchOf, deleteOf, entryOf, prepareOf, touchOf, txn } from "./builders.ts";
import { FILED, spilled } from "./cold/fixtures.ts";
import { bareKey, Driver, put } from "./support.ts";
import { eventsAfter } from "./events.ts";
import { times } from "../support/arrays.ts";

const resultsOf = (results) => times(results.length, (i) => results.at(i).result);
const created = (revision) => ({ kind: "put", created: true, revision });

Deno.test("the fast path reaps a key exactly at its expiry, before it writes or deletes it", () => {
  const applyAt = (timeMs) => {
    const driver = new Driver(Level.BatchedEntries);
    for (const key of "ab") driver.put(key, "v", { ttlMs: 10 });
    const entry = batchOf(entryOf(put("a"), timeMs), entryOf(deleteOf("b"), timeMs));
    const results = resultsOf(driver.store.applyBatched(++driver.index, entry, true));
    return [results, driver.lastEvents(), driver.store.get("a").createRevision];
  };
  const live = [{ ...created(3), created: false }, { kind: "deleted", revision: 3 }];
  assertEquals(applyAt(9), [live, ["put a", "delete b"], 1]);
  assertEquals(applyAt(10), [
    [created(3), { kind: "not-found" }],
    ["expire a", "put a", "expire b"],
    3,
  ]);
});

Deno.test("the fast path replaces and deletes cold keys without reading their values", () => {
  const driver = spilled(
    ...[..."abcd"].map((key, i) => put(key, FILED, { ttlMs: i < 2 ? 11 : 10 })),
  );
  const writes = [put("a"), deleteOf("b"), put("c"), deleteOf("d")].map((one) => entryOf(one, 10));
  assertEquals(resultsOf(driver.applyEntry(batchOf(...writes))), [
    { ...created(6), created: false },
    { kind: "deleted", revision: 6 },
    created(6),
    { kind: "not-found" },
  ]);
  const { store } = driver;
  assertEquals(
    [store.get("a").createRevision, store.get("c").createRevision, store.size],
    [1, 6, 2],
  );
});

Deno.test("a batched entry collects no results unless they are needed", () => {
  const store = new Store();
  const entry = batchOf(entryOf(put("a")), entryOf(put("b"), 0, bareKey("k")));
  assertEquals([store.applyBatched(1, entry, false).length, store.size], [0, 2]);
});

Deno.test("a batched entry must hold exactly its declared number of writes", () => {
  const entry = batchOf(entryOf(put("a")), entryOf(put("b")));
  for (const count of [1, 3]) {
    assertThrows(() => new Store().applyBatched(1, entry.with(3, count), true), InvariantError);
  }
});

Deno.test("a partition is marked as tiered only from level Tiering", () => {
  for (const level of [Level.Tiering - 1, Level.Tiering]) {
    const driver = new Driver(level);
    driver.apply({ kind: "markTiered" });
    assertEquals(driver.store.isTiered, level === Level.Tiering);
  }
});

Deno.test("a deadline moves without a new revision, unless its key has changed, expired or is locked", () => {
  const driver = new Driver(Level.OneCluster);
  const keys = ["held", "changed", "expired", "locked", "lasting"];
  const deadlines = keys.map((key) => {
    driver.put(key, "v", key === "lasting" ? {} : { ttlMs: key === "expired" ? 5 : 100 }, 0);
    return { key, revision: driver.store.get(key).revision, expiresAtMs: 500 };
  });
  driver.put("changed", "w", { ttlMs: 100 }, 0);
  driver.apply(prepareOf(1, txn([touchOf("locked")])), 0);
  driver.apply({ kind: "postpone", deadlines }, 10);
  const hash = driver.hash();
  driver.reload();
  const { store } = driver;
  assertEquals(keys.map((key) => store.get(key)?.expiresAtMs), [
    500,
    100,
    undefined,
    100,
    undefined,
  ]);
  assertEquals([store.get("held").revision, store.get("held").value], [deadlines[0].revision, "v"]);
  assertEquals(driver.hash(), hash);
});

Deno.test("a transaction over the read limit is rejected, or vetoed beyond any allowance", () => {
  const driver = new Driver(Level.Tiering);
  driver.apply({ kind: "markTiered" });
  driver.put("a", "v".repeat(TXN_READ_SIZE_BYTES_MAX / 1024));
  const part = txn(Array(1025).fill(touchOf("a")));
  const tooLarge = { kind: "txn-too-large" };
  assertEquals(driver.apply(part).result, tooLarge);
  const members = { allowance: ALLOWANCE, ticket: 1, ...joinMembers([{ txn: part }], txnLimits()) };
  assertEquals(driver.apply(prepareOf(1, part, members)).result.verdicts, ["alone"]);
  const usage = { workSizeBytes: TXN_WORK_SIZE_BYTES_MAX + 1, answerSizeBytes: 0 };
  assertEquals(driver.apply(prepareOf(2, part)).result, { kind: "vetoed", veto: tooLarge, usage });
});

Deno.test("raising revisions skips to the floor, and never goes back", () => {
  const driver = new Driver(Level.RevisionFloor);
  const raise = (floor) => driver.apply({ kind: "raiseRevisions", floor }).appliedIndex;
  assertEquals([raise(100), raise(50), driver.put("a").result.revision], [100, 101, 102]);
  assertEquals(driver.store.revisionOffset, 99);
});

Deno.test("a prepare cannot be applied in decoded form", () => {
  const envelope = { timeMs: 0, command: prepareOf(1, txn([])) };
  assertThrows(() => new Store().applyEnvelope(1, envelope), Error, "decoded prepare");
});

Deno.test("evict removes only victims that are unchanged and unlocked, and says so in events", () => {
  const driver = new Driver(Level.OneCluster);
  const keys = ["plain", "changed", "persisted", "expired", "locked"];
  const victims = keys.map((key) => {
    driver.put(key, "v", { ttlMs: key === "expired" ? 5 : 100 }, 0);
    return { key, revision: driver.store.get(key).revision };
  });
  driver.put("changed", "w", {}, 0);
  driver.apply(txn([touchOf("persisted")]), 0);
  driver.apply(prepareOf(1, txn([touchOf("locked")])), 0);
  const position = { revision: driver.index, subIndex: 0 };
  driver.apply({ kind: "evict", victims: [...victims, { key: "absent", revision: 1 }] }, 10);
  assertEquals(driver.store.evictedKeys, 1);
  const hash = driver.hash();
  driver.reload();
  assertEquals(driver.hash(), hash);
  assertEquals(keys.filter((key) => driver.store.get(key)), ["changed", "persisted", "locked"]);
  assertEquals(
    eventsAfter(driver.store, position, 10).map(({ kind, key, evicted }) => [kind, key, evicted]),
    [["delete", "plain", true], ["expire", "expired", undefined]],
  );
});

Deno.test("a fence outlives a snapshot, and makes a partition ignore evictions by older maps", () => {
  const driver = new Driver(Level.Unattended);
  driver.put("key", "v");
  const victims = [{ key: "key", revision: driver.store.get("key").revision }];
  for (const epoch of [7, 5]) driver.apply({ kind: "fenceEviction", epoch });
  driver.reload();
  for (const stamp of [{}, { epoch: 6 }]) driver.apply({ kind: "evict", victims, ...stamp });
  assertEquals(driver.store.evictedKeys, 0);
  driver.apply({ kind: "evict", victims, epoch: 7 });
  assertEquals(driver.store.get("key"), undefined);
});
