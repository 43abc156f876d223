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

/**
 * Returns the most by which a node's room falls when it gets one more replica: the replica's size,
 * and the growth of the debt. The node accepts writes while `DISK_FREE_BYTES_MIN` of room remain.
 */
export function measureReplicaCostBytes(
  hostedBytes: Iterable<number>,
  addedBytes: number,
): number {
  return addedBytes + Math.max(0, addedBytes - measureDebtBytes(hostedBytes));
}
