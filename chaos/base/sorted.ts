// Binary search in sorted arrays.

/** Returns the number of leading items that satisfy `isBefore`. No later item may satisfy it. */
export function countLeading<T>(items: ArrayLike<T>, isBefore: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(items[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
