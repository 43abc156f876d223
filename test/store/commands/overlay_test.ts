// Tests the write buffer of a transaction over a small table.

import { assertEquals } from "@std/assert";
import { Level } from "../../../src/base/levels.ts";
import { Overlay } from "../../../src/store/commands/overlay.ts";
import { Leases } from "../../../src/store/leases.ts";
import { after, editOf, keysOf, LIST, recordOf, TEXT, underLease } from "../builders.ts";
import { coldIndexOf, FILED } from "../cold/fixtures.ts";

const NOW_MS = 100;
const KEEP = { kind: "keep" };
const NONE = { kind: "none" };

/** Returns an overlay at revision 9 whose steady time is 30 ms behind its partition time. */
function overlayOver(records = [], leases = new Leases(), level = Level.Tiering, caller?) {
  const table = {
    get: (key) => records.find((record) => record.key === key),
    range: (start, end) => records.filter(({ key }) => key >= start && key < end),
  };
  return new Overlay(table, NOW_MS, 9, leases, 30, caller, level);
}

/** Returns a table whose lease 1 is named "name", ends at steady time 200 and has the key "a". */
function oneLease() {
  const leases = new Leases();
  leases.set({ id: 1, key: "name", ttlMs: 150, endMs: 200 });
  leases.attach({ key: "a", lease: 1, revision: 1 });
  return leases;
}

const write = (overlay, key, expiry) => overlay.set(key, "v", TEXT, expiry, overlay.get(key));
const expiring = (key, expiresAtMs) => recordOf(key, "v", 1, { expiresAtMs });

Deno.test("a write that expires at once removes a live key, and otherwise nothing", () => {
  const overlay = overlayOver([recordOf("a")]);
  const now = { kind: "at", timeMs: NOW_MS };
  assertEquals([write(overlay, "a", now), write(overlay, "b", now)], [0, 0]);
  assertEquals(overlay.changes, [{ removed: "expire", key: "a" }]);
  assertEquals(write(overlay, "b", { kind: "at", timeMs: NOW_MS + 1 }), 9);
});

Deno.test("an expired record is reaped once, before its key is written", () => {
  const overlay = overlayOver([expiring("a", NOW_MS)]);
  write(overlay, "a", { kind: "at", timeMs: 0 });
  write(overlay, "a", KEEP);
  assertEquals(overlay.changes, [{ removed: "expire", key: "a" }, recordOf("a", "v", 9)]);
});

Deno.test("a range merges buffered writes in key order, up to exactly its limit", () => {
  const overlay = overlayOver([recordOf("b"), expiring("c", 1), recordOf("d"), recordOf("e")]);
  for (const key of ["g", "f", "a", "0"]) write(overlay, key, NONE);
  overlay.remove({ key: "d" }, "delete");
  const range = (...bounds) => overlay.range(...bounds, () => true);
  assertEquals(keysOf(range("a", "g", 4)), ["a", "b", "e", "f"]);
  assertEquals(range("a", "g", 3), "range-too-large");
  assertEquals(keysOf(range("f", "h", 2)), ["f", "g"]);
  assertEquals(range("f", "h", 1), "range-too-large");
});

Deno.test("a delay extends only the relative TTLs that this transaction sets", () => {
  const overlay = overlayOver([expiring("old", 500)]);
  overlay.delayTtls(7);
  const writes = [
    ["a", after(10)],
    ["a", KEEP],
    ["a", { kind: "at", timeMs: 300 }],
    ["old", KEEP],
    ["new", KEEP],
    ["long", after(Number.MAX_SAFE_INTEGER)],
    ["b", after(10)],
  ];
  for (const [key, expiry] of writes) write(overlay, key, expiry);
  const expiries = overlay.changes.map(({ expiresAtMs }) => expiresAtMs);
  assertEquals(expiries, [117, 117, 300, 500, undefined, Number.MAX_SAFE_INTEGER, 117]);
  assertEquals(overlay.get("b").expiresAtMs, 110);
});

Deno.test("a leased key reads with the end of its lease, in partition time", () => {
  const overlay = overlayOver([recordOf("a")], oneLease());
  assertEquals(overlay.get("a"), expiring("a", 230));
  const resolved = [1, 5].map((id) => overlay.resolveExpiry(underLease(id), undefined));
  assertEquals(resolved, [230, undefined]);
});

Deno.test("a write keeps, takes or leaves a lease without changing the store's table", () => {
  const leaseAfter = (key, change) => {
    const leases = oneLease();
    const overlay = overlayOver([recordOf("a")], leases);
    change(overlay);
    assertEquals([leases.of("a"), leases.keyCount], [1, 1]);
    return overlay.leases.of(key);
  };
  assertEquals(leaseAfter("a", (overlay) => write(overlay, "a", KEEP)), 1);
  assertEquals(leaseAfter("a", (overlay) => write(overlay, "a", NONE)), undefined);
  assertEquals(leaseAfter("a", (overlay) => overlay.remove({ key: "a" }, "delete")), undefined);
  assertEquals(leaseAfter("b", (overlay) => write(overlay, "b", underLease(1))), 1);
  assertEquals(leaseAfter("b", (overlay) => overlay.move(overlay.get("a"), "b", undefined)), 1);
});

Deno.test("a move keeps the TTL of its source, or the lack of one", () => {
  const overlay = overlayOver([expiring("a", 500), recordOf("b"), expiring("d", 600)]);
  overlay.move(overlay.get("a"), "c", undefined);
  overlay.move(overlay.get("b"), "d", overlay.get("d"));
  assertEquals(overlay.changes, [
    recordOf("c", "v", 9, { expiresAtMs: 500, copiesExpiry: true }),
    { removed: "delete", key: "a" },
    recordOf("d", "v", 9, { createRevision: 1 }),
    { removed: "delete", key: "b" },
  ]);
});

Deno.test("buffered edits follow a moved collection, and a new collection discards them", () => {
  const overlay = overlayOver();
  const edit = (operation) => overlay.edit(operation, overlay.get(operation.key));
  const first = editOf("a", LIST, '["x"]');
  const dropFirst = { ...first, key: "b", isNew: false, edits: Uint8Array.of(0, 2, 1, 0) };
  edit(first);
  overlay.move(overlay.get("a"), "b", undefined);
  assertEquals(edit(dropFirst), 9);
  assertEquals(overlay.getVersion("b"), { base: [], edits: [first.edits, dropFirst.edits] });
  assertEquals(edit(dropFirst), undefined);
  edit({ ...first, key: "b" });
  assertEquals(overlay.getVersion("b"), { base: [], edits: [first.edits] });
  assertEquals(edit({ ...dropFirst, isNew: true }), undefined);
});

Deno.test("a lease outside all of the caller's prefixes looks like a missing one", () => {
  const check = (lease, prefixes) =>
    overlayOver([], oneLease(), Level.Owners, { owner: "", prefixes })
      .checkExpiry(underLease(lease), "b");
  assertEquals([check(1), check(1, ["x", "na"])], [undefined, undefined]);
  assertEquals([check(2), check(1, ["x"])], ["no-lease", "no-lease"]);
});

Deno.test("a leased cold record gets its lease's expiry without a read of its value", () => {
  const record = coldIndexOf([recordOf("a", FILED)]).get("a");
  assertEquals(overlayOver([record], oneLease()).get("a").expiresAtMs, 230);
});
