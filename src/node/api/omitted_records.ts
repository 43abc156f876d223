// Restores the records that a replayed transaction result omits. After a failover, a write is
// resent under its session and gets its result from the idempotency table, which retains few or
// none of the records that it read. Each record is looked up by revision, first in the current
// state and then in the watch history. A record that is in neither stays omitted, and only the
// command that read it fails.

import type { PartitionId, Revision } from "../../base/ids.ts";
import type { Key, RecordView, TxnOperation, TxnOperationResult } from "../../store/types.ts";
import { type HistoryDeps, visitHistory } from "./history.ts";
import { hasEffect, retryUntilDeadline, type Submitted } from "./submission.ts";

interface OmittedRead {
  /** The index of the operation in its transaction. */
  readonly place: number;
  readonly key: Key;
  readonly revision: Revision;
  /** Zero-based index of the write at `revision` that was read, or -1 for the last write. */
  readonly version: number;
}

/** Returns the results of `operations` with as many records restored as can be found in time. */
export async function restoreOmitted(
  options: HistoryDeps & { readonly timeoutMs: number },
  partition: PartitionId,
  operations: readonly TxnOperation[],
  done: Submitted,
): Promise<readonly TxnOperationResult[]> {
  const { service, clock, timeoutMs } = options;
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  const reads = omittedReads(operations, done);
  const keys = [...new Set(reads.map(({ key }) => key))];
  // The write is already applied, so a cluster-mode client can no longer be redirected.
  const now = await retryUntilDeadline(
    { ...options, forward: "forward" },
    (request) => service.readMany(partition, { keys, ranges: [] }, request),
  );
  const current = new Map(keys.map((key, i) => [key, now.ok ? now.records[i] : undefined]));
  const histories = new Map<string, readonly RecordView[]>();
  const results = [...done.results];
  for (const { place, key, revision, version } of reads) {
    let record = current.get(key);
    if (record?.revision !== revision || version !== -1) {
      const name = `${revision} ${key}`;
      const versions = histories.get(name) ??
        await versionsAt(options, partition, key, revision, deadlineMs);
      histories.set(name, versions);
      record = versions.at(version);
    }
    // Reach: omitted-record-is-restored
    if (record !== undefined) results[place] = { kind: "get", revision, record };
  }
  return results;
}

function omittedReads(
  operations: readonly TxnOperation[],
  { results, appliedIndex }: Submitted,
): OmittedRead[] {
  const own: number = appliedIndex; // (invariant: revision-offset)
  const writeCounts = new Map<Key, number>();
  const reads: OmittedRead[] = [];
  results.forEach((result, place) => {
    const operation = operations[place];
    if (!("key" in operation && "revision" in result)) return;
    const { key } = operation;
    const { revision } = result;
    const writeCount = writeCounts.get(key) ?? 0;
    if (result.kind === "get" && result.omitted) {
      reads.push({ place, key, revision, version: revision === own ? writeCount - 1 : -1 });
    } else if (revision === own && result.kind !== "delete" && hasEffect(result)) {
      writeCounts.set(key, writeCount + 1);
    }
  });
  return reads.map((read) =>
    read.version + 1 === writeCounts.get(read.key) ? { ...read, version: -1 } : read
  );
}

/**
 * Returns every record that one revision wrote under `key`, in order, or none if the history is
 * unavailable.
 */
async function versionsAt(
  options: HistoryDeps,
  partition: PartitionId,
  key: Key,
  revision: Revision,
  deadlineMs: number,
): Promise<RecordView[]> {
  const versions: RecordView[] = [];
  const filter = { kind: "key", key } as const;
  const query = { filter, after: revision - 1, through: revision, deadlineMs };
  const isComplete = await visitHistory(options, partition, query, (event) => {
    if (event.kind !== "put" || event.revision !== revision) return;
    const { value = "", contentType = "", createRevision = 0, expiresAtMs } = event;
    versions.push({ key, value, contentType, revision, createRevision, expiresAtMs });
  });
  return isComplete ? versions : [];
}
