// Token bucket that slows a group's writes while a follower catches up. It admits a fixed rate plus
// half of what the follower acknowledges, so the follower gains ground and writes never stop.

/** Rate that is always admitted, about 1 MiB/s. */
const BYTES_PER_MS_MIN = 1024;
/** Bound on both credit and debt. It limits bursts, and ends every rejection within a second. */
const BALANCE_BYTES_MAX = 1000 * BYTES_PER_MS_MIN;

export class WriteThrottle {
  /** It starts full, so that writes below the fixed rate are never rejected. */
  #balanceBytes = BALANCE_BYTES_MAX;
  #refilledMs: number;

  constructor(nowMs: number) {
    this.#refilledMs = nowMs;
  }

  get admits(): boolean {
    return this.#balanceBytes >= 0;
  }

  refill(nowMs: number): void {
    this.#add((nowMs - this.#refilledMs) * BYTES_PER_MS_MIN);
    this.#refilledMs = nowMs;
  }

  acknowledged(sizeBytes: number): void {
    this.#add(sizeBytes / 2);
  }

  charge(sizeBytes: number): void {
    this.#add(-sizeBytes);
  }

  #add(bytes: number): void {
    const balanceBytes = Math.min(this.#balanceBytes + bytes, BALANCE_BYTES_MAX);
    this.#balanceBytes = Math.max(balanceBytes, -BALANCE_BYTES_MAX);
  }
}
