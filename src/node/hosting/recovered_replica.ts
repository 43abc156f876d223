// Converts the groups recovered from the WAL to the types that `replica/` uses.

import type { LogIndex, PartitionId, ReplicaId } from "../../base/ids.ts";
import type { HardState } from "../../raft/mod.ts";
import { toSnapshotPoint } from "../../replica/group_storage.ts";
import type { SnapshotPoint } from "../../replica/storage_interfaces.ts";
import type { RecoveredGroup } from "../../wal/mod.ts";

/** A replica's persistent state at node startup. */
export interface RecoveredReplica {
  readonly group: PartitionId;
  readonly replicaId: ReplicaId;
  readonly hardState: HardState;
  /**
   * The snapshot that precedes the first entry. Its index is 0 if the replica never had any state.
   */
  readonly snapshot: SnapshotPoint;
  /** Index of the last entry, or of the snapshot if there are no entries. */
  readonly lastIndex: LogIndex;
  /** Reason why the replica must never vote or acknowledge again, or null if it is healthy. */
  readonly damage: string | null;
}

/** Converts a recovered group. WAL replay adds its entries afterwards. */
export function recoveredReplica(group: RecoveredGroup): RecoveredReplica {
  const { hardState, configuration, lastIndex } = group;
  // A configuration is recorded when it takes effect, so its entry was committed even if the stored
  // commit index is lower. With the previous configuration, the replica might depend on voters that
  // no longer exist.
  const effective = Math.min(configuration?.index ?? 0, lastIndex);
  return {
    group: group.group,
    replicaId: group.replicaId,
    hardState: { ...hardState, commit: Math.max(hardState.commit, effective) },
    snapshot: toSnapshotPoint(group.snapshot),
    lastIndex,
    damage: group.damage,
  };
}
