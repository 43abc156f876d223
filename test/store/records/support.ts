// A record heap with a table of slots, for the tests of compaction and eviction.

import { HEAP_PAGE_SIZE_BYTES_MIN } from "../../../src/base/limits.ts";
import { CowUint32Array } from "../../../src/store/records/cow_uint32_array.ts";
import { RecordHeap } from "../../../src/store/records/record_heap.ts";
import { headSize } from "../../../src/store/records/record_page.ts";
import { writeEncodedValue } from "../../../src/store/value.ts";
import { times } from "../../support/arrays.ts";

export const RECORD_BYTES = 1024;
export const PER_PAGE = HEAP_PAGE_SIZE_BYTES_MIN / RECORD_BYTES;

export class SlottedHeap {
  readonly heap = new RecordHeap();
  readonly addresses = new CowUint32Array();
  #count = 0;

  /** Appends live records of `RECORD_BYTES` whose revisions are their slots. Returns the slots. */
  add(count, stream = "changes") {
    const { heap } = this;
    return times(count, () => {
      const slot = this.#count++;
      const address = heap.reserve(RECORD_BYTES, stream);
      const keyAt = heap.page.writeHead(heap.at, slot, 0, 1, slot, slot, undefined);
      const value = new Uint8Array(RECORD_BYTES - headSize(false, false) - 5);
      writeEncodedValue(heap.page.bytes, keyAt, value);
      heap.hold(address);
      this.addresses.set(slot, address);
      return slot;
    });
  }

  remove(slot) {
    this.heap.drop(this.addresses.get(slot));
    this.addresses.set(slot, 0);
  }

  pageOf(slot) {
    return this.heap.pageOf(this.addresses.get(slot));
  }

  revisionOf(slot) {
    return this.heap.record(this.addresses.get(slot)).revision;
  }
}
