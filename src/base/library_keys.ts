// The keys of Redis function libraries. They share the prefix of databases 1 to 15, and so are in no
// database.

/** Key of the shared function libraries, and prefix of all others. */
export const LIBRARIES_KEY = "redis-select-functions";
export const LIBRARIES_RANGE = { start: LIBRARIES_KEY, end: `${LIBRARIES_KEY}0` } as const;

export function isLibraryKey(key: string): boolean {
  return key >= LIBRARIES_RANGE.start && key < LIBRARIES_RANGE.end;
}
