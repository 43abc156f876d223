// Read set of a speculative execution. It supplies records and remembers the revision of every key
// read. The result of the execution is valid as long as none of these keys changes (invariant:
// validated-read-set).

import type { AppliedState } from "../../node/service.ts";
import { type Lists, storedLength } from "../../store/mod.ts";
import type {
  Expiry,
  Key,
  PartitionTimeMs,
  ReadSet,
  RecordView,
  TxnCompare,
  TxnOperation,
  TxnOperationResult,
} from "../../store/types.ts";
import { toPartitionTimeMs, toWallTimeMs } from "../../store/wall_time.ts";

/**
 * Thrown when a command needs records that were not fetched. The execution must restart with them.
 */
export class MissingKeys extends Error {
  /** `keys` is never empty. */
  constructor(readonly keys: readonly Key[]) {
    super("records have not been fetched");
  }
}

/** Source of records (`scheduling/reads.ts`). */
export interface Source {
  /** Whether every value is as it is stored. Otherwise a large collection may appear as JSON. */
  readonly isStored?: boolean;
  has(key: Key): boolean;
  get(key: Key): RecordView | undefined;
  /** Returns the record, with an empty value, of a key that is missing only because it is cold. */
  findColdMetadata?(key: Key): RecordView | undefined;
  /** Returns the items of a large collection, if this node has them. */
  lists?(key: Key): Lists | undefined;
  /** Returns whether a prepared cross-partition transaction may be changing the key. */
  isLocked?(key: Key): boolean;
  /** The load of the local replicas. A leader has counted the reads that it served. */
  readonly load?: AppliedState["load"];
  /**
   * Returns how far the key's partition is ahead of the execution's time (`partition_times.ts`).
   */
  skewMs?(key: Key): number;
  /** Returns the time of the key's partition minus wall-clock time. */
  wallOffsetMs?(key: Key): number;
}

function shift(timeMs: PartitionTimeMs, byMs: number): PartitionTimeMs {
  return Math.max(0, Math.min(timeMs + byMs, Number.MAX_SAFE_INTEGER));
}

export class ReadTracker {
  /** Partition time at which the commands execute. */
  readonly timeMs: PartitionTimeMs;
  /** The Unix time of each absolute deadline that was read, by its time in this execution. */
  #wallDeadlinesMs: Map<PartitionTimeMs, number> | undefined;
  /**
   * Keys that were not fetched and were assumed absent. If there are any, the execution must
   * restart.
   */
  readonly guessed = new Set<Key>();
  /** Earliest deadline of the keys read that lies after `timeMs`. */
  nextExpiryMs: PartitionTimeMs = Infinity;
  /** Total size of the values read. */
  sizeBytes = 0;
  /** First large collection whose items were needed but are not on this node. */
  withoutItems: RecordView | undefined;
  /** Comparisons that must hold in addition to the revisions. A retry cannot make them true. */
  readonly demands: TxnCompare[] = [];
  readonly source: Source;
  readonly #guesses: boolean;
  readonly #seen = new Map<Key, RecordView | undefined>();
  /** Keys of `#seen` whose values have not been fetched. */
  #withoutValues: Set<Key> | undefined;
  #isAhead = false;

  /**
   * With `guesses`, execution continues past missing records, to discover many needed keys in one
   * round.
   */
  constructor(source: Source, timeMs: PartitionTimeMs, guesses = false) {
    this.#guesses = guesses;
    this.source = source;
    this.timeMs = timeMs;
  }

  /** Returns an instance without records, in which every read throws `MissingKeys`. */
  static empty(): ReadTracker {
    return new ReadTracker(new Map(), 0);
  }

  /** Keys in the read set that a prepared transaction may be changing. */
  get locked(): Key[] {
    return this.#seen.keys().filter((key) => this.source.isLocked?.(key)).toArray();
  }

  lists(key: Key): Lists | undefined {
    const lists = this.source.lists?.(key);
    if (lists === undefined) this.withoutItems ??= this.#seen.get(key);
    return lists;
  }

  /** The keys read. */
  get keys(): Iterable<Key> {
    return this.#seen.keys();
  }

  /** Number of keys read. */
  get size(): number {
    return this.#seen.size;
  }

  /**
   * Whether validation needs a log entry even without writes. That is so if a key has expired by
   * partition time but the applied state still contains it, or if a demand must be checked against
   * the watch history.
   */
  get needsLogEntry(): boolean {
    return this.#isAhead || this.demands.length > 0;
  }

