// Greedy log cleaning of one replica's value files: the live entries of the emptiest file are
// appended again, after which the file can be deleted (invariant: verified-compaction).

import { bytesFromLatin1 } from "../base/bytes.ts";
import { VALUE_COMPACTION_RATIO, VALUE_COMPACTION_RETRY_MS } from "../base/limits.ts";
import { DiskError } from "../platform/ports.ts";
import { entrySize } from "./format.ts";
import { type ReplicaParts, type Visitor, walkFile, walkIndex } from "./live_entries.ts";
import type { ValueFile } from "./value_file.ts";

/**
 * Returns the file to compact next: a damaged one, or else the emptiest one if the files exceed the
 * ratio or `force` is set. Files without live entries do not count, because they only await
 * deletion.
 */
export function chooseFile(parts: ReplicaParts, force: boolean): ValueFile | undefined {
  const { files, owner, resources } = parts;
  if (files.hasEnded) return undefined;
  const nowMs = resources.options.clock.monotonicMs();
  let emptiest: ValueFile | undefined;
  let lowestFill = 1;
  let totalBytes = 0;
  let totalLiveBytes = 0;
  for (const [number, liveBytes] of owner.cold()?.liveBytes ?? []) {
    const file = files.find(number);
    if (file === undefined || nowMs < file.skippedUntilMs) continue;
    // A file that is smaller than its live entries has been truncated.
    if (file.isDamaged || liveBytes > file.sizeBytes) return file;
    totalBytes += file.sizeBytes;
    totalLiveBytes += liveBytes;
    if (liveBytes / file.sizeBytes < lowestFill) {
      emptiest = file;
      lowestFill = liveBytes / file.sizeBytes;
    }
  }
  return force || totalBytes > VALUE_COMPACTION_RATIO * totalLiveBytes ? emptiest : undefined;
}

/** Moves the live entries out of a file, and resolves with whether none is left. */
export async function compactFile(parts: ReplicaParts, file: ValueFile): Promise<boolean> {
  const { files, owner, resources } = parts;
  const { counters, writer } = resources;
  const copier: Visitor = {
    // Compaction gives up on a full disk, so that its caller can free space by other means.
    async pace() {
      while (!writer.hasRoom && !writer.isStalled && !files.hasEnded) await resources.whenChanged();
      return !writer.isStalled && !files.hasEnded;
    },
    visit(value, bytes) {
      const to = files.append(bytesFromLatin1(value.key), value.revision, bytes);
      owner.cold()!.relocate(value.key, value.address, to);
      counters.compactedBytes += entrySize(value);
    },
  };
  const hasLiveEntries = () => owner.cold()?.liveBytes.has(file.number) === true;
  const repairsBefore = counters.repairs;
  if (writer.isStalled) return false;
  files.seal(file);
  file.pins++;
  try {
    await writer.flush(file);
    await walkFile(parts, file, file.sizeBytes, copier);
    if (writer.isStalled && hasLiveEntries()) return false;
    if (!await walkIndex(parts, file, copier)) return false;
  } catch (error) {
    if (error instanceof DiskError) return false;
    throw error;
  } finally {
    files.unpin(file);
  }
  if (hasLiveEntries()) {
    // A busy peer supplies only some values per pass, so there is no delay while repairs succeed.
    if (counters.repairs === repairsBefore) {
      file.skippedUntilMs = resources.options.clock.monotonicMs() + VALUE_COMPACTION_RETRY_MS;
    }
    return false;
  }
  // Reach: compaction-empties-a-file
  counters.compactions++;
  return true;
}
