// Example-based tests of lease expiry, and of steady time across a new leader's clock step.
// `model_long_test.ts` checks the individual lease operations against a reference model.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { CodecError } from "../../src/base/codec.ts";
import { Level } from "../../src/base/levels.ts";
import { LEASED_KEYS_MAX, LEASES_MAX } from "../../src/base/limits.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import type { Store, TxnCommand, TxnOperation } from "../../src/store/mod.ts";
import { Leases } from "../../src/store/leases.ts";
import { largeTest } from "../support/scale.ts";
import { bareKey, Driver, imageOf, inSession, loaded, put } from "./support.ts";
import { scanStore } from "./scan.ts";
import { recordOf } from "./builders.ts";
import { eventsAfter } from "./events.ts";

const contentType = "text/plain";
const MINUTE_MS = 60_000;

function txn(...then: TxnOperation[]): TxnCommand {
  return { kind: "txn", compares: [], then, else: [] };
}

function held(key: string, lease = 0): TxnOperation {
  return { kind: "put", key, value: utf8Bytes("v"), contentType, expiry: { kind: "lease", lease } };
}

function grant(ttlMs: number): TxnOperation {
  return { kind: "grant", key: "any", ttlMs };
}

function renew(lease: number): TxnOperation {
  return { kind: "renew", key: "any", lease };
}

function listEventExpiries(store: Store): (number | undefined)[] {
  return eventsAfter(store, { revision: 0, subIndex: 0 }, 10)!
    .filter(({ kind }) => kind === "put").map(({ expiresAtMs }) => expiresAtMs);
}

function leased(level: number = Level.Leases): Driver {
  const driver = new Driver(level);
  driver.apply(txn(grant(100), held("a"), held("b")), 1000);
  return driver;
}

Deno.test("the keys of a lease are renewed together, and expire together in one entry", () => {
  const driver = leased();
  driver.apply(txn(renew(1)), 1090);
  assertEquals(driver.store.nextExpiryMs(), 1190);
  assertEquals(driver.store.get("a")?.expiresAtMs, 1190);
  driver.put("other", "v", {}, 1189);
  assertEquals(driver.store.size, 3);
  driver.put("a", "new", {}, 1190);
  assertEquals(driver.lastEvents(), ["expire a", "expire b", "put a"]);
  assertEquals(driver.store.nextExpiryMs(), undefined);
});

Deno.test("an expired lease cannot be renewed or attached to", () => {
  const driver = leased();
  assertEquals(driver.apply(txn(renew(1)), 1100).result, {
    kind: "txn-failed",
    operation: 0,
    error: "no-lease",
  });
  const { result } = driver.apply(txn(held("c", 1)));
  assertEquals(result, { kind: "txn-failed", operation: 0, error: "no-lease" });
  assertEquals(driver.store.size, 0);
});

Deno.test("renewing or dropping a lease requires the key that it was granted with", () => {
  const driver = leased();
  const others = { kind: "renew", key: "other", lease: 1 } as const;
  assertEquals(driver.apply(txn(others)).result.kind, "txn-failed");
  driver.apply(txn({ ...others, kind: "drop" }));
  assertEquals(driver.store.size, 2);
  driver.apply(txn({ kind: "drop", key: "any", lease: 1 }));
  assertEquals(driver.lastEvents(), ["delete a", "delete b"]);
});

Deno.test("a plain put detaches its key from the lease, but an append does not", () => {
  const driver = leased();
  driver.put("a", "mine");
  driver.apply(txn({ kind: "append", key: "b", bytes: utf8Bytes("w"), contentType }));
  driver.advance(1100);
  assertEquals([...scanStore(driver.store)].map(({ key }) => key), ["a"]);
});

