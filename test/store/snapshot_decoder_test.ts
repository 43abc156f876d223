// Tests the decoder on snapshots whose items are inconsistent, and on loads into the cold tier.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { CodecError } from "../../src/base/codec.ts";
import { Level } from "../../src/base/levels.ts";
import { CLEARINGS_MAX } from "../../src/base/limits.ts";
import { encodeColdIndex } from "../../src/store/cold/index_codec.ts";
import { SnapshotDecoder } from "../../src/store/snapshot_decoder.ts";
import { encodeSnapshot } from "../../src/store/snapshot_encoder.ts";
import { stateHash } from "../../src/store/state_hash.ts";
import { Store } from "../../src/store/store.ts";
import {
  attemptOf,
  editOf,
  grantOf,
  keysOf,
  leasedPut,
  prepareOf,
  putOf,
  recordOf,
  run,
  SET,
  settleOf,
  TEXT,
  txn,
} from "./builders.ts";
import { StrictValueLog } from "./cold/support.ts";
import { coldIndexOf, FILED } from "./cold/fixtures.ts";
import { bareKey, Driver, imageOf, inSession, loaded, put } from "./support.ts";
import { times } from "../support/arrays.ts";

/** Returns the state of a partition that has one item of every type. */
function fullState() {
  const driver = new Driver(Level.Reservations);
  run(driver, [grantOf("name", 50), leasedPut("a"), editOf("b", SET, '["x"]')]);
  driver.apply(put("c"), 0, inSession(1, 1));
  driver.apply({ kind: "clear", start: "x", end: "y" }, 0, bareKey("k"));
  for (const number of [1, 2]) driver.apply(prepareOf(number, txn([putOf(`p${number}`)])));
  driver.apply(settleOf(1));
  driver.apply({ kind: "ask", attempt: attemptOf(3) });
  return driver.store.freeze();
}

/** Loads a snapshot in which `change` has replaced the items that one table's method lists. */
function loadChanged(table, method, change) {
  const state = fullState();
  const items = change([...state[table][method]()]);
  state[table][method] = () => items;
  return loaded(encodeSnapshot(state));
}

const twice = (items) => [...items, ...items];

function load(chunks, kind = "image", store = new Store(), sizeBytes = 0) {
  const decoder = new SnapshotDecoder(store, sizeBytes, kind);
  for (const chunk of chunks) decoder.push(chunk);
  decoder.finish();
  return store;
}

function spillingStore() {
  return new Store(
    undefined,
    Level.First,
    Object.assign(new StrictValueLog(), { isOverBudget: true }),
  );
}

/** Returns the single chunk of a snapshot whose history names only the last of the keys. */
function chunkOf(keys, level = Level.Tiering) {
  const driver = new Driver(level);
  for (const key of keys) driver.put(key);
  driver.apply({ kind: "trimHistory", sizeBytes: 0, limit: 9 });
  return imageOf(driver.store)[0];
}

Deno.test("a state with every type of item loads as it was", () => {
  const state = fullState();
  const copy = loaded(encodeSnapshot(state));
  assertEquals([stateHash(copy.freeze()), copy.clearing()?.next], [stateHash(state), "x"]);
});

Deno.test("a duplicate item of any table is rejected", () => {
  const rows = [
    ["idempotencyTable", "keys", "idempotency table has duplicate"],
    ["idempotencyTable", "sessions", "idempotency table has duplicate"],
    ["idempotencyTable", "purges", "idempotency table has duplicate"],
    ["leases", "leases", "duplicate leases"],
    ["leases", "leasedKeys", "duplicate leases"],
    ["transactions", "prepared", "prepared transactions conflict"],
    ["transactions", "committed", "duplicate commit records"],
    ["transactions", "abortMarkers", "duplicate commit records"],
  ];
  for (const [table, method, message] of rows) {
    assertThrows(() => loadChanged(table, method, twice), CodecError, message);
  }
});

