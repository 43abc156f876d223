// Decides how much of the caches a node needs evicted. It compares the live data with a budget,
// because the process shrinks only after compaction. An eviction therefore counts as soon as it is
// applied, and one shortage is not cured twice.

import { CACHE_DATA_SHARE } from "../../../base/limits.ts";

/** Fraction of the budget that is freed beyond the excess, so that eviction runs in batches. */
const BATCH_SHARE = 1 / 128;
/** Ratio of compacted to live bytes that the budget allows for. More counts as overhead. */
const COMPACTED_RATIO = 1.05;
/** Fraction of the budget that overhead may take before a pause of the writes has confirmed it. */
const UNCONFIRMED_SHARE_MAX = 1 / 4;

export interface CacheSample {
  readonly hasCaches: boolean;
  /** Memory that the process needs beside its stores. */
  readonly overheadBytes: number;
  /** The part of the overhead that is known not to pass with the load. */
  readonly confirmedOverheadBytes: number;
  /** Memory of the stores after compaction, and without their free page space too. */
  readonly compactedBytes: number;
  readonly liveBytes: number;
  /** Memory that tiering can free by moving values to disk. */
  readonly movableBytes: number;
}

export class CacheBudget {
  /** Fraction of every partition's cache entries that should be evicted now. */
  excessShare = 0;
  /** Whether eviction has found nothing more to free for this node. */
  isExhausted = false;
  /** Whether there are caches, and the data is within the budget or eviction can reduce it. */
  canMakeRoom = false;
  readonly #maxBytes: number;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  update(sample: CacheSample): void {
    const { hasCaches, liveBytes, confirmedOverheadBytes } = sample;
    const passingBytesMax = UNCONFIRMED_SHARE_MAX * (this.#maxBytes - confirmedOverheadBytes);
    const overheadBytes = Math.min(sample.overheadBytes, confirmedOverheadBytes + passingBytesMax) +
      Math.max(0, sample.compactedBytes - COMPACTED_RATIO * liveBytes);
    const budgetBytes = CACHE_DATA_SHARE * Math.max(0, this.#maxBytes - overheadBytes);
    const excessBytes = hasCaches ? liveBytes - sample.movableBytes - budgetBytes : 0;
    this.excessShare = excessBytes > 0 ? Math.min(1, excessBytes / liveBytes + BATCH_SHARE) : 0;
    if (excessBytes <= 0) this.isExhausted = false;
    this.canMakeRoom = hasCaches && !this.isExhausted;
  }
}
