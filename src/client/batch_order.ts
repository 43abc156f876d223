// In which order the operations of a batch run. Its requests are under way side by side, so operations on
// one key have to wait for each other wherever their order can be seen. Pure.

import type { BatchOperation } from "./types.ts";

/** A write that takes effect whatever was there before. */
function isPlainWrite(operation: BatchOperation | undefined): boolean {
  return operation !== undefined && operation.op !== "get" && operation.ifRevision === undefined;
}

/** For each operation the round that it runs in, from 0. @param keys of the operations */
export function roundsOf(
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
    // Of plain writes in a row only the last one's effect stays: the others may overtake each other.
    const free = a.op === "get"
      ? b.op === "get"
      : isPlainWrite(a) && isPlainWrite(b) && isPlainWrite(next.get(i));
    rounds[i] = rounds[before] + (free ? 0 : 1);
  });
  return rounds;
}

/**
 * Groups the operations into rounds of concurrent calls, and lists for each call the positions of the
 * operations that it serves. Consecutive reads of one key share a call, because concurrent reads
 * could return an older value after a newer one.
 */
export function planRounds(
  operations: readonly BatchOperation[],
  keys: readonly string[],
): number[][][] {
  const rounds: number[][][] = [];
  const openReads = new Map<string, number[]>();
  roundsOf(operations, keys).forEach((round, place) => {
    const key = keys[place];
    const isRead = operations[place].op === "get";
    const shared = isRead ? openReads.get(key) : undefined;
    if (shared !== undefined) return void shared.push(place);
    const call = [place];
    (rounds[round] ??= []).push(call);
    if (isRead) openReads.set(key, call);
    else openReads.delete(key);
  });
  return rounds;
}
