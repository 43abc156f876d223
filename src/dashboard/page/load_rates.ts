// Derives rates of reads, writes and bytes from the replicas' cumulative counts.

import {
  computeLoadRates,
  type LoadCounts,
  NO_LOAD,
  sumLoads,
} from "../../base/views/load_view.ts";
import type { DashboardView, PartitionRow } from "../view.ts";

/** Sliding window. Reports are up to a second old, so a shorter window would jitter. */
const SPAN_MS = 3_000;

interface Sample {
  /** Uptime of the replica's node when it reported the counts. */
  readonly uptimeMs: number;
  readonly counts: LoadCounts;
}

export class LoadRates {
  /** Recent samples, oldest first, by partition and node ID. */
  #samples = new Map<string, readonly Sample[]>();
  #nodeIds: readonly string[] = [];

  push({ members, partitions }: Pick<DashboardView, "members" | "partitions">): void {
    const before = this.#samples;
    this.#samples = new Map();
    this.#nodeIds = members.map(({ nodeId }) => nodeId);
    for (const { partition, replicas } of partitions) {
      for (const { member, load: counts } of replicas) {
        const { nodeId, uptimeMs } = members[member];
        if (counts === undefined || uptimeMs === undefined) continue;
        const name = `${partition} ${nodeId}`;
        const recent = (before.get(name) ?? []).filter((sample) =>
          sample.uptimeMs < uptimeMs && sample.uptimeMs >= uptimeMs - SPAN_MS
        );
        this.#samples.set(name, [...recent, { uptimeMs, counts }]);
      }
    }
  }

  /** Returns the rates of a partition on one member, or undefined if they are unknown. */
  findReplica(partition: number, member: number): LoadCounts | undefined {
    const samples = this.#samples.get(`${partition} ${this.#nodeIds[member]}`);
    if (samples === undefined) return undefined;
    const [first, last] = [samples[0], samples.at(-1)!];
    if (first === last) return NO_LOAD;
    return computeLoadRates(first.counts, last.counts, last.uptimeMs - first.uptimeMs);
  }

  /** Returns the rates of a partition on all members, or undefined if none has reported any. */
  findPartition({ partition, replicas }: PartitionRow): LoadCounts | undefined {
    const rates = replicas.flatMap(({ member }) => this.findReplica(partition, member) ?? []);
    return rates.length === 0 ? undefined : sumLoads(rates);
  }
}
