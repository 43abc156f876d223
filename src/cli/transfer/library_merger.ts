// Merges the function libraries of a backup or an export into those of a cluster, where the input
// has a whole set of them in one record (`base/library_keys.ts`). A put of that record would delete
// the libraries that the input lacks, and would not replace those that have records of their own.

import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { findLibraryRange, isLibrarySetKey, toLibraryKey } from "../../base/library_keys.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import type { Kv } from "../../client/mod.ts";
import type { Transaction } from "../../client/transact/types.ts";
import { decodeLibraries, encodeLibraries, type Library } from "../../redis_data/libraries.ts";
import type { Context } from "../context.ts";
import { bulkCallOptions, type Change } from "./bulk_writer.ts";

function decode(value: unknown): Library[] | undefined {
  const bytes = typeof value === "string" ? utf8Bytes(value) : value;
  return bytes instanceof Uint8Array ? decodeLibraries(latin1FromBytes(bytes)) : undefined;
}

/** Replaces each library where the cluster has it, and adds the others to the set's key. */
async function mergeSet(tx: Transaction, setKey: string, added: readonly Library[]): Promise<void> {
  const write = (key: string, libraries: readonly Library[]) =>
    tx.set(bytesFromLatin1(key), bytesFromLatin1(encodeLibraries(libraries)), {
      contentType: "application/json",
    });
  const range = findLibraryRange(setKey);
  const records = range &&
    await tx.list({ prefix: bytesFromLatin1(range.start) }, { keysOnly: true });
  const ownKeys = new Set(records?.map(({ key }) => latin1OfKey(key)));
  const stored = decode(await tx.get(bytesFromLatin1(setKey), { json: "text" }));
  const others = new Map(stored?.map((library) => [library.name, library]));
  for (const library of added) {
    const key = toLibraryKey(setKey, library.name);
    if (ownKeys.has(key)) write(key, [library]);
    else others.set(library.name, library);
  }
  if (others.size > 0) write(setKey, [...others.values()]);
}

export class LibraryMerger {
  /** Number of sets that were merged. */
  made = 0;
  readonly #kv: Kv;
  readonly #context: Context;
  readonly #waiting: { readonly key: string; readonly libraries: readonly Library[] }[] = [];

  constructor(kv: Kv, context: Context) {
    this.#kv = kv;
    this.#context = context;
  }

  /** Buffers a change and returns true, if the change would overwrite a set of libraries. */
  take(change: Change): boolean {
    if (change.op !== "put" || change.ifRevision !== undefined) return false;
    const key = latin1OfKey(change.key);
    const libraries = isLibrarySetKey(key) ? decode(change.value) : undefined;
    if (libraries !== undefined) this.#waiting.push({ key, libraries });
    return libraries !== undefined;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Merges the buffered sets, each in one transaction. */
  async flush(): Promise<void> {
    for (const { key, libraries } of this.#waiting.splice(0)) {
      await this.#kv.transact((tx) => mergeSet(tx, key, libraries), bulkCallOptions(this.#context));
      this.made++;
    }
  }
}
