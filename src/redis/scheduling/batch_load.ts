// Adds the commands of a finished batch to the load of the replica on which they were executed. The
// partition itself sees only the batch's transaction, which has no reads and writes each key once.

import type { Key } from "../../store/types.ts";
import type { ReadTracker } from "../speculation/read_tracker.ts";
import type { BatchResult } from "../speculation/speculative_batch.ts";

/** Counts one read or write for each key of each command, except the writes that are in the log. */
export function countBatch(
  commands: readonly { readonly keys: readonly Key[] }[],
  { writers, operations }: BatchResult,
  readSet: ReadTracker,
): void {
  const { load } = readSet.source;
  if (load === undefined) return;
  /** The keys seen so far, with the number of commands that wrote each, or -1 if none could. */
  const writeCounts = new Map<Key, number>();
  for (const operation of operations) {
    if ("key" in operation && operation.kind !== "receipt") writeCounts.set(operation.key, 0);
  }
  writers.forEach((hasWritten, i) => {
    for (const key of commands[i].keys) {
      const writeCount = writeCounts.get(key) ?? -1;
      const isWrite = hasWritten && writeCount >= 0;
      writeCounts.set(key, isWrite ? writeCount + 1 : writeCount);
      if (!isWrite) load.countRead(key, readSet.peek(key));
      else if (writeCount > 0) load.countMergedWrite(key);
    }
  });
  // A script can also read keys that it does not declare.
  for (const key of readSet.keys) if (!writeCounts.has(key)) load.countRead(key, readSet.peek(key));
}
