// Compaction job: empties value files that are mostly dead or damaged. Partitions take turns, one
// file at a time.

import { VALUE_COMPACTIONS_MAX } from "../../../base/limits.ts";
import { Semaphore } from "../../../snapshot/mod.ts";
import type { PartitionTier } from "./partition_tier.ts";

export class Compaction {
  readonly #turns = new Semaphore(VALUE_COMPACTIONS_MAX);
  /** Tiers that are being compacted or wait for their turn. */
  readonly #active = new Set<PartitionTier>();
  readonly #onCompacted: (tier: PartitionTier) => void;

  /** Creates the job. `onCompacted` is called after each attempt to empty a file. */
  constructor(onCompacted: (tier: PartitionTier) => void) {
    this.#onCompacted = onCompacted;
  }

  /** Starts compacting the tier's files, if they need it. */
  consider(tier: PartitionTier): void {
    if (this.#active.has(tier) || !tier.values.needsCompaction()) return;
    this.#active.add(tier);
    this.#run(tier);
  }

  async #run(tier: PartitionTier): Promise<void> {
    const compact = async () => tier.replica !== undefined && await tier.values.compact();
    for (let hasEmptied = true; hasEmptied;) {
      hasEmptied = await this.#turns.run(compact);
      this.#onCompacted(tier);
    }
    this.#active.delete(tier);
  }
}
