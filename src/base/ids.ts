// Branded types for the core identifiers, so that the compiler rejects code that mixes them up. All
// numeric IDs are safe integers (below 2^53).

declare const brand: unique symbol;
type Brand<T, B extends string> = T & { readonly [brand]?: B };

/** Raft term; 0 before the first election. */
export type Term = Brand<number, "Term">;
/** Index in one group's Raft log; the first entry has index 1. */
export type LogIndex = Brand<number, "LogIndex">;
/**
 * ID of a replica within its group. The meta group assigns it and never reuses it; 0 means none.
 */
export type ReplicaId = Brand<number, "ReplicaId">;
/** ID of a partition and of its Raft group. 0 is the meta group. */
export type PartitionId = Brand<number, "PartitionId">;
/**
 * Version of a key: the log index of its last change, plus the partition's revision offset
 * (invariant: revision-offset). Revisions are comparable only within one partition.
 */
export type Revision = Brand<number, "Revision">;
/**
 * ID of a data directory: 32 random lower-case hex digits, generated at first start, never reused.
 */
export type NodeId = Brand<string, "NodeId">;

/** Partition ID of the meta group. */
export const META_PARTITION: PartitionId = 0;
