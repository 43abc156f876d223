// Estimates of the CPU time that a request costs the cluster, in units of a small put in a batch.
// The window of `cpu_window.ts` adapts to the real cost, so only the ratios matter.

export const Cost = {
  /** A single-key call in a batch, or a Redis command. */
  call: 1,
  /** A single-key HTTP request. */
  request: 2,
  /** A request with a document, such as a transaction or the acquisition of a lock. */
  document: 12,
  /** A page of a scan or of a range deletion. */
  range: 48,
} as const;

/** Size of a value that costs one unit to copy, checksum and log. */
export const UNIT_BYTES = 2048;
/** Size of a typical operation in a document, which costs another unit. */
const OPERATION_BYTES = 256;
/** Size beyond which a document consists of large values instead of more operations. */
const OPERATIONS_BYTES_MAX = 128 * 1024;

/** Returns the cost of a request of the kind `baseCost` whose body has `sizeBytes`. */
export function estimateCost(baseCost: number, sizeBytes: number): number {
  const operationsBytes = baseCost === Cost.document
    ? Math.min(sizeBytes, OPERATIONS_BYTES_MAX)
    : 0;
  return baseCost + Math.floor(sizeBytes / UNIT_BYTES + operationsBytes / OPERATION_BYTES);
}

/** Number of rounds of replication that a transaction takes. */
export const ROUNDS_MAX = 2;

/** Returns the number of rounds that a request of the kind `baseCost` may take. */
export function countRounds(baseCost: number): number {
  return baseCost < Cost.document ? 1 : ROUNDS_MAX;
}
