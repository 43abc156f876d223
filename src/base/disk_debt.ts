// The disk space that a node must keep free in order to clean up. Only a snapshot frees space, and
// it needs its own size until the file that it replaces is deleted.

/**
 * Returns the debt of replicas whose snapshots have these sizes. They take their snapshots in turn,
 * so the largest decides.
 */
export function measureDebtBytes(snapshotsBytes: Iterable<number>): number {
  let debtBytes = 0;
  for (const sizeBytes of snapshotsBytes) debtBytes = Math.max(debtBytes, sizeBytes);
  return debtBytes;
}
