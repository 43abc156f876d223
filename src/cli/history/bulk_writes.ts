// Pure functions that separate the writes of a bulk command, such as a range deletion or an import,
// from other clients' concurrent writes. A bulk command changes many keys in one revision.

import type { Version } from "./version_queue.ts";

/** Factor by which a part of a mass change, such as a revision, can be smaller than another. */
export const SPREAD_FACTOR = 10;

export function findCommonPrefix(a: string, b: string): string {
  if (b.startsWith(a)) return a;
  let length = 0;
  while (a[length] === b[length]) length++;
  return a.slice(0, length);
}

/**
 * Returns the common prefix of writes up to a separator, or for a bulk command that of its large
 * revisions. It has at least `lengthMin` characters, which all keys must share.
 */
export function findPrefix(
  writes: readonly Version[],
  isBulk: boolean,
  lengthMin: number,
): string | undefined {
  const sizes = countPerRevision(writes);
  const largest = writes.reduce((most, write) => Math.max(most, sizes(write)), 0);
  const sizeMin = isBulk ? Math.max(2, largest / SPREAD_FACTOR) : 1;
  const keys = writes.filter((write) => sizes(write) >= sizeMin).map(({ key }) => key);
  if (keys.length === 0) return undefined;
  return trimToSeparator(keys.reduce(findCommonPrefix), lengthMin);
}

/** Shortens a common prefix, because keys that are numbered in order share more than a prefix. */
export function trimToSeparator(common: string, lengthMin: number): string {
  const end = common.split("").findLastIndex((char) => /[^a-z\d]/i.test(char)) + 1;
  return common.slice(0, Math.max(end, lengthMin));
}

/** Returns a function that counts the writes in the same revision as a given write. */
export function countPerRevision(writes: readonly Version[]): (write: Version) => number {
  const counts = new Map<number, Map<number, number>>();
  for (const { partition, revision } of writes) {
    const own = counts.getOrInsertComputed(partition, () => new Map());
    own.set(revision, (own.get(revision) ?? 0) + 1);
  }
  return ({ partition, revision }) => counts.get(partition)!.get(revision)!;
}

/**
 * Returns the writes that probably belong to a bulk command. A revision with a single key counts in
 * two cases: it is the partition's only write, or it continues a range deletion in key order.
 *
 * @param cursors the last key of the earlier batches in each partition
 */
export function selectBulk(
  writes: readonly Version[],
  cursors: ReadonlyMap<number, string> = new Map(),
): Version[] {
  const sizes = countPerRevision(writes);
  const isBulk = (write: Version) => sizes(write) > 1;
  return [...Map.groupBy(writes, ({ partition }) => partition)].flatMap(([partition, own]) => {
    let cursor = cursors.get(partition);
    if (!own.some(isBulk) && cursor === undefined) return own.length === 1 ? own : [];
    let next = 0;
    return own.sort((a, b) => a.revision - b.revision).filter((write, i) => {
      if (!isBulk(write)) {
        while (next < own.length && (next <= i || !isBulk(own[next]))) next++;
        const isInOrder = write.key > (cursor ?? "") && (own[next]?.key ?? "\u0100") > write.key;
        if (write.type !== "delete" || !isInOrder) return false;
      }
      cursor = write.key;
      return true;
    });
  });
}
