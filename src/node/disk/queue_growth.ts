// Bounds the data that queues' workers add to a low disk (invariant: cleaning-always-fits). Such a
// disk rejects producers and admits consumers, but a consumer may keep a result for each job.
//
// | Stage     | Begins when                                  | Net growth for each removal  |
// | --------- | -------------------------------------------- | ---------------------------- |
// | `results` | the disk is low                              | `RESULT_SIZE_BYTES_MAX`      |
// | `claims`  | it is short, or the results' budget is spent | `BOOKKEEPING_SIZE_BYTES_MAX` |
// | `none`    | the claims' budget is spent too              | none, as the leader measures |
//
// A worker that deletes its finished jobs needs only the second stage, and adds nothing in sum. The
// last stage stops results that are as small as a claim.
//
// Only the Redis frontend sees all partitions of a request, and it may run on any node. A node in
// the second stage therefore notifies all members (`replication_pause.ts`).

import type { NodeId, PartitionId } from "../../base/ids.ts";
import { hasReached, type Wal } from "../../wal/mod.ts";
import type { ResultStage } from "../pressure/draining.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import type { MemberDisks } from "./member_disks.ts";

/** A budget as a fraction of the data. Deleting a fifth must free both, and the disk's margin. */
const BUDGET_DATA_SHARE = 1 / 32;
/** Largest budget, as a fraction of the minimum room. With both spent, a snapshot still fits. */
const BUDGET_SHARE_MAX = 1 / 16;
/** Least budgets, in the same unit. The claims' must hold the locks and events of busy workers. */
const RESULTS_SHARE_MIN = 1 / 128;
const CLAIMS_SHARE_MIN = 1 / 32;

interface QueueGrowthDeps extends Pick<NodeDeps, "hosting" | "topology"> {
  readonly wal: Pick<Wal, "space" | "diskLow">;
  readonly memberDisks: Pick<MemberDisks, "shortMembers" | "findNeededState">;
  readonly memoryUpdates: { findDiskRoomBytes(nodeId: NodeId): number | undefined };
}

interface PartitionSize {
  readonly partition: PartitionId;
  readonly dataBytes: number;
  /** Whether the partition's growth counts. Its shrinking always does. */
  readonly countsGrowth: boolean;
}

/** Measures the net growth of some partitions since their sum was smallest. */
class GrowthMeter {
  #startBytes = new Map<PartitionId, number>();

  /** Returns the growth. It forgets the partitions that `sizes` lacks. */
  measureBytes(sizes: readonly PartitionSize[]): number {
    const startBytes = new Map<PartitionId, number>();
    let grownBytes = 0;
    for (const { partition, dataBytes, countsGrowth } of sizes) {
      const beforeBytes = this.#startBytes.get(partition) ?? dataBytes;
      startBytes.set(partition, countsGrowth ? beforeBytes : Math.max(beforeBytes, dataBytes));
      grownBytes += dataBytes - startBytes.get(partition)!;
    }
    this.#startBytes = grownBytes >= 0
      ? startBytes
      : new Map(sizes.map(({ partition, dataBytes }) => [partition, dataBytes]));
    return Math.max(0, grownBytes);
  }
}

export class QueueGrowth {
  readonly #deps: QueueGrowthDeps;
  readonly #results = new GrowthMeter();
  readonly #claims = new GrowthMeter();
  #areResultsSpent = false;
  #areClaimsSpent = false;

  constructor(deps: QueueGrowthDeps) {
    this.#deps = deps;
  }

  /** Whether this node has no room for results. A follower that has lost its debt has none. */
  get lacksRoom(): boolean {
    const { diskLow, space } = this.#deps.wal;
    return hasReached(space.roomState, "short") ||
      diskLow && (this.#areResultsSpent || space.roomBytes <= space.thresholds.shortBytes);
  }

  /** Whether any member has no room for results. That matters only where a disk is low. */
  get isRoomLackedAnywhere(): boolean {
    const { memberDisks, memoryUpdates, topology } = this.#deps;
    return this.lacksRoom || memberDisks.shortMembers.size > 0 ||
      topology.map.members.some(({ nodeId }) =>
        memoryUpdates.findDiskRoomBytes(nodeId) !== undefined
      );
  }

  /** Returns the stage of a partition that this node leads. */
  findStage(partition: PartitionId): ResultStage {
    if (!this.#rejectsResults(partition)) return "results";
    return this.#areClaimsSpent ? "none" : "claims";
  }

  #rejectsResults(partition: PartitionId): boolean {
    return this.lacksRoom || this.#deps.memberDisks.findNeededState(partition) !== "ok";
  }

  /** Measures the growth. Call once per tick. */
  tick(): void {
    const { diskLow } = this.#deps.wal;
    const sizes = this.#listSizes();
    this.#areResultsSpent =
      this.#results.measureBytes(diskLow ? sizes : []) >= this.#findBudgetBytes(RESULTS_SHARE_MIN);
    // A follower also grows by catching up, which must not stop the workers that free space.
    const restricted = sizes.filter(({ partition }) => this.#rejectsResults(partition))
      .map((size) => ({ ...size, countsGrowth: this.#leads(size.partition) }));
    this.#areClaimsSpent =
      this.#claims.measureBytes(restricted) >= this.#findBudgetBytes(CLAIMS_SHARE_MIN);
  }

  #findBudgetBytes(shareMin: number): number {
    const { dataBytes, thresholds: { lowBytes } } = this.#deps.wal.space;
    const budgetBytes = Math.max(shareMin * lowBytes, BUDGET_DATA_SHARE * dataBytes);
    return Math.min(budgetBytes, BUDGET_SHARE_MAX * lowBytes);
  }

  #leads(partition: PartitionId): boolean {
    return this.#deps.hosting.data(partition)?.replica.isLeader === true;
  }

  /** Returns the sizes of the replicas, or nothing while they load or all disks have room. */
  #listSizes(): PartitionSize[] {
    const { hosting, memberDisks, wal } = this.#deps;
    if (!hosting.isLoaded || !wal.diskLow && memberDisks.shortMembers.size === 0) return [];
    return Array.from(
      hosting.stores(),
      ([partition, store]) => ({ partition, dataBytes: store.lastingBytes, countsGrowth: true }),
    );
  }
}
