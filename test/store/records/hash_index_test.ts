// Tests the hash index with chosen hashes: collisions, growth, shrinking and clones.

import { assert, assertEquals } from "@std/assert";
import { HashIndex } from "../../../src/store/records/hash_index.ts";
import { times } from "../../support/arrays.ts";

/** Slot whose key is being looked up. */
let wanted = 0;
const matches = (slot) => slot === wanted;
const has = (index, hash, slot) => (wanted = slot, index.find(hash) === slot);
const spread = (slot) => Math.imul(slot + 1, 0x9e3779b1) >>> 0;
const countFound = (index, count) =>
  times(count, (i) => has(index, spread(i), i)).filter(Boolean).length;

function filled(count) {
  const index = new HashIndex(matches);
  for (let slot = 0; slot < count; slot++) index.insert(spread(slot), slot);
  return index;
}

Deno.test("slots with equal hashes are told apart by their keys, across the end of a segment", () => {
  for (const removed of [0, 1, 2, 3, 9]) {
    const index = new HashIndex(matches);
    const hashes = [0xffff, 0xffff, 0, 0xffff];
    index.insertAll(Uint32Array.from(hashes), 0);
    index.remove(hashes[removed] ?? 0xffff, removed);
    const found = hashes.map((hash, slot) => has(index, hash, slot));
    assertEquals(found, hashes.map((_, slot) => slot !== removed));
  }
});

Deno.test("a clone keeps its slots while its origin changes and splits", () => {
  const index = filled(2000);
  const clone = index.clone(matches);
  index.remove(spread(0), 0);
  for (let slot = 2000; slot < 4000; slot++) index.insert(spread(slot), slot);
  for (const slot of [1, 2]) clone.remove(spread(slot), slot);
  assertEquals([countFound(index, 4000), countFound(clone, 4000)], [3999, 1998]);
});

Deno.test("a presized index keeps its slots, and takes the announced number without growing", () => {
  const index = filled(20);
  index.reserve(2000);
  const { sizeBytes } = index;
  assertEquals(times(5, (segment) => index.makeSegment(segment)), [true, true, true, true, false]);
  index.insertAll(Uint32Array.from(times(1980, (i) => spread(20 + i))), 20);
  assertEquals([index.sizeBytes, countFound(index, 2000)], [sizeBytes, 2000]);
  assert(sizeBytes < 12 * 2000);
});

Deno.test("a bulk insert grows an index that was not presized", () => {
  const index = new HashIndex(matches);
  index.insertAll(Uint32Array.from(times(1000, spread)), 0);
  assertEquals(countFound(index, 1000), 1000);
});

Deno.test("a slot that cannot be separated from a full segment is reported as a possible miss", () => {
  const index = new HashIndex(matches);
  const hashOf = (slot) => slot << 2;
  for (let slot = 0; slot < 870; slot++) index.insert(hashOf(slot), slot);
  assert(!index.mayMiss(0));
  index.insert(hashOf(870), 870);
  assertEquals(
    [has(index, hashOf(870), 870), index.mayMiss(0), index.mayMiss(1 << 12)],
    [false, true, false],
  );
  for (let slot = 870; slot > 200; slot--) index.remove(hashOf(slot), slot);
  index.shrink(0);
  assertEquals([has(index, hashOf(200), 200), index.mayMiss(0)], [true, true]);
});

Deno.test("an index reports the memory that it gains and gives back", () => {
  const index = filled(5000);
  const fullBytes = index.sizeBytes;
  assert(fullBytes > 8 * 5000 && fullBytes < 24 * 5000, `${fullBytes} bytes`);
  const clone = index.clone(matches);
  for (let slot = 0; slot < 5000; slot++) {
    index.remove(spread(slot), slot);
    index.shrink(spread(slot));
  }
  assert(index.sizeBytes > 0 && index.sizeBytes < fullBytes / 8, `${index.sizeBytes} bytes`);
  assertEquals(clone.sizeBytes, fullBytes);
});
