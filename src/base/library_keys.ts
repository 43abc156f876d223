// The keys of Redis function libraries. They share the prefix of databases 1 to 15, and so are in no
// database.
//
// A *set* has the shared libraries, or those of one owner. Each library is a record under
// `SET {SET}NAME`, whose hash tag keeps the set in one partition. Below `Feature.libraryRecords`,
// the key `SET` itself holds all libraries of the set. An owner's name has no spaces, so the keys of
// a set are adjacent.

import type { KeyRange } from "./key_ranges.ts";
import { Feature } from "./levels.ts";
import { hashTag } from "./slot.ts";

/** Key of the shared set, and prefix of all other keys of libraries. */
export const LIBRARIES_KEY = "redis-select-functions";
export const LIBRARIES_RANGE = { start: LIBRARIES_KEY, end: `${LIBRARIES_KEY}0` } as const;

export function isLibraryKey(key: string): boolean {
  return key >= LIBRARIES_RANGE.start && key < LIBRARIES_RANGE.end;
}

/**
 * Returns whether the key is a function library that a deletion passes over, because its range
 * starts before the libraries (invariant: libraries-by-owner). Such a deletion never stops among
 * them, so `start` may also be the key at which it resumes.
 */
export function isSparedLibrary(start: string, key: string, level: number): boolean {
  return level >= Feature.libraryRecords && isLibraryKey(key) && !isLibraryKey(start);
}

/** Returns the key of the set to which a record belongs, if it belongs to one. */
export function findLibrarySetKey(key: string): string | undefined {
  if (!isLibraryKey(key)) return undefined;
  const [setKey] = key.split(" ", 1);
  const isSet = setKey === LIBRARIES_KEY || setKey.startsWith(`${LIBRARIES_KEY}/`);
  return isSet && (key === setKey || key.startsWith(toLibraryKey(setKey, ""))) ? setKey : undefined;
}

/** Returns the key of a library's own record. */
export function toLibraryKey(setKey: string, name: string): string {
  return `${setKey} {${setKey}}${name}`;
}

/**
 * Returns the range of the records of a set's libraries. Returns undefined if a stray brace in the
 * owner's name would put them into another partition, in which case the set stays one record.
 */
export function findLibraryRange(setKey: string): KeyRange | undefined {
  const start = toLibraryKey(setKey, "");
  if (hashTag(start) !== (hashTag(setKey) ?? setKey)) return undefined;
  return { start, end: `${start}\x7f` };
}
