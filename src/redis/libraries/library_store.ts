// The function libraries as a client sees them. They are records outside all databases
// (`base/library_keys.ts`), so they are replicated, backed up and followed like any others.
//
// A function runs with the rights of its caller, so only a token that may write the shared set's key
// changes that set. Any other token has a set of its own, which its calls search first (invariant:
// libraries-by-owner).
//
// A node caches decoded sets, but reads revisions for every pipeline that calls functions. A call
// therefore sees every change that was acknowledged before it was sent.

import { allowsChange, type Principal } from "../../auth/mod.ts";
import { latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { registerGauges } from "../../base/gauges.ts";
import { LIBRARIES_KEY } from "../../base/library_keys.ts";
import type { Failure } from "../../node/service.ts";
import type { Library } from "../../redis_data/libraries.ts";
import type { Key } from "../../store/types.ts";
import type { Client } from "../client.ts";
import { FailureError } from "../errors.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import {
  getMetadata,
  type KeyspaceSuccess,
  type Submission,
} from "../keyspace/keyspace_results.ts";
import { LibraryReader, type LibraryReaderOptions } from "./library_reader.ts";
import type { Callable, LibrarySet } from "./library_set.ts";
import { type Edit, LibraryWriter } from "./library_writer.ts";

export interface LibraryStoreOptions extends LibraryReaderOptions {
  /** Returns a keyspace that reaches every partition, whatever the client's port and prefixes. */
  findKeyspace(readsLocally: boolean): Pick<Keyspace, "submit">;
  checkRevoked(client: Client): Failure | undefined;
}

/** The reads that the calls of a client's current pipeline share. */
interface PipelineReads extends Pick<Client, "readsLocally"> {
  readonly sets: Map<Key, Promise<LibrarySet>>;
  /** For each set, its cached version when the pipeline first looked. */
  readonly cached: Map<Key, LibrarySet | undefined>;
  /** Whether each record of those versions is current. */
  readonly validations: Map<Key, Promise<boolean>>;
}

/** Returns the key of the set that a token lists and changes. */
function findOwnKey(principal: Principal | undefined): Key {
  if (principal === undefined || allowsChange(principal, LIBRARIES_KEY)) return LIBRARIES_KEY;
  return `${LIBRARIES_KEY}/${latin1FromBytes(utf8Bytes(principal.owner ?? principal.name))}`;
}

function memoize<Value>(values: Map<Key, Value>, key: Key, compute: () => Value): Value {
  if (!values.has(key)) values.set(key, compute());
  return values.get(key)!;
}

export class LibraryStore {
  readonly #options: LibraryStoreOptions;
  readonly #reader: LibraryReader;
  readonly #writer: LibraryWriter;
  readonly #reads = new WeakMap<Client, PipelineReads>();

  constructor(options: LibraryStoreOptions) {
    this.#options = options;
    this.#reader = new LibraryReader(options);
    this.#writer = new LibraryWriter({
      service: options.service,
      reader: this.#reader,
      submit: (key, submission) => this.#submit(key, submission),
    });
    registerGauges(options.clock, { "changes of libraries": () => this.#writer.size });
  }

  /** Returns the libraries of the client's own set. Throws `CommandError`. */
  async list(client: Client): Promise<readonly Library[]> {
    return (await this.#reader.read(this.#authorize(client), client.readsLocally)).libraries;
  }

  /** Returns the function that the client calls by a name, if any. Throws `CommandError`. */
  async find(client: Client, name: string): Promise<Callable | undefined> {
    const { readsLocally } = client;
    let reads = this.#reads.get(client);
    if (reads?.readsLocally !== readsLocally) {
      reads = { readsLocally, sets: new Map(), cached: new Map(), validations: new Map() };
      this.#reads.set(client, reads);
    }
    const [ownKey, lower] = [this.#authorize(client), name.toLowerCase()];
    // The shared set is read at the same time, unless the client's own set is likely to suffice.
    const needsShared = ownKey !== LIBRARIES_KEY &&
      !this.#reader.peek(ownKey)?.functions.has(lower);
    const [own, shared] = await Promise.all([
      this.#findIn(ownKey, lower, reads),
      needsShared ? this.#findIn(LIBRARIES_KEY, lower, reads) : undefined,
    ]);
    return own ?? shared ?? await this.#findIn(LIBRARIES_KEY, lower, reads);
  }

  /** Makes the client's next call read the revisions again. */
  forget(client: Client): void {
    this.#reads.delete(client);
  }

  /** Replaces the client's own set with the result of `edit`. Throws `CommandError`. */
  async change(client: Client, edit: Edit): Promise<void> {
    this.forget(client);
    await this.#writer.change(this.#authorize(client), (libraries) => {
      this.#authorize(client);
      return edit(libraries);
    });
  }

  /** Deletes the client's own set, even if it cannot be decoded. Throws `CommandError`. */
  async flush(client: Client): Promise<void> {
    this.forget(client);
    await this.#writer.flush(this.#authorize(client));
  }

  /** Returns the key of the client's own set. Throws `CommandError` if its token is revoked. */
  #authorize(client: Client): Key {
    const denial = this.#options.checkRevoked(client);
    if (denial !== undefined) throw new FailureError(denial);
    return findOwnKey(client.principal);
  }

  async #findIn(key: Key, name: string, reads: PipelineReads): Promise<Callable | undefined> {
    const { sets, cached, validations, readsLocally } = reads;
    const last = memoize(cached, key, () => this.#reader.peek(key));
    const known = last?.functions.get(name);
    // Only its own record and the set's key can replace a library, so the cost of a call does not
    // grow with the number of libraries.
    if (known !== undefined && !sets.has(key)) {
      const validate = () => this.#isCurrent(last!, known.record.key, readsLocally);
      if (await memoize(validations, known.record.key, validate)) return known;
    }
    const set = await memoize(sets, key, () => this.#reader.read(key, readsLocally));
    return set.functions.get(name);
  }

  async #isCurrent(set: LibrarySet, recordKey: Key, readsLocally: boolean): Promise<boolean> {
    const keys = recordKey === set.key ? [set.key] : [set.key, recordKey];
    const operations = keys.map(getMetadata);
    const { results } = await this.#submit(set.key, { operations }, readsLocally);
    return results.every((result, i) =>
      result.kind === "get" && !result.omitted &&
      result.record?.revision === set.records.get(keys[i])?.revision
    );
  }

  async #submit(key: Key, submission: Submission, readsLocally = false): Promise<KeyspaceSuccess> {
    const { service, findKeyspace } = this.#options;
    const outcome = await findKeyspace(readsLocally).submit(service.partitionOf(key), submission);
    if (!outcome.ok) throw new FailureError(outcome);
    return outcome;
  }
}
