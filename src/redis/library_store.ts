// Stores function libraries. A set of libraries is one ordinary key outside all databases, so it is
// replicated, backed up and followed like any other, and changes by compare-and-set.
//
// A function runs with the rights of its caller, so only a token that may write the shared set's key
// changes that set. Any other token has a set of its own, which its calls search first (invariant:
// libraries-by-owner).
//
// A node caches decoded sets, but reads their revisions for every pipeline that calls functions. A
// call therefore sees every change that was acknowledged before it was sent.

import { allowsChange, type Principal } from "../auth/mod.ts";
import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../base/bytes.ts";
import {
  REDIS_LIBRARIES_MAX,
  REDIS_LIBRARIES_SIZE_BYTES_MAX,
  REDIS_SCRIPTS_SIZE_BYTES_MAX,
} from "../base/limits.ts";
import { CommandError } from "../redis_data/command_error.ts";
import { LIBRARIES_KEY } from "../base/library_keys.ts";
import { expectInlineValue, isCollectionMarker, plainLength, plainValue } from "../store/mod.ts";
import type { Key, RecordView, TxnOperation } from "../store/types.ts";
import type { Client } from "./client.ts";
import { failure } from "../node/api/errors.ts";
import { FailureError } from "./errors.ts";
import {
  getMetadata,
  type KeyspaceResult,
  type KeyspaceSuccess,
  type Submission,
} from "./keyspace/keyspace_results.ts";
import type { Script } from "./lua/engine.ts";
import {
  decodeLibraries,
  encodeLibraries,
  type Library,
  type LibraryFunction,
  toLibraryScript,
} from "./lua/library.ts";
import { unchanged } from "./speculation/read_tracker.ts";

/** Number of times that a change is computed again because another was committed first. */
const ATTEMPTS_MAX = 100;

export interface LibraryStoreOptions {
  /** Submits operations on one key, on any port and whatever the client's prefixes. */
  submit(client: Client, key: Key, submission: Submission): Promise<KeyspaceResult>;
  digestOf(text: string): string;
  readonly valueSizeBytesMax: number;
}

/** A function, with the code of its library. */
export interface Callable extends LibraryFunction {
  readonly script: Script;
}

interface LibrarySet {
  /** Revision of the key, or 0 if it is absent. */
  readonly revision: number;
  readonly sizeBytes: number;
  readonly libraries: readonly Library[];
  /** The functions by lowercase name. */
  readonly functions: ReadonlyMap<string, Callable>;
}

const EMPTY: LibrarySet = { revision: 0, sizeBytes: 0, libraries: [], functions: new Map() };

/** The sets that the calls of a client's current pipeline search, and for whom they were read. */
interface Visible extends Pick<Client, "principal" | "readsLocally"> {
  readonly sets: Promise<readonly LibrarySet[]>;
}

/** Returns the key of the set that a token lists and changes. */
function findOwnKey(principal: Principal | undefined): Key {
  if (principal === undefined || allowsChange(principal, LIBRARIES_KEY)) return LIBRARIES_KEY;
  return `${LIBRARIES_KEY}/${latin1FromBytes(utf8Bytes(principal.owner ?? principal.name))}`;
}

export class LibraryStore {
  readonly #options: LibraryStoreOptions;
  /** Decoded sets, the least recently used first. */
  readonly #cache = new Map<Key, LibrarySet>();
  #cachedBytes = 0;
  readonly #visible = new WeakMap<Client, Visible>();

  constructor(options: LibraryStoreOptions) {
    this.#options = options;
  }

