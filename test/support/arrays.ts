// Builders of arrays for tests.

/** Returns `[make(0), …, make(count - 1)]`. */
export function times<T>(count: number, make: (i: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => make(i));
}

/** Returns the integers of [0, end), or every `step`th one of [start, end). */
export function range(end: number): number[];
export function range(start: number, end: number, step?: number): number[];
export function range(first: number, second?: number, step = 1): number[] {
  const [start, end] = second === undefined ? [0, first] : [first, second];
  return times(Math.ceil((end - start) / step), (i) => start + i * step);
}
