// Rate-limited verification of the live entries of a value file. It finds latent damage while peers
// still have good copies.

import { VALUE_SCRUB_BYTES_PER_SECOND } from "../base/limits.ts";
import { entrySize } from "./format.ts";
import { type ReplicaParts, type Visitor, walkFile, walkIndex } from "./live_entries.ts";
import type { ValueFile } from "./value_file.ts";

/** Verifies the written part of a file, and repairs its damaged live entries. */
export async function scrubFile(parts: ReplicaParts, file: ValueFile): Promise<void> {
  const { files, owner, resources } = parts;
  const end = file.writtenBytes;
  let verifiedBytes = 0;
  const verifier: Visitor = {
    async pace(sizeBytes) {
      const nowMs = resources.options.clock.monotonicMs();
      const startMs = Math.max(nowMs, resources.scrubbedUntilMs);
      resources.scrubbedUntilMs = startMs + 1000 * sizeBytes / VALUE_SCRUB_BYTES_PER_SECOND;
      resources.counters.scrubbedBytes += sizeBytes;
      // Reach: VALUE_SCRUB_BYTES_PER_SECOND
      await resources.sleep(startMs - nowMs);
      return !files.hasEnded;
    },
    visit(value) {
      verifiedBytes += entrySize(value);
    },
  };
  file.pins++;
  try {
    const isIntact = await walkFile(parts, file, end, verifier);
    const liveBytes = owner.cold()?.liveBytes.get(file.number) ?? 0;
    const unreadBytes = file.sizeBytes - end;
    if (!isIntact || verifiedBytes + unreadBytes < liveBytes) {
      await walkIndex(parts, file, verifier);
    }
  } finally {
    files.unpin(file);
  }
}
