// Reads of one run of an optimistic transaction, which all see one consistent state.
//
// Requests run one at a time, and concurrent gets share a request. A request validates the read set
// so far, which moves the run's snapshot forward to that request. As in the lazy snapshot algorithm
// (LSA), a large read set is validated only if a new key may have changed since the snapshot.

import type { KeyRange } from "../../base/key_ranges.ts";
import { TRANSACT_KEYS_MAX, TRANSACT_OPERATIONS_MAX, TRANSACT_RANGES_MAX } from "../limits.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { encodeKeyFields, keyOfLatin1, latin1OfKey } from "../encoding/key.ts";
import { PagedList } from "../list.ts";
import { runTxn } from "../run_txn.ts";
import type { Compare } from "../txn.ts";
import type { CallOptions, Entry } from "../types.ts";
import { ABSENT, type KeyRead, ReadSet } from "./read_set.ts";

/** Size of a read set up to which validating it costs less than a possible second request. */
const EAGER_VALIDATION_KEYS = 32;

/** Signal that an earlier read is no longer current, so that the callback must run again. */
export class StaleRead extends Error {
  constructor() {
    super("The transaction has read data that has changed since: it will run again");
  }
}

function toKeyRead(entry: Entry | null | undefined): KeyRead {
  if (!entry) return ABSENT;
  if (!entry.long) return entry;
  throw new TypeError(`Cannot read ${entry.key} in a transaction: the collection is too large`);
}

export class SnapshotReader {
  readonly reads: ReadSet = new ReadSet();
  readonly #caller: CallExecutor;
  readonly #options: () => CallOptions;
  /** For each partition, an index that it had applied before the run's snapshot. */
  #indexes = new Map<number, number>();
  #last: Promise<unknown> = Promise.resolve();
  /** Keys of the request that has not started yet. */
  #next: { readonly keys: Set<string>; readonly done: Promise<void> } | undefined;
  #failure: { readonly error: unknown } | undefined;

  constructor(caller: CallExecutor, options: () => CallOptions) {
    this.#caller = caller;
    this.#options = options;
  }

  /** Waits for all reads, and throws the first failure (invariant: failed-read-ends-run). */
  async finish(): Promise<void> {
    await this.#last;
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  async get(key: string): Promise<KeyRead> {
    if (this.#next === undefined) {
      const keys = new Set<string>();
      const done = this.#inTurn(() => {
        this.#next = undefined;
        return this.#readKeys([...keys].filter((one) => this.reads.get(one) === undefined));
      });
      this.#next = { keys, done };
    }
    this.#next.keys.add(key);
    await this.#next.done;
    return this.reads.get(key)!;
  }

  /**
   * Scans up to `limit` keys of a range. `select` returns the result, and the part of the range on
   * which the result depends.
   */
  list<T>(
    range: KeyRange,
    limit: number,
    reverse: boolean,
    select: (found: ReadonlyMap<string, KeyRead>) => { result: T; covered: KeyRange },
  ): Promise<T> {
    return this.#inTurn(async () => {
      const selector = { start: keyOfLatin1(range.start), end: keyOfLatin1(range.end) };
      const bounds = { limit: Math.min(limit, TRANSACT_KEYS_MAX + 1), reverse };
      const entries = new PagedList(this.#caller, selector, { ...this.#options(), ...bounds });
      const found = new Map<string, KeyRead>();
      for await (const entry of entries) found.set(latin1OfKey(entry.key), toKeyRead(entry));
      this.#checkKeyCount(found.size);
      const { result, covered } = select(found);
      for (const [key, read] of found) {
        if (key < covered.start || key >= covered.end) continue;
        if (!this.reads.add(key, read)) throw new StaleRead();
      }
      this.reads.addRange(covered);
      this.#checkKeyCount(this.reads.keyCount);
      if (this.reads.rangeCount > TRANSACT_RANGES_MAX) {
        throw new RangeError(`A transaction can list at most ${TRANSACT_RANGES_MAX} ranges`);
      }
      // The scan read its pages and partitions at different times.
      await this.#validateAndFetch([]);
      return result;
    });
  }

  #inTurn<T>(read: () => Promise<T>): Promise<T> {
    const result = this.#last.then(() =>
      this.#failure === undefined ? read() : Promise.reject(this.#failure.error)
    );
    this.#last = result.catch((error) => this.#failure ??= { error });
    return result;
  }

  #checkKeyCount(count: number): void {
    if (count <= TRANSACT_KEYS_MAX) return;
    throw new RangeError(`A transaction can read at most ${TRANSACT_KEYS_MAX} keys`);
  }

  async #readKeys(unread: readonly string[]): Promise<void> {
    this.#checkKeyCount(this.reads.keyCount + unread.length);
    for (let at = 0; at < unread.length; at += TRANSACT_OPERATIONS_MAX) {
      const keys = unread.slice(at, at + TRANSACT_OPERATIONS_MAX);
      const isLazy = this.reads.keyCount > EAGER_VALIDATION_KEYS;
      let found = isLazy ? await this.#fetch([], keys) : undefined;
      if (!found?.every((read, i) => this.#predatesSnapshot(keys[i], read))) {
        found = await this.#validateAndFetch(keys);
      }
      for (const [i, key] of keys.entries()) this.reads.add(key, found![i]);
    }
  }

  /** Returns whether a key that was just read had the same state at the run's snapshot. */
  #predatesSnapshot(key: string, { revision }: KeyRead): boolean {
    const partition = this.#caller.routing.partitionOf(key);
    // An absent key may have been deleted by any entry that the partition has applied.
    const changedBy = revision || this.#caller.appliedAt(partition) || Infinity;
    return changedBy <= (this.#indexes.get(partition) ?? 0);
  }

  /** Reads keys at a time at which the read set is current, which becomes the run's snapshot. */
  async #validateAndFetch(keys: readonly string[]): Promise<KeyRead[]> {
    const caller = this.#caller;
    const indexes = new Map(caller.routing.partitions.map((one) => [one, caller.appliedAt(one)]));
    const found = await this.#fetch(this.reads.compares(), keys);
    this.#indexes = indexes;
    return found;
  }

  async #fetch(compares: readonly Compare[], keys: readonly string[]): Promise<KeyRead[]> {
    const then = keys.map((key) => ({ op: "get", ...encodeKeyFields(key) }) as const);
    const result = await runTxn(this.#caller, { if: compares, then }, this.#options());
    if (!result.succeeded) throw new StaleRead();
    if (result.revision > 0 && keys.length > 0) {
      // `#predatesSnapshot` needs the index even if a proxy has removed the header that carries it.
      this.#caller.noteApplied(this.#caller.routing.partitionOf(keys[0]), result.revision);
    }
    return result.results.map((one) => toKeyRead(one.op === "get" ? one.entry : undefined));
  }
}
