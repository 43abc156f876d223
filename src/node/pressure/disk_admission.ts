// Admission control for disk space. While space is low, the leader rejects only writes that grow
// the data, because deletes are the way to make room. The last space is kept for the log's own
// records. A follower's disk matters only if the group needs that follower.

import type { NodeId, PartitionId } from "../../base/ids.ts";
import { decodeEnvelope, mayGrow } from "../../store/mod.ts";
import type { Wal } from "../../wal/mod.ts";
import type { Failure } from "../api/api_types.ts";
import { failure } from "../api/errors.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";

/** Response to every write while the leader's log needs the remaining space. */
export const DISK_FULL = failure("disk-full", "none", "the leader's disk is full: add space");

const LEADER_LOW = failure(
  "disk-full",
  "none",
  "the leader's disk is almost full: delete keys or add space",
);
const FOLLOWER_LOW = failure(
  "disk-full",
  "none",
  "a follower's disk is almost full: delete keys or add space",
);

interface DiskAdmissionDeps {
  readonly wal: Wal;
  readonly hosting: ReplicaManager;
  readonly pressure: {
    hasFollowerAtReserve(partition: PartitionId, except: ReadonlySet<NodeId>): boolean;
  };
  readonly shortage: {
    readonly shortMembers: ReadonlySet<NodeId>;
    needsShortVoter(partition: PartitionId): boolean;
  };
}

/** Returns why an encoded command cannot be proposed to the partition, or undefined if it can. */
export function checkDiskAdmission(
  { wal, hosting, pressure, shortage }: DiskAdmissionDeps,
  partition: PartitionId,
  envelope: Uint8Array,
): Failure | undefined {
  if (wal.isExhausted) return DISK_FULL;
  // A follower at its reserve keeps what it applies in memory, until it is short and stops following.
  const isLow = wal.diskLow || pressure.hasFollowerAtReserve(partition, shortage.shortMembers) ||
    shortage.needsShortVoter(partition);
  if (!isLow) return undefined;
  const { command } = decodeEnvelope(envelope);
  const grows = mayGrow(command) || hosting.data(partition)?.data.store.copiesColdValue(command);
  if (!grows) return undefined;
  return wal.diskLow ? LEADER_LOW : FOLLOWER_LOW;
}
