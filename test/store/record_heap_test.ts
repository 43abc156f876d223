// Tests when the record heap frees, recycles and offers its pages, and how slots are reused.

import { assert, assertEquals } from "@std/assert";
import { HEAP_PAGE_SIZE_BYTES_MIN as PAGE_BYTES } from "../../src/base/limits.ts";
import { CowUint32Array, SEGMENT_WORDS } from "../../src/store/records/cow_uint32_array.ts";
import {
  type RecordAddress,
  RecordHeap,
  type Stream,
} from "../../src/store/records/record_heap.ts";
import { headSize } from "../../src/store/records/record_page.ts";
import { SlotAllocator } from "../../src/store/records/slot_allocator.ts";

const SIZE_BYTES = 1024;
const PER_PAGE = PAGE_BYTES / SIZE_BYTES;

/** Appends live entries of `SIZE_BYTES`. Tombstones serve, because the heap reads only the size. */
function append(heap: RecordHeap, count: number, stream: Stream = "changes"): RecordAddress[] {
  return Array.from({ length: count }, () => {
    const address = heap.reserve(SIZE_BYTES, stream);
    heap.page.writeRemovalHead(heap.at, SIZE_BYTES - headSize(false, false), false, 1);
    heap.holdReserved(address);
    return address;
  });
}

Deno.test("a page is freed once it is closed and has no live record", () => {
  for (const stream of ["changes", "moved", "resident"] as const) {
    const heap = new RecordHeap();
    const observe = () => [heap.pageCount, heap.heldBytes, heap.liveBytes];
    for (const address of append(heap, PER_PAGE, stream)) heap.drop(address);
    assertEquals(observe(), [1, PAGE_BYTES, 0], stream);
    const addresses = append(heap, PER_PAGE + 1, stream);
    assertEquals(observe(), [2, 2 * PAGE_BYTES, PAGE_BYTES + SIZE_BYTES], stream);
    for (const address of addresses.slice(0, -1)) heap.drop(address);
    assertEquals(observe(), [1, PAGE_BYTES, SIZE_BYTES], stream);
  }
});

Deno.test("a pinned page is neither compacted, evicted nor freed", () => {
  const heap = new RecordHeap();
  const [first, ...rest] = append(heap, PER_PAGE + 1).slice(0, -1);
  heap.pin(first);
  for (const address of rest) heap.drop(address);
  assertEquals(
    [heap.historicBytes, heap.pinnedLiveBytes, heap.evictableBytes, heap.mostWasteful(0)],
    [PAGE_BYTES - SIZE_BYTES, SIZE_BYTES, PAGE_BYTES, 0],
  );
  heap.drop(first);
  assertEquals(heap.pageCount, 2);
  heap.unpin(first);
  assertEquals([heap.pageCount, heap.historicBytes, heap.pinnedLiveBytes], [1, 0, 0]);
});

Deno.test("compaction picks the closed page with the most garbage, above a total", () => {
  const heap = new RecordHeap();
  const pages = [1, 3, 2, 9].map((count) => append(heap, PER_PAGE).slice(0, count));
  for (const address of pages.flat()) heap.drop(address);
  assertEquals(heap.mostWasteful(6 * SIZE_BYTES), 0);
  assertEquals(heap.addressIn(heap.mostWasteful(6 * SIZE_BYTES - 1), 0), pages[1][0]);
});

Deno.test("eviction closes the oldest page that is not resident", () => {
  const heap = new RecordHeap();
  append(heap, 1, "resident");
  const streams = ["moved", "changes"] as const;
  const addresses = streams.flatMap((stream) => append(heap, 1, stream));
  assertEquals(heap.evictableBytes, 2 * PAGE_BYTES);
  for (const [i, address] of addresses.entries()) {
    assertEquals(heap.addressIn(heap.closeOldestEvictable(), 0), address);
    heap.drop(address);
    assertEquals(heap.pageCount, 2 - i);
  }
  assertEquals(heap.closeOldestEvictable(), 0);
});

Deno.test("a freed page is recycled only after it has settled and no clone can read it", () => {
  const isRecycled = (before: (heap: RecordHeap) => void, after: (heap: RecordHeap) => void) => {
    const heap = new RecordHeap();
    const addresses = append(heap, PER_PAGE + 1).slice(0, -1);
    const page = heap.pageOf(addresses[0]);
    before(heap);
    for (const address of addresses) heap.drop(address);
    after(heap);
    return heap.pageOf(append(heap, 1, "moved")[0]) === page;
  };
  const nothing = () => {};
  const settle = (heap: RecordHeap) => heap.settle();
  const releaseNested = (isInnerReleased: boolean) => (heap: RecordHeap) => {
    const outer = heap.clone();
    const inner = outer.clone();
    outer.release();
    if (isInnerReleased) inner.release();
  };
  assert(isRecycled(nothing, settle));
  assert(!isRecycled(nothing, nothing));
  assert(!isRecycled(nothing, (heap) => (heap.settle(), heap.dropSpare())));
  assert(!isRecycled((heap) => heap.clone(), settle));
  assert(isRecycled((heap) => heap.clone().release(), settle));
  assert(!isRecycled(releaseNested(false), settle));
  assert(isRecycled(releaseNested(true), settle));
});

Deno.test("a clone keeps its sizes, and reports the pages that only it retains", () => {
  const heap = new RecordHeap();
  const addresses = append(heap, PER_PAGE + 1).slice(0, -1);
  const clone = heap.clone();
  assertEquals(clone.outlivedBytes, 0);
  for (const address of addresses) heap.drop(address);
  assertEquals(
    [clone.outlivedBytes, clone.heldBytes, clone.liveBytes, clone.pagesBegun],
    [PAGE_BYTES, 2 * PAGE_BYTES, PAGE_BYTES + SIZE_BYTES, 2],
  );
});

Deno.test("freed slots are reused first, then vacated slots from the lowest, then new ones", () => {
  const addresses = new CowUint32Array();
  const slots = new SlotAllocator(addresses);
  const allocate = (count: number) =>
    Array.from({ length: count }, () => {
      const slot = slots.allocate();
      addresses.set(slot, 1);
      return slot;
    });
  const firstSegment = allocate(SEGMENT_WORDS);
  allocate(3);
  const fullBytes = addresses.sizeBytes;
  for (const slot of [SEGMENT_WORDS + 1, ...firstSegment]) slots.vacate(slot);
  assertEquals(addresses.sizeBytes, fullBytes / 2);
  slots.free(SEGMENT_WORDS);
  const expected = [SEGMENT_WORDS, ...firstSegment, SEGMENT_WORDS + 1, SEGMENT_WORDS + 3];
  assertEquals(allocate(expected.length), expected);
  assertEquals(addresses.sizeBytes, fullBytes);
});
