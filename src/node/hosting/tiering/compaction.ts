// Compaction job: empties value files that are mostly dead or damaged. Partitions take turns, one
// file at a time. At the disk reserve, it empties any file that has dead entries.

import { VALUE_COMPACTIONS_MAX } from "../../../base/limits.ts";
import { Semaphore } from "../../../snapshot/mod.ts";
import type { DiskReserve } from "./disk_reserve.ts";
import type { PartitionTier } from "./partition_tier.ts";

export class Compaction {
  readonly #turns = new Semaphore(VALUE_COMPACTIONS_MAX);
  /** Tiers that are being compacted or wait for their turn. */
  readonly #active = new Set<PartitionTier>();
  readonly #reserve: DiskReserve;
  readonly #onCompacted: (tier: PartitionTier) => void;
  /** Number of files that are being compacted. */
  #running = 0;

  /** Creates the job. `onCompacted` is called after each attempt to empty a file. */
  constructor(reserve: DiskReserve, onCompacted: (tier: PartitionTier) => void) {
    this.#reserve = reserve;
    this.#onCompacted = onCompacted;
  }

  /** Starts compacting the tier's files, if they need it. */
  consider(tier: PartitionTier): void {
    if (this.#active.has(tier) || !tier.values.needsCompaction(this.#reserve.isReached)) return;
    this.#active.add(tier);
    this.#run(tier);
  }

  async #run(tier: PartitionTier): Promise<void> {
    for (let hasEmptied = true; hasEmptied;) {
      hasEmptied = await this.#turns.run(() => this.#compact(tier));
      this.#onCompacted(tier);
    }
    this.#active.delete(tier);
  }

  async #compact({ replica, values }: PartitionTier): Promise<boolean> {
    if (replica === undefined || !this.#reserve.admitsCompaction(this.#running)) return false;
    // Reach: VALUE_COMPACTIONS_MAX
    this.#running++;
    try {
      return await values.compact(this.#reserve.isReached);
    } finally {
      this.#running--;
    }
  }
}
