// Lets an operator copy a node's original WAL over the WAL that the node created in its absence.
//
// A node that has lost its WAL needs a new one to ask for admission (invariant:
// lost-wal-founds-nothing). Copying the original files back overwrites the durable mark, but only
// some of the new segments. The others carry another node ID, which recovery rejects.

import type { NodeId } from "../base/ids.ts";
import type { Disk, Log } from "../platform/ports.ts";
import { segmentName } from "./format.ts";
import { listSequences, scanLog } from "./recovery.ts";
import { SegmentReader } from "./segment_reader.ts";
import { WalError } from "./types.ts";

/**
 * Deletes the segments of a log that never had a group, if the other segments form a log that has
 * groups and no damage. Any other mixture stays as it is. A crash in between leaves a smaller
 * mixture of the same kind.
 */
export function removeSupersededLog(disk: Disk, folder: string, log: Log): void {
  const owners = Map.groupBy(
    listSequences(disk, folder),
    (sequence) => readNodeId(disk, `${folder}/${segmentName(sequence)}`),
  );
  // A crash can leave a preallocated segment without a header.
  owners.delete(undefined);
  if (owners.size !== 2) return;
  const logs = [...owners.values()].map((sequences) => inspect(disk, folder, sequences));
  const superseded = logs.find(({ hasGroups }) => !hasGroups);
  if (superseded === undefined || !logs.some(({ hasGroups, isWhole }) => hasGroups && isWhole)) {
    return;
  }
  const paths = superseded.sequences.map((sequence) => `${folder}/${segmentName(sequence)}`);
  for (const path of paths) disk.remove(path);
  disk.syncDirectorySync(folder);
  log.log("info", "the original WAL is back: deleted the empty WAL that had replaced it", {
    event: "wal.original_restored",
    paths,
  });
}

function readNodeId(disk: Disk, path: string): NodeId | undefined {
  const reader = new SegmentReader(disk, path);
  const { header } = reader;
  reader.close();
  return header.kind === "ok" ? header.header.nodeId : undefined;
}

/** Scans the segments of one node ID as if they were alone in the folder. */
function inspect(disk: Disk, folder: string, sequences: readonly number[]) {
  let hasGroups = false;
  try {
    const { segments, state, damages, mark } = scanLog(disk, folder, {
      onBatch: (_segment, _reader, { commit }) => hasGroups ||= commit.groups.size > 0,
    }, sequences);
    for (const { reader } of segments) reader.close();
    // A copy that overwrites no file leaves the other log's mark, and may lack the first segments.
    const ownsMark = mark.kind === "ok" && sequences.includes(mark.mark.segment);
    const isWhole = ownsMark && damages.length === 0;
    return { sequences, hasGroups: hasGroups || state.groups.size > 0, isWhole };
  } catch (error) {
    // Only preallocated segments are left, and the mark belongs to the other log.
    if (!(error instanceof WalError) || error.code !== "identity-lost") throw error;
    return { sequences, hasGroups, isWhole: false };
  }
}
