// Maps Redis's numbered databases to key prefixes. A key of database N (1 to 15) is stored under
// `redis-select-N/`, and keys outside `redis-select-` form database 0. Hash tags apply as usual, so
// keys with the same {tag} share a partition in every database.

import type { Key } from "../store/types.ts";

/** Number of databases, which is Redis's default. */
export const DATABASES = 16;

/** Common prefix of the keys of databases 1 to 15. */
const NAME = "redis-select-";
const NAME_END = "redis-select.";

/** Returns the key prefix of a database. */
export function prefixOfDatabase(database: number): string {
  return database === 0 ? "" : `${NAME}${database}/`;
}

/** Half-open key range. An undefined `end` means unbounded. */
export interface KeyRange {
  readonly start: Key;
  readonly end: Key | undefined;
}

/** Range that contains databases 1 to 15. */
export const PREFIXED_DATABASES_RANGE: KeyRange = { start: NAME, end: NAME_END };

const FIRST: readonly KeyRange[] = [
  { start: "", end: NAME },
  { start: NAME_END, end: undefined },
];

/** Returns the key ranges of a database, in ascending order. */
export function rangesOfDatabase(database: number): readonly KeyRange[] {
  if (database === 0) return FIRST;
  const prefix = prefixOfDatabase(database);
  return [{ start: prefix, end: `${prefix.slice(0, -1)}0` }];
}

/** Returns whether a store key belongs to the database. */
export function belongsToDatabase(database: number, key: Key): boolean {
  return database === 0 ? !key.startsWith(NAME) : key.startsWith(prefixOfDatabase(database));
}

const NAMED = new RegExp(`^${NAME}(\\d{1,2})/`);

/** Splits a store key into its database and the key that Redis clients see. */
export function splitDatabaseKey(key: Key): { readonly database: number; readonly name: Key } {
  const found = key.startsWith(NAME) ? NAMED.exec(key) : null;
  return found === null
    ? { database: 0, name: key }
    : { database: Number(found[1]), name: key.slice(found[0].length) };
}
