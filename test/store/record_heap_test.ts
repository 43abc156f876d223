// Tests when the record heap frees, recycles and offers its pages, and how slots are reused.

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  HEAP_PAGE_SIZE_BYTES_MIN as PAGE_BYTES,
  HEAP_SPARE_PAGES_MAX,
  KEY_SIZE_BYTES_MAX,
} from "../../src/base/limits.ts";
import { CowUint32Array, SEGMENT_WORDS } from "../../src/store/records/cow_uint32_array.ts";
import {
  type RecordAddress,
  RecordHeap,
  type Stream,
} from "../../src/store/records/record_heap.ts";
import { headSize } from "../../src/store/records/record_page.ts";
import { SlotAllocator } from "../../src/store/records/slot_allocator.ts";
import { CodecError } from "../../src/base/codec.ts";
import { times } from "./builders.ts";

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

Deno.test("only a record above half of the largest page gets a page of exactly its size", () => {
  const HALF_BYTES = 512 * 1024;
  const observe = (sizeBytes) => {
    const heap = new RecordHeap();
    const first = heap.pageOf(heap.reserve(8, "changes"));
    const large = heap.pageOf(heap.reserve(sizeBytes, "changes"));
    return [large.bytes.length, heap.pageOf(heap.reserve(8, "changes")) === first];
  };
  assertEquals(observe(HALF_BYTES), [HALF_BYTES, false]);
  assertEquals(observe(HALF_BYTES + 1), [HALF_BYTES + 8, true]);
});

Deno.test("the pool keeps a limited number of pages", () => {
  const heap = new RecordHeap();
  const addresses = times(HEAP_SPARE_PAGES_MAX + 1, () => append(heap, PER_PAGE)).flat();
  const pages = new Set(addresses.map((address) => heap.pageOf(address)));
  append(heap, 1);
  for (const address of addresses) heap.drop(address);
  heap.settle();
  heap.settle();
  const reopened = times(HEAP_SPARE_PAGES_MAX + 1, () => {
    const [address] = append(heap, 1, "moved");
    const page = heap.pageOf(address);
    heap.reserve(PAGE_BYTES - SIZE_BYTES, "moved");
    heap.drop(address);
    return pages.has(page);
  });
  assertEquals(reopened, [...Array(HEAP_SPARE_PAGES_MAX).fill(true), false]);
});

Deno.test("a clone never recycles a page of its origin", () => {
  const heap = new RecordHeap();
  const addresses = append(heap, PER_PAGE);
  const clone = heap.clone();
  for (const address of addresses) clone.drop(address);
  clone.settle();
  assert(clone.pageOf(append(clone, 1)[0]) !== heap.pageOf(addresses[0]));
});

Deno.test("a clone keeps the pins, live sizes and free page numbers of its origin", () => {
  const heap = new RecordHeap();
  const freed = append(heap, PER_PAGE);
  const [pinned, garbage] = append(heap, 2);
  heap.pin(pinned);
  for (const address of [...freed, garbage]) heap.drop(address);
  const { historicBytes, pinnedLiveBytes, pageCount } = heap.clone();
  assertEquals([historicBytes, pinnedLiveBytes, pageCount], [SIZE_BYTES, SIZE_BYTES, 1]);
});

Deno.test("eviction goes by the age of pages, not by their reused numbers", () => {
  const heap = new RecordHeap();
  const freed = append(heap, PER_PAGE);
  const [older] = append(heap, PER_PAGE);
  for (const address of freed) heap.drop(address);
  assertEquals(append(heap, 1), [freed[0]]);
  assertEquals(heap.addressIn(heap.closeOldestEvictable(), 0), older);
});

Deno.test("a tombstone cannot have a key that is too long", () => {
  const key = new Uint8Array(KEY_SIZE_BYTES_MAX + 1);
  assertThrows(() => new RecordHeap().writeRemoval(key, 0, key.length, false, 1), CodecError);
});
