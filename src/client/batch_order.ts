// Schedules the operations of a batch into rounds. The calls of a round run concurrently, so
// operations on one key go into different rounds wherever their order is observable.

import type { BatchOperation } from "./types.ts";

/** Returns whether the operation is an unconditional put or delete. */
function isPlainWrite(operation: BatchOperation | undefined): boolean {
  return operation !== undefined && operation.op !== "get" && operation.ifRevision === undefined;
}

/** Returns the zero-based round of each operation. `keys[i]` is the key of `operations[i]`. */
export function assignRounds(
  operations: readonly BatchOperation[],
  keys: readonly string[],
): readonly number[] {
  const rounds: number[] = new Array(operations.length).fill(0);
  const next = new Map<number, BatchOperation>();
  const latest = new Map<string, number>();
  keys.forEach((key, i) => {
    const before = latest.get(key);
    if (before !== undefined) next.set(before, operations[i]);
    latest.set(key, i);
  });
  if (next.size === 0) return rounds;
  latest.clear();
  keys.forEach((key, i) => {
    const before = latest.get(key);
    latest.set(key, i);
    if (before === undefined) return;
    const [a, b] = [operations[before], operations[i]];
    // In a run of unconditional writes only the last one determines the final state, so the others
    // may be reordered.
    const free = a.op === "get"
      ? b.op === "get"
      : isPlainWrite(a) && isPlainWrite(b) && isPlainWrite(next.get(i));
    rounds[i] = rounds[before] + (free ? 0 : 1);
  });
  return rounds;
}

/**
 * Groups the operations into rounds of concurrent calls, and lists for each call the positions of
 * the operations that it serves. Consecutive reads of one key share a call, because concurrent
 * reads could return an older value after a newer one.
 */
export function planRounds(
  operations: readonly BatchOperation[],
  keys: readonly string[],
): number[][][] {
  const rounds: number[][][] = [];
  const openReads = new Map<string, number[]>();
  assignRounds(operations, keys).forEach((round, position) => {
    const key = keys[position];
    const isRead = operations[position].op === "get";
    const shared = isRead ? openReads.get(key) : undefined;
    // Reach: batch-keeps-reads-in-order
    if (shared !== undefined) return void shared.push(position);
    const call = [position];
    (rounds[round] ??= []).push(call);
    if (isRead) openReads.set(key, call);
    else openReads.delete(key);
  });
  return rounds;
}
