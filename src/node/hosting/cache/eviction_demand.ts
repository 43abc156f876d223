// Spreads a node's demand for eviction over its partitions by age, so that a partition of busy
// entries loses none while another has idle ones.
//
// Each leader responds to a demand with the ages of its partition's entries. The node merges them,
// and its next demand evicts only the oldest eighth of its whole cache.

import type { PartitionId } from "../../../base/ids.ts";
import type { CacheAges } from "../../peer/cache_codec.ts";
import { PASS_SHARE } from "./lru_sweep.ts";

/** A node's eviction request to the leaders of its partitions. */
export interface Demand {
  /** Fraction of a partition's cache entries that should be evicted at most. */
  readonly share: number;
  /** Time for which an entry must have been unused. */
  readonly ageMsMin: number;
}

export class EvictionDemand {
  /** The last response about each partition, with its monotonic arrival time. */
  readonly #known = new Map<PartitionId, CacheAges & { readonly atMs: number }>();

  /** Records a response. Without `ages`, the partition is ignored until it responds again. */
  record(partition: PartitionId, ages: CacheAges | undefined, atMs: number): void {
    this.#known.set(partition, { partition, cacheBytes: 0, agesMs: [], ...ages, atMs });
  }

  /** Returns the demand that frees the fraction `excessShare` of the partitions' cache entries. */
  compute(partitions: readonly PartitionId[], excessShare: number, nowMs: number): Demand {
    const known = partitions.flatMap((partition) => this.#known.get(partition) ?? []);
    // The first demand only requests the ages.
    if (known.length < partitions.length) {
      return { share: excessShare, ageMsMin: Number.MAX_SAFE_INTEGER };
    }
    const groups = known.flatMap((owner) => {
      const { agesMs, cacheBytes, atMs } = owner;
      const sizeBytes = cacheBytes / agesMs.length;
      return agesMs.map((ageMs) => ({ owner, sizeBytes, ageMs: ageMs + nowMs - atMs }));
    }).sort((a, b) => b.ageMs - a.ageMs);
    const totalBytes = groups.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    if (totalBytes === 0) return { share: excessShare, ageMsMin: 0 };

    let wantedBytes = Math.max(PASS_SHARE, excessShare) * totalBytes;
    let ageMsMin = 0;
    const owners = new Set<CacheAges>();
    for (const { owner, sizeBytes, ageMs } of groups) {
      if (wantedBytes <= 0 && ageMs < ageMsMin) break;
      wantedBytes -= sizeBytes;
      ageMsMin = ageMs;
      owners.add(owner);
    }
    // The partitions that have such old entries also evict the share of the others.
    const ownersBytes = owners.values().reduce((sum, { cacheBytes }) => sum + cacheBytes, 0);
    const share = Math.min(1, excessShare * totalBytes / ownersBytes);
    return { share, ageMsMin: Math.floor(ageMsMin) };
  }
}
