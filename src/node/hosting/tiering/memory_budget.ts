// The node-wide memory budget for data. Each partition reports its size when it changes, so the
// total is known without visiting all partitions.

/** Memory that a busy node needs beside its data: the runtime, garbage, caches and requests. */
const OVERHEAD_BYTES = 192 * 1024 * 1024;
/** Fraction of the memory limit, beyond the overhead, that data may use. */
const DATA_SHARE = 0.7;
/** Smallest budget, as a fraction of the memory limit. */
const DATA_SHARE_MIN = 1 / 8;
/** Fraction of the budget that eviction frees beyond the excess, so that it runs in batches. */
const BATCH_SHARE = 1 / 64;
/** Excess, as a fraction of the budget, from which apply waits for eviction. */
const OVERRUN_SHARE = 1 / 16;

/**
 * Returns the budget of a node with the given memory limit. It leaves room for the pages that
 * clones keep alive, and stays below the point at which the memory guard trims the watch history.
 */
export function deriveBudgetBytes(memoryMaxBytes: number): number {
  const spareBytes = memoryMaxBytes - OVERHEAD_BYTES;
  return Math.floor(Math.max(spareBytes * DATA_SHARE, memoryMaxBytes * DATA_SHARE_MIN));
}

export class MemoryBudget {
  /** The budget, or Infinity if tiering is off. */
  readonly sizeBytes: number;
  /** The budget in effect, which is lower while the process is short of memory. */
  #limitBytes: number;
  /** Memory of all stores, including their cold indexes, and of the snapshots being loaded. */
  usedBytes = 0;

  constructor(sizeBytes: number) {
    this.sizeBytes = this.#limitBytes = sizeBytes;
  }

  /** Sets the budget in effect, which never exceeds `sizeBytes`. */
  lowerTo(limitBytes: number): void {
    this.#limitBytes = Math.max(0, Math.min(this.sizeBytes, limitBytes));
  }

  get isLimited(): boolean {
    return this.sizeBytes < Infinity;
  }

  get batchBytes(): number {
    return this.sizeBytes * BATCH_SHARE;
  }

  get isExceeded(): boolean {
    return this.usedBytes > this.#limitBytes;
  }

  /** Whether eviction has fallen so far behind that apply should wait for it. */
  get isOverrun(): boolean {
    return this.usedBytes > this.#limitBytes * (1 + OVERRUN_SHARE);
  }

  /** Whether eviction has freed enough to stop. */
  get hasHeadroom(): boolean {
    return this.usedBytes <= this.#limitBytes - this.batchBytes;
  }
}
