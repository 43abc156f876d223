// Spreads the reads of large values over turns of the event loop. One ReadIndex releases many reads
// at once, and each copies its value before any frontend can see the size and apply backpressure.

import { registerGauges } from "../../base/gauges.ts";
import { READ_BYTES_PER_TURN_MAX, READ_PACED_SIZE_BYTES_MIN } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Store } from "../../store/mod.ts";
import type { MemoryLedger } from "../memory_ledger.ts";
import type { ReadScope } from "./read_scope.ts";

export class ReadPacer {
  readonly #clock: Pick<Clock, "defer">;
  readonly #ledger: MemoryLedger;
  /** Size of the large values that have been read in this turn. */
  #readBytes = 0;
  #waiting: (() => void)[] = [];

  constructor(clock: Pick<Clock, "defer">, ledger: MemoryLedger) {
    this.#clock = clock;
    this.#ledger = ledger;
    registerGauges(clock, { "paced reads": () => this.#waiting.length });
  }

  /** Returns whether a read must wait for a later turn. A read of small values never does. */
  holdsBack({ keys, ranges }: ReadScope, store: Pick<Store, "mayReachSize">): boolean {
    return this.#isExhausted &&
      (ranges.length > 0 || keys.some((key) => store.mayReachSize(key, READ_PACED_SIZE_BYTES_MIN)));
  }

  get #isExhausted(): boolean {
    return this.#readBytes >= READ_BYTES_PER_TURN_MAX;
  }

  /** Counts a value that has been read. */
  count(sizeBytes: number): void {
    if (sizeBytes < READ_PACED_SIZE_BYTES_MIN) return;
    if (this.#readBytes === 0) this.#clock.defer(() => this.#beginTurn());
    this.#readBytes += sizeBytes;
  }

  /** Counts the last value of a scan page, and makes room for the copies that send it to a peer. */
  countPage(sizeBytes: number): void {
    this.count(sizeBytes);
    this.#ledger.announce(2 * sizeBytes);
  }

  /** Runs a read in a later turn. Call it only for a read that `holdsBack`. */
  postpone(read: () => void): void {
    this.#waiting.push(read);
  }

  #beginTurn(): void {
    // Those reads have left garbage, and the next ones will be as large.
    this.#ledger.announce(this.#readBytes);
    this.#ledger.buffers.countChurn(this.#readBytes);
    this.#readBytes = 0;
    let started = 0;
    while (started < this.#waiting.length && !this.#isExhausted) this.#waiting[started++]();
    this.#waiting = this.#waiting.slice(started);
  }
}
