// Tests of leases whose keys are locked by prepared transactions.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { txnLimits } from "../../src/store/mod.ts";
import { isOverdueKey, isPinned } from "../../src/store/lease_pins.ts";
import { PartitionState } from "../../src/store/state.ts";
import { Driver, put } from "./support.ts";

const txn = (then, compares = []) => ({
  kind: "txn",
  compares,
  then,
  else: [],
  limits: txnLimits(),
});
const exists = (key) => ({ target: "exists", key, exists: true });
const attach = (key, lease = 0) => ({ ...put(key), expiry: { kind: "lease", lease } });
const attempt = (number) => ({ node: "a", boot: 1, number });

/** Creates a partition with a lease of 100 ms that is named "name" and has the keys k0 to k2. */
function setUp(level = Level.RangeComparisons) {
  const driver = new Driver(level);
  const keys = ["k0", "k1", "k2"].map((key) => attach(key));
  driver.apply(txn([{ kind: "grant", key: "name", ttlMs: 100 }, ...keys]));
  const lease = driver.index;
  const run = (command) => driver.apply(command).result.kind;
  const allowance = { workSizeBytes: 1e6, answerSizeBytes: 1e6 };
  const prepare = (number, compares, then = []) =>
    run({
      kind: "prepare",
      attempt: attempt(number),
      participants: [1, 2],
      txn: txn(then, compares),
      allowance,
    });
  const settle = (number, commits = true) =>
    run({ kind: "settle", attempt: attempt(number), commits });
  const held = { target: "lease", key: "name", lease };
  return { driver, lease, held, run, prepare, settle };
}

Deno.test("a guarded lease outlives its deadline until the last guard is resolved", () => {
  for (const byName of [false, true]) {
    const { driver, held, prepare, settle } = setUp();
    const guard = byName ? held : exists("k1");
    assertEquals([prepare(1, [guard], [put("x")]), prepare(2, [guard])], ["prepared", "prepared"]);
    driver.advance(5000);
    const hash = driver.hash();
    driver.reload();
    assertEquals(driver.hash(), hash);
    assertEquals([settle(1), driver.lastEvents()], ["txn", ["put x"]]);
    settle(2, false);
    assertEquals(driver.lastEvents(), ["expire k0", "expire k1", "expire k2"]);
    assertEquals(driver.store.holds(held), false);
  }
});

Deno.test("a pinned lease can be renewed before its deadline, but not dropped", () => {
  const { driver, lease, run, prepare, settle } = setUp();
  const [renew, drop] = ["renew", "drop"].map((kind) => txn([{ kind, key: "name", lease }]));
  prepare(1, [exists("k2")]);
  assertEquals([run(renew), run(drop), driver.store.size], ["txn", "busy", 3]);
  assertEquals(run(txn([{ kind: "drop", key: "other", lease }])), "txn");
  settle(1);
  assertEquals([run(drop), driver.store.size], ["txn", 0]);
});

Deno.test("an overdue lease admits no further guard, renewal or key", () => {
  const { driver, lease, held, run, prepare, settle } = setUp();
  prepare(1, [exists("k1")]);
  driver.advance(100);
  const blocked = [
    prepare(2, [exists("k0")]),
    prepare(3, [exists("k1")]),
    prepare(4, [held]),
    prepare(5, [], [put("name")]),
    run(txn([{ kind: "renew", key: "name", lease }])),
    run(txn([attach("k3", lease)])),
    run(txn([], [exists("k2")])),
    run(txn([], [{ target: "prefix", key: "k2", exists: true }])),
  ];
  assertEquals(new Set(blocked), new Set(["busy"]));
  const foreign = {
    ...txn([attach("k3", lease)]),
    caller: { owner: "o".repeat(16), prefixes: ["k"] },
  };
  assertEquals(driver.store.lockedFor(foreign), []);
  settle(1);
  assertEquals(run(txn([{ kind: "renew", key: "name", lease }])), "txn-failed");
});

