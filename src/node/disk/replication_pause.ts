// Backpressure on a read replica. A voter with full memory makes its leaders reject writes, which a
// read replica must never do (invariant: read-replicas-never-count). It stops following its data
// partitions instead, and catches up from the log or a snapshot once it has room.
//
// A paused replica would never see the deletions that make room. One partition at a time therefore
// keeps following, as long as its leader has less data than the local replica. While disk space is
// short, the rules of `disk_shortage.ts` apply instead, because catching up takes space.

import type { PartitionId } from "../../base/ids.ts";
import type { Wal } from "../../wal/mod.ts";
import type { MemoryGuard } from "../pressure/memory_guard.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

/** Interval between comparisons with the leaders' sizes. */
export const COMPARE_INTERVAL_MS = 250;

/** Source of the leaders' data sizes, which are current only while something follows them. */
export interface LeaderSizes {
  follow(onChange: () => void): () => void;
  listLeaderSizes(): ReadonlyMap<PartitionId, number>;
}

interface ReplicationPauseDeps extends NodeDeps {
  readonly wal: Pick<Wal, "isExhausted" | "diskStalled">;
  readonly memory: Pick<MemoryGuard, "isFull">;
  readonly reportCollector: LeaderSizes;
  readonly shortage: { readonly isShort: boolean; tick(): void };
}

export class ReplicationPause {
  readonly #deps: ReplicationPauseDeps;
  /** Callback that ends the polling of reports, which lasts as long as the pause. */
  #stopPolling: (() => void) | undefined;
  #nextCompareMs = 0;

  constructor(deps: ReplicationPauseDeps) {
    this.#deps = deps;
  }

  /** Why this node cannot take further entries, or undefined if it can. */
  get cause(): string | undefined {
    const { hosting, memory, shortage, wal } = this.#deps;
    if (memory.isFull) return "the memory is full";
    const isDiskFull = shortage.isShort || wal.isExhausted || hosting.tiering.reserve.isReached;
    if (isDiskFull) return "the disk is full";
    return wal.diskStalled ? "the disk is stalled" : undefined;
  }

  /** Pauses or resumes the data partitions. Call on every tick. */
  tick(): void {
    const { clock, hosting, log, reportCollector, shortage, topology } = this.#deps;
    shortage.tick();
    if (shortage.isShort) return;
    const { cause } = this;
    if (cause === undefined) return this.#resume();
    const nowMs = clock.monotonicMs();
    if (this.#stopPolling === undefined) {
      this.#stopPolling = reportCollector.follow(() => {});
      log.log("warn", "read replica stops following its leaders", {
        event: "replication.paused",
        reason: cause,
      });
    } else if (nowMs < this.#nextCompareMs) return;
    this.#nextCompareMs = nowMs + COMPARE_INTERVAL_MS;
    const shrinking = findShrinking(this.#deps);
    hosting.pause(topology.index.dataPartitions.filter((partition) => partition !== shrinking));
  }

  #resume(): void {
    if (this.#stopPolling === undefined) return;
    this.#stopPolling();
    this.#stopPolling = undefined;
    this.#deps.hosting.pause([]);
    this.#deps.log.log("info", "read replica follows its leaders again", {
      event: "replication.resumed",
    });
  }
}

/** Returns the partition that would free the most by catching up, among those that `qualifies`. */
export function findShrinking(
  { hosting, reportCollector }: Pick<ReplicationPauseDeps, "hosting" | "reportCollector">,
  qualifies: (leaderBytes: number, ownBytes: number, partition: PartitionId) => boolean = () =>
    true,
): PartitionId | undefined {
  let best: PartitionId | undefined;
  let bestGainBytes = 0;
  for (const [partition, dataBytes] of reportCollector.listLeaderSizes()) {
    const ownBytes = hosting.data(partition)?.data.store.dataBytes ?? 0;
    const gainBytes = ownBytes - dataBytes;
    if (gainBytes <= bestGainBytes || !qualifies(dataBytes, ownBytes, partition)) continue;
    best = partition;
    bestGainBytes = gainBytes;
  }
  return best;
}