  /**
   * Reads a key and adds it to the read set. Expired records read as absent. Throws
   * {@linkcode MissingKeys}.
   */
  get(key: Key): RecordView | undefined {
    if (this.#withoutValues?.has(key)) return this.#addValue(key);
    const record = this.#seen.get(key);
    if (record !== undefined || this.#seen.has(key)) return record;
    if (!this.source.has(key)) this.need([key]);
    return this.#add(key, this.source.get(key));
  }

  /** Completes a record that was read without its value. */
  #addValue(key: Key): RecordView | undefined {
    if (!this.source.has(key)) return void this.need([key]);
    this.#withoutValues!.delete(key);
    const seen = this.#seen.get(key);
    if (seen === undefined) return undefined;
    const record = this.source.get(key);
    // Nobody sees this error: the first revision stays in the read set, so validation fails.
    if (record?.revision !== seen.revision) throw new Error("a key changed while it was read");
    const complete = { ...seen, value: record.value };
    this.sizeBytes += storedLength(record.value);
    this.#seen.set(key, complete);
    return complete;
  }

  /** Returns the record that was read for the key, if any, without adding to the read set. */
  peek(key: Key): RecordView | undefined {
    return this.#seen.get(key);
  }

  hasRead(key: Key): boolean {
    return this.#seen.has(key);
  }

  /** Returns whether `getMetadata` can read the key without a fetch. */
  hasMetadata(key: Key): boolean {
    return this.#seen.has(key) || this.source.has(key) ||
      this.source.findColdMetadata?.(key) !== undefined;
  }

  /** Like `get`, but a cold value is empty instead of missing. */
  getMetadata(key: Key): RecordView | undefined {
    if (this.#seen.has(key)) return this.#seen.get(key);
    const record = this.source.findColdMetadata?.(key);
    if (record === undefined) return this.get(key);
    (this.#withoutValues ??= new Set()).add(key);
    return this.#add(key, record);
  }

  /** Records the deadline of a record from the source. Returns whether the record is live. */
  noteExpiry({ key, expiresAtMs }: Pick<RecordView, "key" | "expiresAtMs">): boolean {
    if (expiresAtMs === undefined) return true;
    const dueMs = expiresAtMs - (this.source.skewMs?.(key) ?? 0);
    if (dueMs > this.timeMs) this.nextExpiryMs = Math.min(this.nextExpiryMs, dueMs);
    return dueMs > this.timeMs;
  }

  /** Returns the execution's time minus Unix time, by the offset of the key's partition. */
  wallOffsetMs(key: Key): number {
    return (this.source.wallOffsetMs?.(key) ?? 0) - (this.source.skewMs?.(key) ?? 0);
  }

  /** Returns the operation with its Unix deadline, if it has one, in the execution's time. */
  resolveWallExpiry(operation: TxnOperation): TxnOperation {
    if (!("expiry" in operation) || operation.expiry?.kind !== "wall") return operation;
    const key = "key" in operation ? operation.key : operation.prefix;
    const timeMs = toPartitionTimeMs(operation.expiry.timeMs, this.wallOffsetMs(key));
    return { ...operation, expiry: { kind: "at", timeMs } };
  }

  /** Returns the expiry for a copy of a key, which is a Unix time if the key's deadline was one. */
  keepAbsolute(expiry: Expiry): Expiry {
    const timeMs = expiry.kind === "at" ? this.#wallDeadlinesMs?.get(expiry.timeMs) : undefined;
    return timeMs === undefined ? expiry : { kind: "wall", timeMs };
  }

  /** Returns the result with its record's deadline in the time of the record's partition. */
  restoreDeadline(result: TxnOperationResult): TxnOperationResult {
    if (result.kind !== "get" || result.omitted) return result;
    const { record } = result;
    if (record?.expiresAtMs === undefined) return result;
    const expiresAtMs = shift(record.expiresAtMs, this.source.skewMs?.(record.key) ?? 0);
    return { ...result, record: { ...record, expiresAtMs } };
  }

  /** Translates the deadlines that the operations set into the times of their partitions. */
  translate(operations: readonly TxnOperation[]): readonly TxnOperation[] {
    if (this.source.skewMs === undefined) return operations;
    return operations.map((operation) => {
      if (!("key" in operation && "expiry" in operation) || operation.expiry?.kind !== "at") {
        return operation;
      }
      const timeMs = shift(operation.expiry.timeMs, this.source.skewMs!(operation.key));
      return { ...operation, expiry: { kind: "at", timeMs } };
    });
  }

  #add(key: Key, record: RecordView | undefined): RecordView | undefined {
    if (record?.expiresAtMs !== undefined) {
      const skewMs = this.source.skewMs?.(key) ?? 0;
      if (!this.noteExpiry(record)) {
        this.#isAhead = true;
        record = undefined;
      } else if (skewMs !== 0) {
        record = { ...record, expiresAtMs: shift(record.expiresAtMs, -skewMs) };
      }
      if (record?.isAbsolute) {
        const timeMs = record.expiresAtMs!;
        (this.#wallDeadlinesMs ??= new Map()).set(
          timeMs,
          toWallTimeMs(timeMs, this.wallOffsetMs(key)),
        );
      }
    }
    if (record !== undefined) this.sizeBytes += storedLength(record.value);
    this.#seen.set(key, record);
    return record;
  }

  /**
   * Throws {@linkcode MissingKeys} with the keys that were not fetched, or adds them to `guessed`.
   */
  need(keys: Iterable<Key>): void {
    // A value that has been read may have become cold since.
    const isRead = (key: Key) => this.#seen.has(key) && !this.#withoutValues?.has(key);
    const missing = [...new Set(keys)].filter((key) => !isRead(key) && !this.source.has(key));
    if (missing.length > 0 && !this.#guesses) throw new MissingKeys(missing);
    for (const key of missing) this.guessed.add(key);
  }

  /** Returns the keys read, with their revisions. */
  listRevisions(): ReadSet["keys"] {
    return Array.from(this.#seen, ([key, record]) => ({ key, revision: record?.revision ?? 0 }));
  }

  /** Returns the keys that a later execution has read with another revision. */
  changedIn(later: ReadTracker): Key[] {
    return this.#seen.keys().filter((key) =>
      later.#seen.has(key) && later.#seen.get(key)?.revision !== this.#seen.get(key)?.revision
    ).toArray();
  }

  /** Returns the commit conditions: the read set is unchanged and all demands hold. */
  compares(): TxnCompare[] {
    const seen = this.listRevisions().map(({ key, revision }) => [key, revision] as const);
    return [...unchanged(seen), ...this.demands];
  }
}

/** Builds comparisons that hold if the keys still have these revisions. Revision 0 means absent. */
export function unchanged(revisions: Iterable<readonly [Key, number]>): TxnCompare[] {
  return Array.from(
    revisions,
    ([key, revision]) => ({ target: "revision", key, operator: "=", revision }),
  );
}