  /** Returns the libraries of the client's own set. Throws `CommandError`. */
  async list(client: Client): Promise<readonly Library[]> {
    return (await this.#read(client, findOwnKey(client.principal))).libraries;
  }

  /** Returns the function that the client calls by a name, if any. Throws `CommandError`. */
  async find(client: Client, name: string): Promise<Callable | undefined> {
    const { principal, readsLocally } = client;
    let visible = this.#visible.get(client);
    if (!visible || visible.principal !== principal || visible.readsLocally !== readsLocally) {
      const keys = [...new Set([findOwnKey(principal), LIBRARIES_KEY])];
      const sets = Promise.all(keys.map((key) => this.#read(client, key)));
      this.#visible.set(client, visible = { principal, readsLocally, sets });
    }
    const lower = name.toLowerCase();
    return (await visible.sets).find(({ functions }) => functions.has(lower))?.functions.get(lower);
  }

  /** Makes the client's next call read the revisions again. */
  forget(client: Client): void {
    this.#visible.delete(client);
  }

  /**
   * Replaces the client's own set with the result of `edit`, which may be called several times.
   * Throws `CommandError`, as `edit` may.
   */
  async change(
    client: Client,
    edit: (libraries: readonly Library[]) => readonly Library[],
  ): Promise<void> {
    const key = findOwnKey(client.principal);
    this.forget(client);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { revision, libraries } = await this.#read(client, key);
      const operations = [this.#toWrite(key, edit(libraries))];
      const compares = unchanged([[key, revision]]);
      if ((await this.#submit(client, key, { operations, compares })).succeeded) return;
    }
    throw new CommandError("TRYAGAIN other clients keep changing the libraries; nothing was done");
  }

  /** Deletes the client's own set, even if it cannot be decoded. Throws `CommandError`. */
  async flush(client: Client): Promise<void> {
    const key = findOwnKey(client.principal);
    this.forget(client);
    if (await this.#get(client, key, getMetadata(key)) === undefined) return;
    await this.#submit(client, key, { operations: [{ kind: "delete", key }] });
  }

  #toWrite(key: Key, libraries: readonly Library[]): TxnOperation {
    if (libraries.length === 0) return { kind: "delete", key };
    const sizeBytesMax = Math.min(REDIS_LIBRARIES_SIZE_BYTES_MAX, this.#options.valueSizeBytesMax);
    const document = encodeLibraries(libraries);
    if (libraries.length > REDIS_LIBRARIES_MAX || document.length > sizeBytesMax) {
      throw new CommandError(
        `ERR the libraries would exceed the limit of ${REDIS_LIBRARIES_MAX} libraries or ` +
          `${sizeBytesMax} bytes; nothing was done`,
      );
    }
    return { kind: "put", key, value: bytesFromLatin1(document), contentType: "application/json" };
  }

  async #submit(client: Client, key: Key, submission: Submission): Promise<KeyspaceSuccess> {
    const outcome = await this.#options.submit(client, key, submission);
    if (!outcome.ok) throw new FailureError(outcome);
    return outcome;
  }

  async #get(client: Client, key: Key, read: TxnOperation): Promise<RecordView | undefined> {
    const { results: [result] } = await this.#submit(client, key, { operations: [read] });
    if (result.kind !== "get") return undefined;
    // A read that shared a log entry with writes can lose its record in a failover.
    if (result.omitted) {
      throw new FailureError(
        failure("unavailable", "none", "the libraries' partition has a new leader"),
      );
    }
    return result.record;
  }

  async #read(client: Client, key: Key): Promise<LibrarySet> {
    const seen = await this.#get(client, key, getMetadata(key));
    const record = seen && this.#cache.get(key)?.revision !== seen.revision
      ? await this.#get(client, key, { kind: "get", key })
      : seen;
    const cached = this.#cache.get(key);
    const set = !record
      ? EMPTY
      : cached?.revision === record.revision
      ? cached
      : this.#open(record);
    this.#keep(key, set);
    return set;
  }

  #open({ key, revision, value }: RecordView): LibrarySet {
    const sizeBytes = isCollectionMarker(value) ? Infinity : plainLength(value);
    const libraries = sizeBytes <= REDIS_LIBRARIES_SIZE_BYTES_MAX
      ? decodeLibraries(plainValue(expectInlineValue(value)))
      : undefined;
    if (libraries === undefined) {
      throw new CommandError(
        `ERR Cannot decode the libraries: ${key} was written through another API; FUNCTION FLUSH deletes it`,
      );
    }
    const functions = new Map<string, Callable>();
    for (const library of libraries) {
      const script = toLibraryScript(library.code, this.#options.digestOf);
      for (const own of library.functions) {
        functions.set(own.name.toLowerCase(), { ...own, script });
      }
    }
    return { revision, sizeBytes, libraries, functions };
  }

  #keep(key: Key, set: LibrarySet): void {
    this.#drop(key);
    if (set === EMPTY) return;
    this.#cache.set(key, set);
    this.#cachedBytes += set.sizeBytes;
    while (this.#cachedBytes > REDIS_SCRIPTS_SIZE_BYTES_MAX) {
      this.#drop(this.#cache.keys().next().value!);
    }
  }

  #drop(key: Key): void {
    this.#cachedBytes -= this.#cache.get(key)?.sizeBytes ?? 0;
    this.#cache.delete(key);
  }
}
