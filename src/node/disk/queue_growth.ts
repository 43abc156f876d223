// Bounds the data that queues' workers add to a low disk (invariant: cleaning-always-fits). Such a
// disk rejects producers and admits consumers, but a consumer may keep a result for each job.
//
// | Stage         | Begins if the disk is | or the data grows by | Net growth for each removal   |
// | ------------- | --------------------- | -------------------- | ----------------------------- |
// | `results`     | low                   |                      | `RESULT_SIZE_BYTES_MAX`       |
// | `bookkeeping` | short                 | the results' budget  | `BOOKKEEPING_SIZE_BYTES_MAX`  |
// | `claims`      | critical              | half the claims'     | the same, or 0 if a job stays |
// | `none`        |                       | the other half       | 0, as the leader measures     |
//
// The budgets reset after a restart or a leader change. The disk's state does not.
//
// A worker that deletes its finished jobs causes no net growth, and can continue in the stage
// `claims`. The last stage is a backstop for results that look like claims (`drain_detector.ts`).
//
// Only the Redis frontend sees all partitions of a request, and it may run on any node. A node
// therefore notifies all members of its stage (`peer_shortages.ts`).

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
  readonly peerShortages: {
    readonly announcer: { noteClaimsStage(admitsOnlyClaims: boolean): void };
    readonly hasMemberAdmittingOnlyClaims: boolean;
    findDiskRoomBytes(nodeId: NodeId): number | undefined;
  };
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
  /** The stage of the partitions that reject results. */
  #laterStage: ResultStage = "bookkeeping";

  constructor(deps: QueueGrowthDeps) {
    this.#deps = deps;
  }

  /** Whether this node has no room for results. A follower that has lost its debt has none. */
  get lacksRoom(): boolean {
    const { diskLow, space } = this.#deps.wal;
    return hasReached(space.roomState, "short") ||
      diskLow && (this.#areResultsSpent || space.roomBytes <= space.thresholds.shortBytes);
  }

  /** The stage that the Redis frontend applies. Its verdict matters only where a disk is low. */
  get frontendStage(): ResultStage {
    const { memberDisks, peerShortages, topology } = this.#deps;
    if (peerShortages.hasMemberAdmittingOnlyClaims) return "claims";
    const isRoomLacked = this.lacksRoom || memberDisks.shortMembers.size > 0 ||
      topology.map.members.some(({ nodeId }) =>
        peerShortages.findDiskRoomBytes(nodeId) !== undefined
      );
    return isRoomLacked ? "bookkeeping" : "results";
  }

  /** Returns the stage of a partition that this node leads. */
  findStage(partition: PartitionId): ResultStage {
    return this.#rejectsResults(partition) ? this.#laterStage : "results";
  }

  #rejectsResults(partition: PartitionId): boolean {
    return this.lacksRoom || this.#deps.memberDisks.findNeededState(partition) !== "ok";
  }

  /** Measures the growth. Call once per tick. */
  tick(): void {
    const { diskLow, space } = this.#deps.wal;
    const sizes = this.#listSizes();
    this.#areResultsSpent =
      this.#results.measureBytes(diskLow ? sizes : []) >= this.#findBudgetBytes(RESULTS_SHARE_MIN);
    // A follower also grows by catching up, which must not stop the workers that free space.
    const restricted = sizes.filter(({ partition }) => this.#rejectsResults(partition))
      .map((size) => ({ ...size, countsGrowth: this.#leads(size.partition) }));
    const spent = this.#claims.measureBytes(restricted) / this.#findBudgetBytes(CLAIMS_SHARE_MIN);
    const isTight = spent >= 1 / 2 || space.isDebtLost || hasReached(space.roomState, "critical");
    this.#laterStage = spent >= 1 ? "none" : isTight ? "claims" : "bookkeeping";
    this.#deps.peerShortages.announcer.noteClaimsStage(this.#laterStage !== "bookkeeping");
  }

  #findBudgetBytes(shareMin: number): number {
    const { dataBytes, thresholds: { lowBytes } } = this.#deps.wal.space;
    const budgetBytes = Math.max(shareMin * lowBytes, BUDGET_DATA_SHARE * dataBytes);
    return Math.min(budgetBytes, BUDGET_SHARE_MAX * lowBytes);
  }

  #leads(partition: PartitionId): boolean {
    return this.#deps.hosting.data(partition)?.replica.isLeader === true;
  }

  /** Returns the sizes of the replicas, or nothing while they load or no disk is short of space. */
  #listSizes(): PartitionSize[] {
    const { hosting, memberDisks, wal } = this.#deps;
    if (!hosting.isLoaded || !wal.diskLow && memberDisks.shortMembers.size === 0) return [];
    return Array.from(
      hosting.stores(),
      ([partition, store]) => ({ partition, dataBytes: store.lastingBytes, countsGrowth: true }),
    );
  }
}
