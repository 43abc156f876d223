// Tests incremental range deletion across concurrent writes, snapshots and leader changes.

import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { Level } from "../../src/base/levels.ts";
import { CLEARINGS_MAX, IDEMPOTENCY_RETENTION_MS } from "../../src/base/limits.ts";
import { LIBRARIES_KEY } from "../../src/base/library_keys.ts";
import { txnLimits } from "../../src/store/mod.ts";
import { planDeletionStep, RangeDeletions } from "../../src/store/range_deletions.ts";
import { Records } from "../../src/store/records/records.ts";
import { LockTable } from "../../src/store/txn/lock_table.ts";
import { scale } from "../support/scale.ts";
import { bareKey, Driver, testSeed } from "./support.ts";
import { scanStore } from "./scan.ts";
import { recordOf } from "./builders.ts";
import { times } from "../support/arrays.ts";

const key = fc.tuple(fc.nat(3), fc.nat(3)).map(([a, b]) => `${a}${b}`);

Deno.test("a range deletion removes exactly the keys written before it, across snapshots and terms", async () => {
  const property = fc.property(
    fc.array(key, { maxLength: 16 }),
    key,
    fc.oneof(fc.constant(""), key),
    fc.array(fc.record({ key, limit: fc.integer({ min: 1, max: 4 }), reload: fc.boolean() })),
    (before, start, end, steps) => {
      const driver = new Driver(Level.Leases);
      for (const one of before) driver.put(one, "old");
      const isIn = (one: string) => one >= start && (end === "" || one < end);
      const doomed = new Set(before.filter(isIn));
      const staying = new Map(before.filter((one) => !isIn(one)).map((one) => [one, "old"]));
      const { result } = driver.apply({ kind: "clear", start, end });
      const id = driver.index;
      assertEquals(result, { kind: "clearing", id });
      for (const { key, limit, reload } of steps) {
        if (driver.store.isClearing) {
          // A key that is overwritten before the deletion reaches it survives.
          if (doomed.has(key) && driver.store.get(key)?.revision as number < id) doomed.delete(key);
        }
        driver.put(key, "new");
        staying.set(key, "new");
        driver.apply({ kind: "clearStep", limit });
        if (reload) driver.reload();
        driver.term++;
      }
      while (driver.store.isClearing) driver.apply({ kind: "clearStep", limit: 3 });
      const left = [...scanStore(driver.store)];
      assertEquals(left.map((record) => record.key), [...staying.keys()].sort());
      assertEquals(driver.store.clearing(id)?.deletedCount, doomed.size);
    },
  );
  await fc.assert(property, { seed: testSeed(), numRuns: scale(20, 200) });
});

Deno.test("a retried range deletion replays the first, whose result is retained for a limited time", () => {
  const driver = new Driver(Level.Leases);
  driver.put("a");
  const clear = { kind: "clear", start: "", end: "" } as const;
  const first = driver.apply(clear, 0, bareKey("once"));
  driver.apply({ kind: "clearStep", limit: 9 });
  assertEquals(driver.apply(clear, 0, bareKey("once")), { ...first, replayed: true });
  assertEquals(driver.store.clearing(2)?.deletedCount, 1);
  driver.advance(IDEMPOTENCY_RETENTION_MS);
  assertEquals(driver.store.clearing(2), undefined);
});

Deno.test("a range deletion beyond the limit is rejected, and the rejection is not cached", () => {
  const driver = new Driver(Level.Leases);
  const clear = { kind: "clear", start: "", end: "" } as const;
  for (let i = 0; i < CLEARINGS_MAX; i++) driver.apply(clear);
  assertEquals(driver.apply(clear, 0, bareKey("k")).result.kind, "idempotency-table-full");
  driver.apply({ kind: "clearStep", limit: 1 });
  assertEquals(driver.apply(clear, 0, bareKey("k")).result.kind, "clearing");
});

Deno.test("a deletion that a lock has stopped holds up later ones only below level 24", () => {
  for (const level of [Level.Tiering, Level.Reservations]) {
    const driver = new Driver(level);
    for (const key of ["a", "b"]) driver.put(key);
    const then = [{ kind: "get", key: "a" }];
    const txn = { kind: "txn", compares: [], then, else: [], limits: txnLimits() };
    const attempt = { node: "n", boot: 1, number: 1 };
    driver.apply({ kind: "prepare", attempt, participants: [1, 2], txn });
    driver.apply({ kind: "clear", start: "", end: "b" });
    driver.apply({ kind: "clear", start: "b", end: "" });
    const stepAndList = () => {
      for (let i = 0; i < 2; i++) driver.apply({ kind: "clearStep", limit: 10 });
      return [...scanStore(driver.store)].map(({ key }) => key);
    };
    assertEquals(stepAndList(), level === Level.Tiering ? ["a", "b"] : ["a"]);
    driver.apply({ kind: "settle", attempt, commits: false });
    assertEquals(stepAndList(), []);
  }
});

Deno.test("a step keeps expired keys and those written at or after the deletion's revision", () => {
  const records = new Records();
  for (const revision of [4, 5, 6]) records.set(recordOf(`${revision}`, "v", revision));
  records.set(recordOf("7", "v", 1, { expiresAtMs: 10 }));
  const plan = (limit) =>
    planDeletionStep(
      { id: 5, next: "", end: "" },
      records,
      10,
      limit,
      new LockTable(),
      Level.Unattended,
    );
  assertEquals(
    [plan(4), plan(5)],
    [{ doomed: ["4"], next: "7\0" }, { doomed: ["4"], next: undefined }],
  );
});

