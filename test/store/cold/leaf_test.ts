// Tests the stored layout of a cold index leaf (`cold/leaf.ts`), and its searches and splits.

import { assert, assertEquals } from "@std/assert";
import { COLD_INLINE_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { EntryBody, Leaf, sought } from "../../../src/store/cold/leaf.ts";
import { bytes, viewOf } from "../builders.ts";

function bodyOf(fields = {}) {
  return Object.assign(new EntryBody(), { revision: 1, createRevision: 1, ...fields });
}

/** Returns a leaf with the keys of `entries`, whose values are the fields of their bodies. */
function leafOf(entries) {
  const leaf = new Leaf("", {});
  for (const [key, fields] of Object.entries(entries)) {
    assert(!leaf.seek(viewOf(key)));
    leaf.insert(viewOf(key), bodyOf(fields));
  }
  return leaf;
}

const contentOf = (leaf) => [...leaf.bytes.subarray(0, leaf.used)];
const plainLeaf = (...keys) => leafOf(Object.fromEntries(keys.map((key) => [key, {}])));

Deno.test("an entry stores only the fields that it needs, after its key's suffix", () => {
  const leaf = leafOf({
    ab: { type: 2, storedLength: 1, bytes: bytes("v") },
    ac: { expiresAtMs: 128, revision: 127, storedLength: 1, isCompressed: true, address: 300 },
  });
  const first = [0, 2, 4, 97, 98, 2, 1, 2, 118];
  const second = [1, 1, 0xc8, 99, 0x80, 1, 0, 127, 1, 3, 0xac, 2];
  assertEquals(contentOf(leaf), [...first, ...second]);
  const body = new EntryBody();
  assertEquals(body.read(leaf.bytes, first.length), leaf.used);
  assertEquals(
    [body.expiresAtMs, body.revision, body.createRevision, body.address],
    [128, 127, 1, 300],
  );
});

Deno.test("only a short uncompressed value is inline", () => {
  const max = COLD_INLINE_SIZE_BYTES_MAX;
  const bodies = [{ storedLength: max }, { storedLength: max + 1 }, { isCompressed: true }];
  assertEquals(bodies.map((fields) => bodyOf(fields).isInline), [true, false, false]);
});

Deno.test("the bytes of a leaf depend only on its keys", () => {
  const keys = ["a", "ab", "abc", "abd", "b", "ba\0"];
  const expected = contentOf(plainLeaf(...keys));
  assertEquals(contentOf(plainLeaf(...keys.toReversed())), expected);
  for (const key of keys) {
    const leaf = plainLeaf(...keys);
    assert(leaf.seek(viewOf(key)));
    leaf.remove(sought.at);
    assertEquals(contentOf(leaf), contentOf(plainLeaf(...keys.filter((other) => other !== key))));
  }
});

Deno.test("a split gives the upper leaf the shortest fence, and a merge undoes it", () => {
  const keys = ["key-a1", "key-a2", "key-b1", "key-b2"];
  const leaf = plainLeaf(...keys);
  leaf.seek(viewOf(keys[2]));
  const upper = leaf.split(sought.at);
  assertEquals([upper.fence, contentOf(upper)], ["key-b", contentOf(plainLeaf(...keys.slice(2)))]);
  leaf.absorb(upper);
  leaf.absorb(plainLeaf());
  assertEquals(contentOf(leaf), contentOf(plainLeaf(...keys)));
});

Deno.test("entries are visited by expiry and then by key", () => {
  const expiries = { a: 30, b: 10, c: Infinity, d: 20, e: 10, f: 20 };
  const leaf = leafOf(
    Object.fromEntries(Object.entries(expiries).map(([key, ms]) => [key, { expiresAtMs: ms }])),
  );
  let order = "";
  for (let at = leaf.findNextDue(0, -1); at >= 0 && order.length < 9;) {
    order += leaf.keyAt(at).start(1);
    at = leaf.findNextDue(expiries[order.at(-1)], at);
  }
  assertEquals([order, leaf.findEarliestExpiry(), leaf.countExpiring()], ["bedfa", 10, 5]);
});
