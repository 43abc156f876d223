// Tests that a heap calls only that garbage reclaimable which compaction can free.

import { assert, assertEquals } from "@std/assert";
import { HEAP_PAGE_SIZE_BYTES_MIN, HEAP_WASTE_BYTES_MIN } from "../../../src/base/limits.ts";
import { Compactor } from "../../../src/store/records/compactor.ts";
import { RecordHeap } from "../../../src/store/records/record_heap.ts";

Deno.test("garbage is reclaimable only in closed pages that the history does not pin", () => {
  const heap = new RecordHeap();
  const measure = () => new Compactor(heap, undefined).measureGarbage();
  const write = () => heap.reserve(HEAP_PAGE_SIZE_BYTES_MIN / 2, "changes");
  heap.pin(write());
  assertEquals(heap.measureClosedGarbage(), { unpinnedBytes: 0, pinnedBytes: 0 });
  while (heap.heldBytes < 2 * HEAP_WASTE_BYTES_MIN) heap.pin(write());
  const { reclaimableBytes, trimmableBytes } = measure();
  assert(reclaimableBytes === 0 && trimmableBytes > 0);
});
