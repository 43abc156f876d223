// Detects a data directory that has lost its WAL (invariant: lost-wal-founds-nothing).
//
// A replica's first record is in the WAL before the replica writes any other file. Snapshots or
// value files beside a WAL that never had a replica therefore belong to another, missing WAL.

import type { Disk } from "../../platform/ports.ts";
import { findSnapshotFile } from "../../snapshot/mod.ts";
import { findValueFile } from "../../values/mod.ts";
import type { Recovered } from "../../wal/mod.ts";

/** Returns whether the WAL has never had a replica. A damaged WAL may have had any. */
export function neverHadReplica({ groups, tombstones, mayHaveLostGroups }: Recovered): boolean {
  return groups.size === 0 && tombstones.size === 0 && !mayHaveLostGroups;
}

/**
 * Describes the loss if the directory has a snapshot or a value file. Call it only if there is no
 * WAL, or the WAL has never had a replica.
 */
export function describeLostWal(disk: Disk): string | undefined {
  const path = findSnapshotFile(disk) ?? findValueFile(disk);
  return path && `the data directory has ${path}, but its write-ahead log (folder wal) is missing`;
}

export const LOST_WAL_REMEDY = "Put the original folder wal back while the node is stopped, " +
  "or let the node rejoin through a running member in --join. " +
  "To start a new cluster, use an empty data directory";
