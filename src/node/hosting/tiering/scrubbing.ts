// Scrub job: verifies all value files periodically, so that latent damage is repaired while peers
// still have good copies. Its timer runs only on a node that has value files.

import { SCRUB_DELAY_MS, SCRUB_INTERVAL_MS } from "../../../base/limits.ts";
import type { Clock, TimerHandle } from "../../../platform/ports.ts";
import type { PartitionTier } from "./partition_tier.ts";

export class Scrubbing {
  readonly #clock: Clock;
  readonly #listTiers: () => Iterable<PartitionTier>;
  /** Timer of the next pass. It stays set during that pass. */
  #timer: TimerHandle | undefined;
  #isStopped = false;

  constructor(clock: Clock, listTiers: () => Iterable<PartitionTier>) {
    this.#clock = clock;
    this.#listTiers = listTiers;
  }

  /** Schedules the first pass, unless one is scheduled or running. */
  arm(): void {
    if (this.#timer === undefined) this.#schedule(SCRUB_DELAY_MS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #schedule(delayMs: number): void {
    if (!this.#isStopped) this.#timer = this.#clock.setTimer(delayMs, () => void this.#pass());
  }

  async #pass(): Promise<void> {
    const tiers = [...this.#listTiers()].filter(({ values }) => values.hasFiles);
    for (const tier of tiers) {
      while (tier.replica !== undefined && await tier.values.scrub());
    }
    this.#timer = undefined;
    if (tiers.length > 0) this.#schedule(SCRUB_INTERVAL_MS);
  }
}
