// Frees the space in the WAL's folder that recovery does not need, for a start on a full disk. A
// start must write a new segment before it can do anything else, so no other space may ever come.
//
// Each step leaves a log that recovers to the same state, so a crash between two is harmless.

import type { Disk } from "../platform/ports.ts";
import { scanLog } from "./recovery.ts";
import { deleteRetained } from "./retained_segments.ts";

/** Deletes unneeded segments, and cuts the others to their content. The log must not be open. */
export function makeRoom(disk: Disk, folder: string): void {
  deleteRetained(disk, folder);
  const { segments, damages, durable, ends, state } = scanLog(disk, folder);
  for (const { reader } of segments) reader.close();
  // The evidence of damage stays until a new segment has recorded it.
  if (damages.length > 0) return;
  // The state consists of the batches that are proven durable, so none of them can be lost later.
  const firstNeeded = state.findFirstNeeded(durable.segment);
  for (const { sequence, path, reader, statementEnd = Infinity } of segments) {
    const end = ends.get(sequence);
    if (end === undefined || sequence < firstNeeded) {
      disk.remove(path);
      disk.syncDirectorySync(folder);
      continue;
    }
    // A segment without content keeps its first commit frame, which says how much is durable.
    const keptBytes = Math.max(end, statementEnd);
    if (keptBytes >= reader.sizeBytes) continue;
    const file = disk.open(path);
    try {
      file.truncateSync(keptBytes);
    } finally {
      file.close();
    }
  }
}
