// Types for the replicas that a node hosts, each with its state machine and snapshot files.

import type { PartitionId, ReplicaId } from "../../base/ids.ts";
import type { MetaMachine, MetaResult } from "../../partition/mod.ts";
import type { SharedGroupSnapshots } from "../../replica/group_storage.ts";
import type { Replica } from "../../replica/replica.ts";
import type { StoreMachine } from "../../store/mod.ts";
import type { ReplicaSpace } from "../../wal/mod.ts";
import type { DataPartition } from "../serving/data_partition.ts";
import type { PartitionTier } from "./tiering/partition_tier.ts";

interface HostedBase {
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
  readonly snapshots: SharedGroupSnapshots;
}

/** A replica of a data partition. */
export interface HostedData extends HostedBase {
  readonly kind: "data";
  // deno-lint-ignore no-explicit-any -- the driver is generic in what its machine returns
  readonly replica: Replica<any>;
  readonly machine: StoreMachine;
  readonly tier: PartitionTier;
  readonly data: DataPartition;
  /** The store's `snapshotBytes` when the replica started, before it replayed its log. */
  readonly loadedBytes: number;
}

/** A replica of the meta group. */
export interface HostedMeta extends HostedBase {
  readonly kind: "meta";
  readonly replica: Replica<MetaResult>;
  readonly machine: MetaMachine;
}

/**
 * A replica whose log lost acknowledged data. It does not run, and waits to be replaced (invariant:
 * damaged-replica-never-votes).
 */
interface HostedDamaged extends HostedBase {
  readonly kind: "damaged";
  readonly reason: string;
}

export type HostedReplica = HostedData | HostedMeta | HostedDamaged;

/** Returns the approximate size of a full snapshot of the replica's current state. */
export function estimateDataBytes(hosted: HostedReplica | undefined): number {
  if (hosted?.kind !== "data") return hosted?.snapshots.latest?.sizeBytes ?? 0;
  return hosted.machine.store.dataBytes;
}

/** Returns the approximate size of the file that the replica's next snapshot would have. */
export function estimateSnapshotBytes(hosted: HostedData | HostedMeta): number {
  const lastBytes = hosted.snapshots.latest?.sizeBytes ?? 0;
  if (hosted.kind === "meta") return lastBytes;
  const { machine: { store }, replica: { logBytes } } = hosted;
  // The growth of the log is often the closer bound. A tiny key takes up to twice its log space.
  const grownBytes = logBytes + Math.min(logBytes, store.snapshotFieldBytes);
  return Math.min(store.snapshotBytes, lastBytes + grownBytes);
}

/** Returns the sizes of the replica's latest snapshot and of its next one. */
export function measureSpace(hosted: HostedReplica): ReplicaSpace {
  const lastBytes = hosted.snapshots.latest?.sizeBytes ?? 0;
  const nextBytes = hosted.kind === "damaged" ? lastBytes : estimateSnapshotBytes(hosted);
  return { lastBytes, nextBytes };
}
