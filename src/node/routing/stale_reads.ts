// Decides whether a local replica is fresh enough to serve a stale read.

import type { PartitionId, ReplicaId } from "../../base/ids.ts";
import type { Clock } from "../../platform/ports.ts";
import { StalenessTracker } from "./staleness_tracker.ts";
import type { HostedData } from "../hosting/hosted_replica.ts";
import type { StaleBounds, Staleness } from "../api/api_types.ts";
import type { LeaderIndexProbe } from "./leader_index_probe.ts";

interface Tracked {
  readonly replicaId: ReplicaId;
  readonly freshness: StalenessTracker;
}

export class StaleReads {
  readonly #clock: Clock;
  readonly #indexProbe: LeaderIndexProbe;
  /** Staleness trackers of the partitions that were read with a staleness bound. */
  readonly #tracked = new Map<PartitionId, Tracked>();

  constructor(clock: Clock, indexProbe: LeaderIndexProbe) {
    this.#clock = clock;
    this.#indexProbe = indexProbe;
  }

  /** Returns the replica's current staleness, or undefined if it does not satisfy `bounds`. */
  within(hosted: HostedData, bounds: StaleBounds): Staleness | undefined {
    const { replica, data } = hosted;
    replica.notices.noteRead();
    if (!replica.serving || !replica.admitted) return undefined;
    if (bounds.minApplied !== undefined && data.appliedIndex < bounds.minApplied) {
      return undefined;
    }
    if (bounds.maxStalenessMs === undefined) {
      const tracked = this.#tracked.get(hosted.partition);
      return { ageMs: tracked?.replicaId === replica.id ? tracked.freshness.ageMs() : undefined };
    }
    const freshness = this.#freshnessOf(hosted);
    freshness.demand(bounds.maxStalenessMs);
    const ageMs = freshness.ageMs();
    return ageMs !== undefined && ageMs <= bounds.maxStalenessMs ? { ageMs } : undefined;
  }

  #freshnessOf({ partition, replica, data }: HostedData): StalenessTracker {
    const known = this.#tracked.get(partition);
    if (known?.replicaId === replica.id) return known.freshness;
    // A new replica needs a new tracker, because it may lack entries that its predecessor had
    // applied.
    const freshness = new StalenessTracker({
      clock: this.#clock,
      replica: data,
      confirm: () => this.#indexProbe.fetchAppliedIndex(partition),
    });
    this.#tracked.set(partition, { replicaId: replica.id, freshness });
    return freshness;
  }

  /** Advances all trackers. Call on every tick. */
  tick(): void {
    for (const { freshness } of this.#tracked.values()) freshness.tick();
  }
}
