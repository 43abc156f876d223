// Counts the records that long requests hold, in the `scripts` account of the node's memory ledger.
// The size of a request is known only as it runs. A request that outgrows the memory that older
// requests leave free therefore drops its attempt, and runs again when they have finished.

import { REDIS_LONG_HELD_BYTES_MAX, REDIS_LONG_REQUESTS_MAX } from "../../base/limits.ts";
import type { MemoryHolder, MemoryLedger } from "../../node/memory_ledger.ts";
import { HeadroomMeter } from "../headroom.ts";

/** Fraction of the memory limit that the oldest request may take from the node's headroom. */
const HEADROOM_SHARE = 1 / 5;

export class LongMemory implements MemoryHolder {
  readonly #ledger: MemoryLedger;
  /** The size of each request that holds records, oldest first. */
  readonly #sizesBytes = new Map<object, number>();
  readonly #meters = new WeakMap<object, HeadroomMeter>();
  #roomBytes = Infinity;

  constructor(ledger: MemoryLedger) {
    this.#ledger = ledger;
    ledger.register("scripts", this);
  }

  measureBytes(): number {
    return this.#sizesBytes.values().reduce((sum, sizeBytes) => sum + sizeBytes, 0);
  }

  setRoom(roomBytes: number): void {
    this.#roomBytes = roomBytes;
  }

  /** Returns whether no other request holds memory ahead of this one. */
  isOldest(request: object): boolean {
    return this.#sizesBytes.keys().next().value === request;
  }

  /**
   * Records the size of a request, whose commit will take `commitBytes` more. Returns false, and
   * counts nothing, if that does not fit.
   */
  hold(request: object, sizeBytes: number, commitBytes = 0): boolean {
    const grownBytes = sizeBytes - (this.#sizesBytes.get(request) ?? 0);
    this.#sizesBytes.set(request, sizeBytes);
    const bytesMin = REDIS_LONG_HELD_BYTES_MAX / REDIS_LONG_REQUESTS_MAX;
    const fits = this.isOldest(request)
      ? sizeBytes <= Math.max(bytesMin, this.#roomBytes + HEADROOM_SHARE * this.#ledger.maxBytes)
      : grownBytes <= 0 || this.measureBytes() <= Math.max(bytesMin, this.#roomBytes);
    const meter = this.#meters.get(request) ?? new HeadroomMeter(this.#ledger);
    this.#meters.set(request, meter);
    // The next slice will probably grow as much.
    if (fits && meter.take(Math.max(0, grownBytes), commitBytes)) return true;
    this.#sizesBytes.set(request, 0);
    return false;
  }

  release(request: object): void {
    this.#sizesBytes.delete(request);
  }
}