Deno.test("scans stop at the first key of a lease that is past its deadline", () => {
  const { driver, held, prepare } = setUp();
  prepare(1, [held]);
  const first = (start, end, reverse) => driver.store.firstLockedIn({ start, end, reverse });
  assertEquals(first("", undefined, false), undefined);
  driver.advance(100);
  assertEquals(
    [first("", undefined, false), first("", "l", true), first("k0\0", "k2", false)],
    ["k0", "k2", "k1"],
  );
  assertEquals(
    [first("", "k2", true), first("", "k0", true), first("l", "m", true)],
    ["k1", undefined, undefined],
  );
});

Deno.test("other leases end on time while one is pinned", () => {
  const { driver, held, run, prepare } = setUp();
  run(txn([{ kind: "grant", key: "other", ttlMs: 200 }, attach("o")]));
  prepare(1, [held]);
  driver.advance(200);
  assertEquals(driver.lastEvents(), ["expire o"]);
});

Deno.test("a lease comparison needs the lease's own key, and a prepare cannot write a leased key", () => {
  const { driver, held, prepare } = setUp();
  assertEquals([held, { ...held, key: "k0" }].map((one) => driver.store.holds(one)), [true, false]);
  assertEquals(prepare(1, [], [put("k0")]), "unprepared");
});

Deno.test("below level 20, leased keys cannot be locked and locks do not delay a lease", () => {
  const { driver, prepare } = setUp(Level.RevisionFloor);
  assertEquals(
    [prepare(1, [exists("k0")]), prepare(2, [], [put("name")])],
    ["unprepared", "prepared"],
  );
  driver.advance(100);
  assertEquals(driver.store.size, 0);
});

Deno.test("a blocked drop names the keys that pin the lease, so that the leader reserves them", () => {
  const { driver, lease, held, prepare } = setUp();
  const operation = { kind: "drop", key: "name", lease };
  const drop = txn([operation, operation]);
  prepare(1, [held]);
  assertEquals(driver.store.lockedFor(drop), ["name"]);
  prepare(2, [exists("k0"), exists("k2")]);
  assertEquals(driver.store.lockedFor(drop), ["name", "k0", "k2"]);
});

Deno.test("a key that names several leases is blocked exactly while one of them is overdue", () => {
  const { driver, lease, run, prepare, settle } = setUp();
  for (const key of ["name", "nam", "name2"]) run(txn([{ kind: "grant", key, ttlMs: 1000 }]));
  const blocked = () =>
    ["nam", "name", "name2", "k0", "x"].filter((key) => driver.store.isLockedForReading(key));
  prepare(1, [exists("k1")]);
  prepare(2, [], [put("y")]);
  driver.advance(60);
  run(txn([{ kind: "renew", key: "name", lease }]));
  driver.advance(120);
  assertEquals(blocked(), []);
  driver.advance(180);
  assertEquals(blocked(), ["name", "k0"]);
  driver.reload();
  assertEquals(blocked(), ["name", "k0"]);
  settle(1);
  assertEquals(blocked(), []);
});

Deno.test("a locked key that has left its lease no longer pins it", () => {
  const state = new PartitionState(setUp().driver.store.freeze());
  state.transactions.locks.lock("k1", false);
  assert(isPinned(state, state.leases.get(1)));
  state.leases.detach("k1");
  assert(!isPinned(state, state.leases.get(1)));
});

Deno.test("a lease is overdue only at its deadline and while any key is locked", () => {
  const state = new PartitionState(setUp().driver.store.freeze());
  const isOverdueAt = (timeMs) => isOverdueKey(Object.assign(state, { timeMs }), "k0");
  assert(!isOverdueAt(100));
  state.transactions.locks.lock("k1", false);
  assertEquals([99, 100].map(isOverdueAt), [false, true]);
});