Deno.test("a new leader's clock step expires neither leases nor cached results", () => {
  const driver = leased();
  const write = txn({ kind: "increment", key: "n", amount: 1n, contentType });
  const first = driver.apply(write, 1000, bareKey("once"));
  const inOrder = driver.apply(write, 1000, inSession(1, 1));
  // The clocks were ten minutes behind and were corrected, and then the leader failed.
  driver.term = 2;
  const later = 1000 + 10 * MINUTE_MS;
  assertEquals(driver.apply(write, later, bareKey("once")), { ...first, replayed: true });
  assertEquals(driver.apply(write, later, inSession(1, 1)), { ...inOrder, replayed: true });
  assertEquals(driver.store.get("a")?.expiresAtMs, later + 100);
  driver.reload();
  driver.advance(later + 99);
  assert(driver.store.get("a") !== undefined);
  driver.advance(later + 100);
  assertEquals(driver.store.get("a"), undefined);
  // Within one term, all elapsed time counts as steady time.
  assert(!driver.apply(write, later + 5 * MINUTE_MS, bareKey("once")).replayed);
});

Deno.test("below level Leases, clock steps expire cached results and are not in snapshots", () => {
  const driver = new Driver(Level.ExtendedTxn);
  const write = put("a");
  driver.apply(write, 1000, bareKey("once"));
  driver.term = 2;
  const before = imageOf(driver.store);
  assert(!driver.apply(write, 10 * MINUTE_MS, bareKey("once")).replayed);
  assertEquals(loaded(before).level, Level.ExtendedTxn);
  driver.apply({ kind: "level", level: Level.Leases });
  // The store loaded from the snapshot does not know the earlier term, but must not diverge.
  const twin = new Driver();
  twin.store = loaded(imageOf(driver.store));
  twin.index = driver.index;
  for (const one of [driver, twin]) {
    one.term = 3;
    one.apply(write, 20 * MINUTE_MS, bareKey("once"));
  }
  assertEquals(twin.hash(), driver.hash());
});

largeTest("the numbers of leases and of leased keys are limited", () => {
  const driver = new Driver(Level.Leases);
  const many = (from: number, count: number) =>
    Array.from({ length: count }, (_, i) => held(`k${from + i}`, 1));
  driver.apply(txn(grant(100)));
  for (let i = 0; i < LEASED_KEYS_MAX; i += 1000) driver.apply(txn(...many(i, 1000)));
  const rejected = { kind: "txn-failed", operation: 0, error: "too-many-leases" } as const;
  assertEquals(driver.apply(txn(held("more", 1))).result, rejected);
  for (let i = 1; i < LEASES_MAX; i++) driver.apply(txn(grant(100)));
  assertEquals(driver.apply(txn(grant(100))).result, rejected);
  driver.advance(100);
  assertEquals(driver.store.size, 0);
  assertEquals(driver.apply(txn(grant(100), held("more"))).result.kind, "txn");
});

Deno.test("a snapshot whose lease refers to a missing key is rejected", () => {
  const chunks = imageOf(leased().store);
  const bytes = chunks[0];
  // The last leased key is "b". The end item with its nine counts follows it.
  const at = bytes.length - 1 - 9 * 8 - 1;
  assertEquals(String.fromCharCode(bytes[at]), "b");
  bytes[at] = "c".charCodeAt(0);
  assertThrows(() => loaded(chunks), CodecError, "a leased key has no matching lease");
});

Deno.test("a prefix comparison tests whether any live key has the prefix", () => {
  const driver = leased();
  const asks = (key: string, exists: boolean) => {
    const compares = [{ target: "prefix", key, exists }] as const;
    const { result } = driver.apply({ ...txn(), compares });
    return result.kind === "txn" && result.succeeded;
  };
  assertEquals(
    [asks("a", true), asks("aa", true), asks("aa", false), asks("b", false)],
    [true, false, true, false],
  );
  driver.timeMs = 1100;
  assertEquals(asks("a", false), true);
});

