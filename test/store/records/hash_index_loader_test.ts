// Tests the batches in which the loader fills a hash index.

import { assertEquals } from "@std/assert";
import { INDEX_LOADER_HASHES_MAX, INDEX_LOADER_HASHES_MIN } from "../../../src/base/limits.ts";
import { HashIndexLoader } from "../../../src/store/records/hash_index_loader.ts";

/** Adds `count` slots to an index of `segments`. Returns each batch's first slot and length. */
function load(count, segments) {
  const batches = [];
  const loader = new HashIndexLoader({
    makeSegment: (segment) => segment < segments,
    insertAll: (hashes, first) => batches.push([first, hashes.length]),
  });
  for (let slot = 0; slot < count; slot++) loader.add(slot, 5 + slot);
  loader.flush();
  return batches;
}

Deno.test("batches start small and double", () => {
  const min = INDEX_LOADER_HASHES_MIN;
  assertEquals(load(3 * min + 1, 1), [[5, min], [5 + min, 2 * min], [5 + 3 * min, 1]]);
});

Deno.test("no batch is inserted while segments are being allocated, unless the buffer is full", () => {
  const max = INDEX_LOADER_HASHES_MAX;
  assertEquals(load(max + 1, Infinity), [[5, max], [5 + max, 1]]);
});
