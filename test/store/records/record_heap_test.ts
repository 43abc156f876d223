// Tests when the record heap frees and offers its pages, and how slots are reused.

import { assert, assertEquals, assertThrows } from "@std/assert";
import {
  HEAP_PAGE_SIZE_BYTES_MIN as PAGE_BYTES,
  KEY_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import {
  type RecordAddress,
  RecordHeap,
  type Stream,
} from "../../../src/store/records/record_heap.ts";
import { headSize } from "../../../src/store/records/record_page.ts";
import { CodecError } from "../../../src/base/codec.ts";

const SIZE_BYTES = 1024;
const PER_PAGE = PAGE_BYTES / SIZE_BYTES;

/** Appends live entries of `SIZE_BYTES`. Tombstones serve, because the heap reads only the size. */
function append(heap: RecordHeap, count: number, stream: Stream = "changes"): RecordAddress[] {
  return Array.from({ length: count }, () => {
    const address = heap.reserve(SIZE_BYTES, stream);
    heap.page.writeRemovalHead(heap.at, SIZE_BYTES - headSize(false, false), "delete", 1);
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

Deno.test("an unused page is freed only after it has settled and no clone can read it", () => {
  const isFreed = (before: (heap: RecordHeap) => void, after: (heap: RecordHeap) => void) => {
    const heap = new RecordHeap();
    const addresses = append(heap, PER_PAGE + 1).slice(0, -1);
    const page = heap.pageOf(addresses[0]);
    before(heap);
    for (const address of addresses) heap.drop(address);
    after(heap);
    return page.bytes.length === 0;
  };
  const nothing = () => {};
  const settle = (heap: RecordHeap) => heap.settle();
  const releaseNested = (isInnerReleased: boolean) => (heap: RecordHeap) => {
    const outer = heap.clone();
    const inner = outer.clone();
    outer.release();
    if (isInnerReleased) inner.release();
  };
  assert(isFreed(nothing, settle));
  assert(!isFreed(nothing, nothing));
  const clones: RecordHeap[] = [];
  const cloneTwice = (heap: RecordHeap) => clones.splice(0, 2, heap.clone(), heap.clone());
  assert(!isFreed(cloneTwice, (heap) => (heap.settle(), clones[1].release())));
  assert(isFreed(cloneTwice, (heap) => (heap.settle(), clones.forEach((c) => c.release()))));
  assert(!isFreed((heap) => heap.clone(), settle));
  assert(isFreed((heap) => heap.clone().release(), settle));
  assert(!isFreed(releaseNested(false), settle));
  assert(isFreed(releaseNested(true), settle));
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

Deno.test("a clone never frees a page of its origin", () => {
  const heap = new RecordHeap();
  const addresses = append(heap, PER_PAGE);
  const clone = heap.clone();
  for (const address of addresses) clone.drop(address);
  clone.settle();
  clone.release();
  assert(heap.pageOf(addresses[0]).bytes.length > 0);
});

Deno.test("a tombstone cannot have a key that is too long", () => {
  const key = new Uint8Array(KEY_SIZE_BYTES_MAX + 1);
  assertThrows(() => new RecordHeap().writeRemoval(key, 0, key.length, "delete", 1), CodecError);
});

Deno.test("small records between large ones share their pages", () => {
  const heap = new RecordHeap();
  for (let i = 0; i < PER_PAGE; i++) {
    heap.reserve(2 * PAGE_BYTES, "changes");
    append(heap, 1);
  }
  assertEquals(heap.heldBytes, PER_PAGE * 2 * PAGE_BYTES + heap.liveBytes);
});
