// File collection job: deletes the value files that nothing names, and requests a checkpoint when
// the previous checkpoint keeps enough dead files. It visits only partitions that have changed.

import type { Clock } from "../../../platform/ports.ts";
import type { DiskReserve } from "./disk_reserve.ts";
import type { PartitionTier } from "./partition_tier.ts";

const INTERVAL_MS = 1000;
/** Bytes that a checkpoint must free per byte that it writes. */
const GAIN_RATIO = 2;
/** The lower ratio for an idle partition, whose log will not cause another checkpoint. */
const IDLE_GAIN_RATIO = 1 / 8;
/**
 * Time for which no value in the files may have died, after which a partition is idle. Its log is
 * no guide, because a running lease adds an entry every few seconds.
 */
const IDLE_MS = 10_000;

interface Activity {
  readonly deadBytes: number;
  /** Time at which that size was first seen. */
  readonly sinceMs: number;
}

export class FileCollection {
  readonly #clock: Clock;
  readonly #reserve: DiskReserve;
  readonly #onVisit: (tier: PartitionTier) => void;
  /** Tiers to visit, with their activity at the last visit. */
  readonly #pending = new Map<PartitionTier, Activity | undefined>();
  #dueMs = 0;

  /** Creates the job. `onVisit` is called for each changed tier that has files. */
  constructor(clock: Clock, reserve: DiskReserve, onVisit: (tier: PartitionTier) => void) {
    this.#reserve = reserve;
    this.#clock = clock;
    this.#onVisit = onVisit;
  }

  changed(tier: PartitionTier): void {
    if (!this.#pending.has(tier)) this.#pending.set(tier, undefined);
  }

  tick(): void {
    if (this.#pending.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + INTERVAL_MS;
    for (const [tier, seen] of this.#pending) {
      const { fileBytes, liveBytes } = tier.values.usage();
      const deadBytes = fileBytes - liveBytes;
      const activity = seen?.deadBytes === deadBytes ? seen : { deadBytes, sinceMs: nowMs };
      if (this.#visit(tier, nowMs - activity.sinceMs >= IDLE_MS)) this.#pending.set(tier, activity);
      else this.#pending.delete(tier);
    }
  }

  /** Returns true if the tier needs another visit even if it does not change. */
  #visit(tier: PartitionTier, isIdle: boolean): boolean {
    const { replica, values, machine } = tier;
    if (replica === undefined || !values.hasFiles) return false;
    values.collect();
    this.#onVisit(tier);
    const { checkpointBytes, pinnedBytes, damagedFiles } = values.usage();
    if (replica.isWritingSnapshot) return true;
    const ratio = this.#reserve.isReached ? 0 : isIdle ? IDLE_GAIN_RATIO : GAIN_RATIO;
    if (checkpointBytes > ratio * machine.store.sizeBytes) replica.wantCheckpoint();
    // Nothing reports the release of a clone, or that a damaged file can be tried again.
    return pinnedBytes > 0 || damagedFiles > 0 || (checkpointBytes > 0 && !isIdle);
  }
}
