// The order in which members are listed.

/** Compares names in natural order, so that n2 sorts before n10. */
export function compareNames(a: string, b: string): number {
  const [left, right] = [a, b].map((name) => /^(.*?)(\d*)$/s.exec(name)!);
  if (left[1] !== right[1]) return left[1] < right[1] ? -1 : 1;
  return Number(left[2]) - Number(right[2]);
}