Deno.test("the history keeps the expiry of a leased write, also across a snapshot", () => {
  const endings = {
    expiry: (driver: Driver) => driver.put("other", "v", {}, 1100),
    drop: (driver: Driver) => driver.apply(txn({ kind: "drop", key: "any", lease: 1 })),
    overwrite: (driver: Driver) => driver.put("a", "mine"),
  };
  for (const [name, end] of Object.entries(endings)) {
    const driver = leased(Level.Tiering);
    end(driver);
    for (const store of [driver.store, loaded(imageOf(driver.store))]) {
      const expected = name === "drop" ? [1100, 1100] : [1100, 1100, undefined];
      assertEquals(listEventExpiries(store), expected, name);
    }
  }
});

Deno.test("the expiry in the event of a leased write does not limit the key", () => {
  const driver = leased(Level.Tiering);
  driver.apply(txn(renew(1)), 1090);
  driver.apply({ kind: "expire", limit: 10 }, 1150);
  for (const store of [driver.store, loaded(imageOf(driver.store))]) {
    assertEquals([store.get("a")?.expiresAtMs, store.nextExpiryMs()], [1190, 1190]);
    assertEquals(listEventExpiries(store), [1190, 1190]);
  }
});

Deno.test("the event of a leased write has an expiry that a snapshot can encode", () => {
  const driver = new Driver(Level.Tiering);
  driver.store.applyEnvelope(++driver.index, { timeMs: 1000, command: { kind: "time" } }, 1);
  driver.apply(txn(grant(Number.MAX_SAFE_INTEGER), held("a")), 1000);
  driver.put("a", "mine");
  const store = loaded(imageOf(driver.store));
  assertEquals(listEventExpiries(store), [Number.MAX_SAFE_INTEGER, undefined]);
});

Deno.test("below level 23, the history records no expiry for a leased write", () => {
  const driver = leased(Level.Tiering - 1);
  driver.apply(txn({ kind: "drop", key: "any", lease: 1 }));
  assertEquals(listEventExpiries(driver.store), [undefined, undefined]);
});

/** Returns a table with the leases 1 and 2, to which "a" to "c" and the empty key are attached. */
function twoLeases() {
  const leases = new Leases();
  for (const id of [1, 2]) leases.set({ id, key: "name", ttlMs: 5, endMs: 30 - 10 * id });
  for (const key of "abc") leases.attach({ key, lease: 1, revision: 3 });
  leases.attach({ key: "", lease: 2, revision: 3 });
  return leases;
}

Deno.test("a lease's keys are listed for half-open ranges in both orders", () => {
  const leases = twoLeases();
  for (const [start, end, keys] of [["", undefined, "abc"], ["b", "c", "b"]]) {
    assertEquals([...leases.keysOf(leases.get(1), start, end)], [...keys]);
    assertEquals([...leases.keysOf(leases.get(1), start, end, true)], [...keys].reverse());
  }
});

Deno.test("only the leased revision of a key gets the lease's expiry", () => {
  const views = [recordOf("a", "v", 3), recordOf("a", "v", 2), recordOf("x", "v", 3)];
  const expiries = views.map((view) => twoLeases().withLeaseExpiry(view, 5).expiresAtMs);
  assertEquals(expiries, [25, undefined, undefined]);
});

Deno.test("a key ends with the earliest lease that it names or is attached to, also in a clone", () => {
  const leases = twoLeases();
  const clone = leases.clone();
  const ends = (table) => ["name", "a", "b", "m"].map((key) => table.findEndMs(key));
  leases.set({ ...leases.get(2), endMs: 40 });
  leases.attach({ key: "a", lease: 2, revision: 4 });
  assertEquals([ends(leases), ends(clone)], [[20, 40, 20, Infinity], [10, 20, 20, Infinity]]);
  assertEquals(leases.end(leases.get(1)), ["b", "c"]);
  assertEquals([ends(leases), leases.nextEndMs], [[40, 40, Infinity, Infinity], 40]);
});
