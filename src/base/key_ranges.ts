// Half-open ranges of latin1 keys.

/** The keys of [start, end) in byte order. */
export interface KeyRange {
  readonly start: string;
  readonly end: string;
}

/** Returns the union of `ranges` as sorted ranges that neither overlap nor touch. */
export function mergeRanges(ranges: readonly KeyRange[]): KeyRange[] {
  const sorted = ranges.filter(({ start, end }) => start < end)
    .sort((a, b) => a.start < b.start ? -1 : a.start > b.start ? 1 : 0);
  const merged: KeyRange[] = [];
  for (const { start, end } of sorted) {
    const last = merged.at(-1);
    if (last === undefined || last.end < start) merged.push({ start, end });
    else if (last.end < end) merged[merged.length - 1] = { start: last.start, end };
  }
  return merged;
}

export function containsKey({ start, end }: KeyRange, key: string): boolean {
  return start <= key && key < end;
}
