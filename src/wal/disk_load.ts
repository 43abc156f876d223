// Measures the load on a node's disk: how much the WAL writes, which background work must keep up
// with, and whether the disk's bandwidth is what limits the node.
//
// Only large writes count towards saturation. Under group commit some sync is in flight at almost
// any load, but the duration of a small one is latency.

/** Size from which a write's duration counts as busy time. */
const BULK_BYTES = 256 * 1024;
/** Length of one measurement. */
const WINDOW_MS = 3000;
/** Fraction of a measurement for which a saturated disk is busy. */
const SATURATED_SHARE = 3 / 4;
/** Time for which a saturated measurement stays valid. It bridges the load of a snapshot. */
const VALID_MS = 60_000;

export class DiskLoad {
  /** Bytes that the WAL has written since the process started. */
  logBytes = 0;
  #windowStartMs = -Infinity;
  #busyMs = 0;
  #busyBytes = 0;
  #saturatedMs = -Infinity;
  #bytesPerSecond = 0;

  /** Records that writing `sizeBytes` has kept the disk for the `durationMs` before `nowMs`. */
  record(sizeBytes: number, durationMs: number, nowMs: number): void {
    if (sizeBytes < BULK_BYTES) return;
    if (this.#busyBytes === 0) this.#windowStartMs = nowMs - durationMs;
    this.#busyMs += durationMs;
    this.#busyBytes += sizeBytes;
    const elapsedMs = nowMs - this.#windowStartMs;
    if (elapsedMs < WINDOW_MS) return;
    if (this.#busyMs >= SATURATED_SHARE * elapsedMs) {
      this.#saturatedMs = nowMs;
      this.#bytesPerSecond = Math.round(1000 * this.#busyBytes / elapsedMs);
    }
    this.#busyMs = this.#busyBytes = 0;
  }

  /** Returns the rate that the disk reached, if it was saturated recently. */
  findSaturatedBytesPerSecond(nowMs: number): number | undefined {
    return nowMs - this.#saturatedMs < VALID_MS ? this.#bytesPerSecond : undefined;
  }
}