Deno.test("an item that contradicts the rest of the snapshot is rejected", () => {
  const rows = [
    ["leases", "leases", () => [], "no matching lease"],
    ["leases", "leasedKeys", ([one]) => [{ ...one, revision: 9 }], "no matching lease"],
    ["idempotencyTable", "sessions", () => [], "unknown session"],
    ["idempotencyTable", "purges", ([one]) => [{ ...one, kind: "other" }], "unknown purge kind"],
    ["records", "longValues", ([[, lists]]) => [["c", lists]], "collection items"],
    ["history", "changes", ([first]) => [first, first], "not in ascending order"],
    ["history", "changes", (all) => [all.at(-1), all[1]], "not in ascending order"],
    [
      "clearings",
      "all",
      ([one]) => times(CLEARINGS_MAX + 1, (id) => ({ ...one, id })),
      "range deletions",
    ],
  ];
  for (const [table, method, change, message] of rows) {
    assertThrows(() => loadChanged(table, method, change), CodecError, message);
  }
});

Deno.test("a history event cannot refer to a record of another revision, or to none", () => {
  for (const key of ["a", "b"]) {
    const driver = new Driver();
    driver.put("a");
    const { history } = driver.store.freeze();
    const other = new Driver();
    other.advance(0);
    other.put(key);
    const [own] = imageOf(driver.store);
    const [foreign] = imageOf(other.store);
    // The records of both snapshots end at the same offset, before their only event.
    const eventAt = own.length - 49 - 17 * history.count;
    const chunk = Uint8Array.of(...foreign.subarray(0, eventAt), ...own.subarray(eventAt));
    assertThrows(() => load([chunk]), CodecError, "missing record");
  }
});

Deno.test("a header with level 0 or an unknown tiering mark is rejected", () => {
  const chunk = chunkOf([]);
  assertThrows(() => load([chunk.with(1, 0)]), CodecError, "level 0");
  assertThrows(() => load([chunk.with(50, 2)]), CodecError, "tiering mark");
  assert(load([chunk.with(50, 1)]).isTiered);
});

Deno.test("a chunk that ends anywhere in a record is rejected", () => {
  const chunk = chunkOf(["k".repeat(30)]);
  const recordAt = 51;
  for (let length = 1; length < 1 + 27 + 30 + TEXT.length + 1 + 5; length++) {
    const decoder = new SnapshotDecoder(new Store());
    assertThrows(() => decoder.push(chunk.slice(0, recordAt + length)), CodecError);
  }
});

Deno.test("a load that has ended takes no more calls, and only an abort releases its files", () => {
  for (const [end, coldSize, users] of [["finish", 1, 1], ["abort", 0, 1]]) {
    const store = spillingStore();
    const decoder = new SnapshotDecoder(store);
    decoder.push(chunkOf(["a", "b"]));
    assert(decoder.sizeBytes > 0);
    decoder[end]();
    decoder.abort();
    assertEquals(
      [decoder.sizeBytes, store.cold.size, store.values.users.size],
      [0, coldSize, users],
    );
    assertThrows(() => decoder.push(new Uint8Array()), InvariantError);
    assertThrows(() => decoder.finish(), InvariantError);
  }
});

Deno.test("an image spills from level Tiering, except long keys and those the history may name", () => {
  const keys = ["a", "b".repeat(256), "c", "d"];
  const coldKeys = (level) => {
    const store = load([chunkOf(keys, level)], "image", spillingStore());
    assertEquals(keys.map((key) => store.get(key)?.value), Array(4).fill("v"));
    return keysOf(store.cold.range("", undefined));
  };
  assertEquals([coldKeys(Level.Tiering), coldKeys(Level.Tiering - 1)], [["a", "c"], []]);
});

Deno.test("keys must ascend across both tiers", () => {
  const chunk = chunkOf(["M", "N", "O"]);
  for (const key of "NO") {
    const damaged = chunk.with(chunk.indexOf(key.charCodeAt(0)), "M".charCodeAt(0));
    for (const store of [new Store(), spillingStore()]) {
      assertThrows(() => load([damaged], "image", store), CodecError, "ascending order");
    }
  }
});

Deno.test("a checkpoint's hot records must match its cold index, and never spill", () => {
  const loadWith = (hotCount, ...hot) => {
    const cold = encodeColdIndex(coldIndexOf([recordOf("a", FILED)]), hotCount);
    return load([...cold, chunkOf(hot)], "checkpoint", spillingStore());
  };
  const store = loadWith(2, "b", "c");
  assertEquals([store.size, store.cold.size, store.freeze().records.valueSizeBytesMax], [3, 1, 30]);
  assertThrows(() => loadWith(2, "b"), CodecError, "different number of hot records");
  assertThrows(() => loadWith(1, "a"), CodecError, "both hot and cold");
});
