// A set of function libraries as its records describe it, and the writes that turn one set into
// another (`base/library_keys.ts`).
//
// Data from before 0.7.0 has its libraries in the set's key, which hides a library's own record. If
// one function is in two libraries, the first by name serves it. Neither rule depends on revisions,
// so a copy of the records behaves like the original.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import { toLibraryKey } from "../../base/library_keys.ts";
import { REDIS_LIBRARIES_MAX, REDIS_LIBRARIES_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import {
  decodeLibraries,
  encodeLibraries,
  type Library,
  type LibraryFunction,
  measureDocument,
} from "../../redis_data/libraries.ts";
import { expectInlineValue, isCollectionMarker, plainValue } from "../../store/mod.ts";
import type { Key, RecordView, TxnOperation } from "../../store/types.ts";
import type { Script } from "../lua/engine.ts";
import { toLibraryScript } from "../lua/library.ts";

/** A key, and the revision at which it was read. */
export type Version = Pick<RecordView, "key" | "revision">;

/** A function, with the code of its library and the record that stores the library. */
export interface Callable extends LibraryFunction {
  readonly script: Script;
  readonly record: Version;
}

export interface LibraryRecord extends Version {
  readonly libraries: readonly (Library & { readonly script: Script })[];
}

/** Decodes a record of a set. Throws `CommandError`. */
export function decodeRecord(
  setKey: Key,
  { key, revision, value }: RecordView,
  digestOf: (text: string) => string,
): LibraryRecord {
  const libraries = isCollectionMarker(value)
    ? undefined
    : decodeLibraries(plainValue(expectInlineValue(value)));
  if (!libraries?.every(({ name }) => key === setKey || key === toLibraryKey(setKey, name))) {
    throw new CommandError(
      `ERR Cannot decode the libraries: ${key} was written through another API; FUNCTION FLUSH deletes it`,
    );
  }
  const addScript = (one: Library) => ({ ...one, script: toLibraryScript(one.code, digestOf) });
  return { key, revision, libraries: libraries.map(addScript) };
}

export class LibrarySet {
  readonly key: Key;
  readonly records: ReadonlyMap<Key, LibraryRecord>;
  readonly libraries: readonly Library[];
  /** The functions by lowercase name. */
  readonly functions: ReadonlyMap<string, Callable>;
  readonly sizeBytes: number;

  constructor(key: Key, records: readonly LibraryRecord[]) {
    const bundledLast = records.toSorted((a, b) => Number(a.key === key) - Number(b.key === key));
    const byName = new Map(
      bundledLast.flatMap((record) =>
        record.libraries.map((library) => [library.name, { library, record }] as const)
      ),
    );
    const visible = [...byName.keys()].sort().map((name) => byName.get(name)!);
    const functions = new Map<string, Callable>();
    for (const { library: { functions: own, script }, record } of visible.toReversed()) {
      for (const one of own) functions.set(one.name.toLowerCase(), { ...one, script, record });
    }
    this.key = key;
    this.records = new Map(records.map((record) => [record.key, record]));
    this.libraries = visible.map(({ library }) => library);
    this.functions = functions;
    this.sizeBytes = measureDocument(records.flatMap((record) => record.libraries));
  }

  /** Returns whether the set was decoded from exactly these records. */
  matches(versions: readonly Version[]): boolean {
    return versions.length === this.records.size &&
      versions.every(({ key, revision }) => this.records.get(key)?.revision === revision);
  }

  /** Returns the writes that leave `libraries`, each in its own record if the set `isSplit`. */
  planWrites(libraries: readonly Library[], isSplit: boolean): TxnOperation[] {
    const wanted = Map.groupBy(
      libraries,
      ({ name }) => isSplit ? toLibraryKey(this.key, name) : this.key,
    );
    const writes: TxnOperation[] = [];
    for (const key of this.records.keys()) {
      if (!wanted.has(key)) writes.push({ kind: "delete", key });
    }
    for (const [key, own] of wanted) {
      if (haveSameCode(own, this.records.get(key)?.libraries ?? [])) continue;
      const value = bytesFromLatin1(encodeLibraries(own));
      writes.push({ kind: "put", key, value, contentType: "application/json" });
    }
    return writes;
  }
}

export function haveSameCode(a: readonly Library[], b: readonly Library[]): boolean {
  if (a.length !== b.length) return false;
  const codes = new Map(a.map(({ name, code }) => [name, code]));
  return b.every(({ name, code }) => codes.get(name) === code);
}

/**
 * Throws `CommandError` if libraries exceed the limits of a set, and also exceed `before`. A set
 * that a merge has taken beyond the limits can thus shrink.
 */
export function checkLimits(
  libraries: readonly Library[],
  before: readonly Library[] = [],
  valueSizeBytesMax = Infinity,
): void {
  const sizeBytesMax = Math.min(REDIS_LIBRARIES_SIZE_BYTES_MAX, valueSizeBytesMax);
  const fits = libraries.length <= Math.max(REDIS_LIBRARIES_MAX, before.length) &&
    measureDocument(libraries) <= Math.max(sizeBytesMax, measureDocument(before));
  if (fits) return;
  throw new CommandError(
    `ERR the libraries would exceed the limit of ${REDIS_LIBRARIES_MAX} libraries or ` +
      `${sizeBytesMax} bytes; nothing was done`,
  );
}
