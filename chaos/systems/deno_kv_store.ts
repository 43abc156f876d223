// Implements the gateway's `Store` on a local or remote Deno KV database. Transactions use
// optimistic concurrency control: read the keys, then commit with versionstamp checks.

import {
  apply,
  type Found,
  holds,
  type Operation,
  type Result,
  type Store,
  StoreError,
} from "./api_adapter.ts";

type Entry = Deno.KvEntryMaybe<string | Deno.KvU64>;

/**
 * Converts a 10-byte versionstamp to a number. Deno's counter is in the upper 8 bytes, and
 * Pontoon's is in the lower 8.
 */
function parseVersionstamp(versionstamp: string): number {
  const stamp = BigInt(`0x${versionstamp}`);
  return Number(stamp >= 1n << 64n ? stamp >> 16n : stamp);
}

function found(entry: Entry): Found | undefined {
  if (entry.versionstamp === null) return undefined;
  const text = entry.value instanceof Deno.KvU64 ? String(entry.value.value) : entry.value;
  return { text, revision: parseVersionstamp(entry.versionstamp) };
}

/** Maximum number of attempts of a transaction that conflicts with others. */
const TRIES_MAX = 50;
/** Maximum number of keys in one `getMany`. */
const READ_MAX = 10;

/** Placeholder for the revision of the uncommitted transaction. */
const OWN = -1;

/** Replaces `OWN` with the commit revision in a read of the transaction's own write. */
function withCommitRevision(result: Result, revision: number): Result {
  if (result.op !== "get" || result.found?.revision !== OWN) return result;
  return { op: "get", found: { ...result.found, revision } };
}

/** TTL of a commit marker. */
const MARK_MS = 60_000;

export class KvStore implements Store {
  readonly #kv: Deno.Kv;
  readonly #isRemote: boolean;

  /**
   * If `isRemote`, every commit also creates a unique marker key. Deno's client resends a commit
   * whose response was lost, and the duplicate then fails its checks. The marker distinguishes this
   * case from a real conflict.
   */
  constructor(kv: Deno.Kv, isRemote = false) {
    this.#kv = kv;
    this.#isRemote = isRemote;
  }

  async #commit(atomic: Deno.AtomicOperation): Promise<Deno.KvCommitResult | Deno.KvCommitError> {
    if (!this.#isRemote) return await atomic.commit();
    const mark = ["mark", crypto.randomUUID()];
    const result = await atomic.check({ key: mark, versionstamp: null })
      .set(mark, 1, { expireIn: MARK_MS }).commit();
    if (result.ok) return result;
    const { versionstamp } = await this.#kv.get(mark);
    return versionstamp === null ? result : { ok: true, versionstamp };
  }

  transact: Store["transact"] = async (compares, then, otherwise) => {
    const names = [...compares, ...then, ...otherwise].map(({ key }) => key);
    const keys = [...new Set(names)].map((key) => [key]);
    for (let i = 0; i < TRIES_MAX; i++) {
      const entries = await this.#read(keys);
      const entryOf = new Map(entries.map((entry) => [String(entry.key[0]), entry as Entry]));
      const succeeded = compares.every((one) => holds(one, found(entryOf.get(one.key)!)));
      const operations = succeeded ? then : otherwise;
      const { results, atomic } = this.#apply(operations, entryOf);
      if (operations.every(({ op }) => op === "get")) {
        // One `getMany` reads a snapshot and needs no validation. Several calls are consistent only
        // if no entry has changed since.
        if (keys.length > READ_MAX && !(await this.#commit(atomic)).ok) continue;
        const revisions = results.map((one) => one.op === "get" ? one.found?.revision ?? 0 : 0);
        return { succeeded, revision: Math.max(0, ...revisions), results };
      }
      const committed = await this.#commit(atomic);
      if (committed.ok) {
        const revision = parseVersionstamp(committed.versionstamp);
        return {
          succeeded,
          revision,
          results: results.map((one) => withCommitRevision(one, revision)),
        };
      }
    }
    throw new StoreError(`the transaction conflicted in all ${TRIES_MAX} attempts`);
  };

  async add(key: string, by: number): Promise<undefined> {
    await this.#commit(this.#kv.atomic().sum([key], BigInt(by)));
  }

  async #read(keys: readonly string[][]): Promise<Entry[]> {
    const entries: Entry[] = [];
    for (let at = 0; at < keys.length; at += READ_MAX) {
      entries.push(
        ...await this.#kv.getMany<(string | Deno.KvU64)[]>(keys.slice(at, at + READ_MAX)),
      );
    }
    return entries;
  }

  #apply(operations: readonly Operation[], entryOf: ReadonlyMap<string, Entry>) {
    const atomic = this.#kv.atomic();
    for (const entry of entryOf.values()) atomic.check(entry);
    const present = new Map(
      [...entryOf].flatMap(([key, entry]) => {
        const there = found(entry);
        return there === undefined ? [] : [[key, there]];
      }),
    );
    const results = apply(operations, present, OWN);
    for (const { op, key } of operations) {
      if (op === "get") continue;
      const now = present.get(key);
      if (now === undefined) atomic.delete([key]);
      else atomic.set([key], now.text);
    }
    return { results, atomic };
  }
}

/**
 * Returns a store for the KV Connect server at `target` (HOST:PORT). It connects on first use,
 * because the server may not be running yet.
 */
export function remoteStore(target: string): Store {
  Deno.env.set("DENO_KV_ACCESS_TOKEN", "any");
  let opened: Promise<KvStore> | undefined;
  const open = async (): Promise<KvStore> => {
    opened ??= Deno.openKv(`http://${target}/kv/bench`).then((kv) => new KvStore(kv, true));
    try {
      return await opened;
    } catch (cause) {
      opened = undefined;
      throw new StoreError(`Cannot open the database: ${cause}`);
    }
  };
  return {
    transact: async (...parts) => await (await open()).transact(...parts),
    add: async (...parts) => await (await open()).add(...parts),
  };
}
