// Tiered storage on a node: owns the value files and the memory budget, and runs the background
// jobs for the tiers of all replicas.
//
// It exists on every node, because a node that restarts without a budget must still read, compact
// and scrub the values that it has on disk. Changes drive the jobs, so they cost nothing while the
// data fits in memory.

import type { PartitionId, ReplicaId } from "../../../base/ids.ts";
import type { Platform } from "../../../platform/ports.ts";
import type { ColdValue } from "../../../store/mod.ts";
import { ValueStore } from "../../../values/mod.ts";
import type { NodeConfig } from "../../config.ts";
import { Activation } from "./activation.ts";
import { Compaction } from "./compaction.ts";
import { Eviction } from "./eviction.ts";
import { FileCollection } from "./file_collection.ts";
import { MemoryBudget } from "./memory_budget.ts";
import { PartitionTier, type TierHost } from "./partition_tier.ts";
import { Scrubbing } from "./scrubbing.ts";

export class Tiering implements TierHost {
  readonly valueStore: ValueStore;
  readonly budget: MemoryBudget;
  readonly activation: Activation;
  isStopped = false;
  /** Source of good copies of damaged values. By default there is none. */
  repair: (partition: PartitionId, value: ColdValue) => Promise<Uint8Array | undefined> = () =>
    Promise.resolve(undefined);
  /** Tiers by partition. The tier of an ended replica stays until its deletion is durable. */
  readonly #tiers = new Map<PartitionId, PartitionTier>();
  readonly #eviction: Eviction;
  readonly #collection: FileCollection;
  readonly #scrubbing: Scrubbing;

  constructor({ disk, clock, log, process }: Platform, config: NodeConfig["tiering"]) {
    this.valueStore = new ValueStore({ disk, clock, log, process });
    this.budget = new MemoryBudget(config?.budgetBytes ?? Infinity);
    this.activation = new Activation(clock, log, config !== undefined);
    this.#eviction = new Eviction(clock, this.budget, this.valueStore);
    this.#scrubbing = new Scrubbing(clock, () => this.#tiers.values());
    const compaction = new Compaction((tier) => this.onFilesChanged(tier));
    this.#collection = new FileCollection(clock, (tier) => {
      compaction.consider(tier);
      this.#scrubbing.arm();
    });
  }

  /** Opens a replica's tier, with an empty state machine. */
  open(partition: PartitionId, id: ReplicaId, level: number, levelKnown: number): PartitionTier {
    const tier = new PartitionTier(this, partition, id, level, levelKnown);
    this.#tiers.set(partition, tier);
    return tier;
  }

  /** Deletes the value files of the partition's replicas up to `id`, whose tombstone is durable. */
  remove(partition: PartitionId, id: ReplicaId): void {
    const tier = this.#tiers.get(partition);
    this.#tiers.delete(partition);
    if (tier !== undefined) {
      this.#eviction.forget(tier);
      tier.values.destroy();
    }
    // A damaged replica has files but no tier.
    this.valueStore.removeOrphans((other, otherId) => other !== partition || otherId > id);
  }

  onMemoryChanged(tier: PartitionTier, growthBytes: number): void {
    this.#eviction.changed(tier, growthBytes);
  }

  onFilesChanged(tier: PartitionTier): void {
    this.#collection.changed(tier);
  }

  waitForEviction(): Promise<void> | undefined {
    return this.#eviction.waitIfBehind();
  }

  /** Runs the jobs that are due. Call once per tick. */
  tick(): void {
    this.#eviction.tick();
    this.#collection.tick();
  }

  stop(): void {
    this.isStopped = true;
    this.#eviction.stop();
    this.#scrubbing.stop();
    this.valueStore.close();
  }
}
