// Eviction from the hot tier in FIFO order of pages. Reads do not promote a record.
//
// It scans the oldest page that the watch history does not pin (invariant: history-stays-hot), and
// offers each live record to the cold tier. A record that must stay hot moves to a page that is
// never evicted, so the scanned page is always freed and no record is offered in a loop.

import { copyRange } from "../../base/bytes.ts";
import type { CowUint32Array } from "./cow_uint32_array.ts";
import type { RecordAddress, RecordHeap } from "./record_heap.ts";

export class Evictor {
  readonly #heap: RecordHeap;
  /** Record address of each slot. */
  readonly #addresses: CowUint32Array;
  /** Number and serial of the page that is being evicted, and the scan offset. */
  #number = 0;
  #serial = -1;
  #at = 0;

  constructor(heap: RecordHeap, addresses: CowUint32Array) {
    this.#heap = heap;
    this.#addresses = addresses;
  }

  /**
   * Scans about `sizeBytes` and returns the bytes scanned, which are 0 if no page can be evicted.
   * `spill` moves a record to the cold tier, or returns false if the record must stay hot.
   */
  evict(sizeBytes: number, spill: (address: RecordAddress) => boolean): number {
    const heap = this.#heap;
    let scannedBytes = 0;
    while (scannedBytes < sizeBytes) {
      // The heap frees the page with its last live record, and may reuse the page and its number.
      const { serial, used } = heap.pageNumbered(this.#number);
      if (serial !== this.#serial || this.#at === used) {
        this.#number = heap.closeOldestEvictable();
        if (this.#number === 0) break;
        this.#serial = heap.pageNumbered(this.#number).serial;
        this.#at = 0;
      }
      const page = heap.pageNumbered(this.#number);
      const at = this.#at;
      const end = this.#at = page.end(at);
      scannedBytes += end - at;
      const address = heap.addressIn(this.#number, at);
      const slot = page.slot(at);
      if (this.#addresses.get(slot) !== address || spill(address)) continue;
      const destination = heap.reserve(end - at, "resident");
      copyRange(page.bytes, at, end, heap.page.bytes, heap.at);
      this.#addresses.set(slot, destination);
      heap.hold(destination);
      heap.drop(address);
    }
    return scannedBytes;
  }
}
