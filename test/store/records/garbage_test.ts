// Tests that a heap calls only that garbage reclaimable which compaction can free.

import { assert, assertEquals } from "@std/assert";
import { HEAP_PAGE_SIZE_BYTES_MIN } from "../../../src/base/limits.ts";
import { Compactor } from "../../../src/store/records/compactor.ts";
import { RecordHeap } from "../../../src/store/records/record_heap.ts";

Deno.test("garbage is reclaimable only in closed pages that the history does not pin", () => {
  const heap = new RecordHeap();
  const measure = () => new Compactor(heap, undefined).measureGarbage();
  const write = () => heap.reserve(HEAP_PAGE_SIZE_BYTES_MIN / 2, "changes");
  const pinned = write();
  assertEquals(measure(), { reclaimableBytes: 0, trimmableBytes: 0 });
  heap.pin(pinned);
  write();
  write();
  const { reclaimableBytes, trimmableBytes } = measure();
  assert(reclaimableBytes === 0 && trimmableBytes > 0);
});
