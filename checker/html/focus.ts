// Chooses where the page of a legal history opens: on the partition that is busiest around a fault.
// All partitions together have no single order to draw.

import { isKnown, type Operation } from "../history/types.ts";

export interface PageFault {
  readonly kind: string;
  readonly atMs: number;
  readonly untilMs: number;
}

export interface Focus {
  /** Index of the partition, or -1 for all. */
  readonly part: number;
  /** The moment to centre on, if the history has faults. */
  readonly atMs?: number;
}

/** Time on each side of a fault's start or end in which operations count as near. */
const NEAR_MS = 1000;
/** Number of faults that are considered, which keeps the choice linear in the history. */
const FAULTS_MAX = 20;

/** @param partOf the index of each operation's partition */
export function chooseFocus(
  history: readonly Operation[],
  partOf: readonly number[],
  faults: readonly PageFault[],
): Focus {
  // A history without times has no moment that stands out.
  if (history[0]?.calledMs === undefined) return { part: partOf.some(Boolean) ? -1 : 0 };
  const moments = faults.slice(0, FAULTS_MAX).flatMap(({ atMs, untilMs }) => [atMs, untilMs]);
  let best: Focus = { part: partOf[0] ?? -1 };
  let bestScore = 0;
  for (const atMs of [...moments, undefined]) {
    if (atMs === undefined && bestScore > 0) break;
    const counts = new Map<number, [before: number, after: number]>();
    history.forEach((operation, id) => {
      const offsetMs = atMs === undefined ? 0 : (operation.returnedMs ?? Infinity) - atMs;
      if (!isKnown(operation) || !(Math.abs(offsetMs) <= NEAR_MS)) return;
      const part = partOf[id]!;
      const sides = counts.get(part) ?? counts.set(part, [0, 0]).get(part)!;
      sides[offsetMs < 0 ? 0 : 1]++;
      // The product prefers a partition that is in use on both sides.
      const score = (sides[0] + 1) * (sides[1] + 1);
      if (score > bestScore) [best, bestScore] = [{ part, atMs }, score];
    });
  }
  return best;
}
