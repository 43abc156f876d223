// Decides whether the last reads of a key prove that a write is lost. One outdated read does not:
// the write may still exist on another node, or arrive later.

import type { Operation } from "../history/types.ts";

export interface FinalReads {
  /** Position at which the final reads start. Undefined if any last read counts as final. */
  readonly from: number | undefined;
  /** Whether more than one node can be asked. Some systems serve reads only at their primary. */
  readonly isReplicated: boolean;
}

/** @param failed the operations that the system rejected */
export function findFinalReads(
  operations: readonly Operation[],
  failed: readonly Operation[],
  from?: number,
): FinalReads {
  const listNodes = (some: readonly Operation[], since: number) =>
    new Set(some.flatMap(({ node, call }) => call >= since ? node ?? [] : []));
  const all = listNodes(operations, -Infinity);
  const serving = listNodes(operations, from ?? Infinity);
  const asked = new Set([...serving, ...listNodes(failed, from ?? Infinity)]);
  const isPrimaryOnly = serving.size === 1 && [...all].every((node) => asked.has(node));
  return { from, isReplicated: all.size > 1 && !isPrimaryOnly };
}

/**
 * Returns the reads that prove a loss, if there are any. They are the last reads of a key, all miss
 * the write, and come from at least two nodes if several serve reads.
 *
 * @param isCumulative true for a set or list, whose last read is the final read by convention
 */
export function provesLoss<Read extends { readonly operation: Operation }>(
  reads: readonly Read[],
  misses: (read: Read) => boolean,
  { from, isReplicated }: FinalReads,
  isCumulative: boolean,
): Read[] | undefined {
  const sorted = reads.filter(({ operation }) => operation.call >= (from ?? -Infinity))
    .sort((a, b) => a.operation.call - b.operation.call);
  let start = sorted.length;
  while (start > 0 && misses(sorted[start - 1]!)) start--;
  const last = sorted.slice(start);
  const nodes = new Set(last.map(({ operation }) => operation.node));
  // A node whose final read returned the write still has it.
  if (from !== undefined && sorted.some(({ operation }) => !nodes.has(operation.node))) return;
  const isProof = from === undefined && isCumulative
    ? last.length > 0
    : isReplicated
    ? nodes.size > 1
    : last.length > (from === undefined ? 1 : 0);
  return isProof ? last : undefined;
}