Deno.test("a full table drops its oldest finished deletion, and others exactly at their time", () => {
  const deletions = new RangeDeletions(times(CLEARINGS_MAX, (id) => ({ id })));
  for (const id of [0, 1, 2]) deletions.finish({ id }, id);
  assert(deletions.begin({ id: CLEARINGS_MAX }));
  const retained = () => [0, 1, 2].filter((id) => deletions.get(id) !== undefined);
  assertEquals([retained(), deletions.current.id], [[1, 2], 3]);
  deletions.purge(IDEMPOTENCY_RETENTION_MS + 1);
  assertEquals(retained(), [2]);
});

Deno.test("a step stops at a locked range, unless an older release may apply it", () => {
  const records = { range: () => ["a", "k"].map((key) => ({ key, revision: 1 })) };
  const locks = new LockTable();
  locks.lockRange({ start: "k", end: "l" });
  const plan = (level) =>
    planDeletionStep({ id: 5, next: "", end: "" }, records, 0, 9, locks, level);
  assertEquals(plan(Level.Unattended), { doomed: ["a"], next: "k" });
  assertEquals(plan(Level.OneCluster), { doomed: ["a", "k"], next: undefined });
});

const CLEAR_ALL = { kind: "clear", start: "", end: "" };
const toTxn = (...then) => ({ kind: "txn", compares: [], then, else: [], limits: txnLimits() });
const toPrepare = (number, ...then) => ({
  kind: "prepare",
  attempt: { node: "n", boot: 1, number },
  participants: [1, 2],
  txn: toTxn(...then),
});
const touch = (key) => ({ kind: "touch", key, expiry: { kind: "none" } });

function finishDeletions(driver) {
  while (driver.store.isClearing) driver.apply({ kind: "clearStep", limit: 3 });
  return [...scanStore(driver.store)].map(({ key }) => key);
}

Deno.test("from level 27, a write finds a doomed key absent, and the deletion counts the key", () => {
  const writes = [
    [{ kind: "touch", key: "k", ttlMs: 9000 }],
    [toTxn(touch("k"))],
    [toTxn({ kind: "move", from: "k", key: "a" })],
    [toPrepare(1, touch("k")), { kind: "settle", attempt: toPrepare(1).attempt, commits: true }],
  ];
  for (const level of [Level.Unattended, Level.Progress]) {
    for (const commands of writes) {
      const driver = new Driver(level);
      driver.put("k", "old");
      const { id } = driver.apply(CLEAR_ALL).result;
      for (const command of commands) driver.apply(command);
      const counts = [finishDeletions(driver).length, driver.store.clearing(id).deletedCount];
      assertEquals(counts, level === Level.Progress ? [0, 1] : [1, 0], commands[0].kind);
    }
  }
});

Deno.test("from level 27, a deletion starts only while its range has no lock", () => {
  const driver = new Driver(Level.Progress);
  const prepare = toPrepare(1, { kind: "get", key: "k" });
  driver.apply(prepare);
  assertEquals(driver.apply(CLEAR_ALL).result, { kind: "busy", keys: ["k"] });
  assertEquals(driver.apply({ ...CLEAR_ALL, end: "k" }).result.kind, "clearing");
  driver.apply({ kind: "settle", attempt: prepare.attempt, commits: true });
  assertEquals(driver.apply(CLEAR_ALL).result.kind, "clearing");
});

Deno.test("a held deletion survives a snapshot, and admits no data from outside its range", () => {
  const driver = new Driver(Level.Progress);
  for (const key of ["a", "b", "z"]) driver.put(key, "old");
  const { id } = driver.apply({ ...CLEAR_ALL, end: "m", isHeld: true }).result;
  driver.reload();
  driver.apply({ kind: "clearStep", limit: 9 });
  assertEquals(driver.store.size, 3);
  const moveIn = toTxn({ kind: "move", from: "z", key: "c" });
  const kinds = [moveIn, toPrepare(1, touch("a")), toTxn(touch("a"), touch("c")), toTxn(touch("z"))]
    .map((command) => driver.apply(command).result.kind);
  assertEquals(kinds, ["busy", "busy", "txn", "txn"]);
  assertEquals(driver.apply({ kind: "clearResume", id }).result, { kind: "clearing", id });
  driver.apply(moveIn);
  assertEquals(finishDeletions(driver), ["c"]);
});

Deno.test("a range deletion removes function libraries only if it starts among them", () => {
  const libraries = ["", "/a", "/b"].map((owner) => LIBRARIES_KEY + owner);
  const keys = ["a", ...libraries, "z"];
  for (
    const [level, start, end, kept] of [
      [Level.OneServer, "", "", libraries],
      [Level.OneServer, "r", libraries[2], keys],
      [Level.OneServer, libraries[1], "", keys.slice(0, 2)],
      [Level.Progress, "", "", []],
    ]
  ) {
    const driver = new Driver(level);
    for (const one of keys) driver.put(one, "old");
    driver.apply({ kind: "clear", start, end });
    // A command removes the doomed keys that it names.
    driver.apply({
      kind: "txn",
      compares: [],
      then: [{ kind: "get", key: libraries[1] }],
      else: [],
    });
    while (driver.store.isClearing) {
      driver.apply({ kind: "clearStep", limit: 1 });
      driver.reload();
    }
    assertEquals(keys.filter((one) => driver.store.get(one) !== undefined), kept);
  }
});
