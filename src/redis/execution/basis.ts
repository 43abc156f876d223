// The records that commands are tried on, and which of them were looked at: what the commands come to holds as long as
// none of these changes (RULES 47).

import type { LogIndex } from "../../base/ids.ts";
import type { AppliedState } from "../../node/service.ts";
import { type Lists, storedLength } from "../../store/mod.ts";
import type { Key, PartitionTimeMs, RecordView, SeenKeys, TxnCompare } from "../../store/types.ts";

/** Keys have not been read yet: the try has to begin anew with their records. */
export class Unread extends Error {
  /** One at least. */
  constructor(readonly keys: readonly Key[]) {
    super("records are missing");
  }
}

/** Where records come from. */
interface Source {
  has(key: Key): boolean;
  get(key: Key): RecordView | undefined;
  /** Whether the records are read results, which show a long value as a document if it fits one. */
  readonly showsDocuments?: boolean;
  /** Items of a long value, if they are here. */
  lists?(key: Key): Lists | undefined;
  /** Whether a transaction over several partitions may be changing the key. */
  isLocked?(key: Key): boolean;
}

export class Basis {
  /** Partition time. */
  readonly timeMs: PartitionTimeMs;
  /** Where the partition stood. */
  readonly appliedIndex: LogIndex;
  /** Whether the leader was asked for the records after the commands had come (RULES 66). */
  readonly isSure: boolean;
  /** Keys that were looked at without their records, and taken for absent: the try has to begin anew. */
  readonly guessed = new Set<Key>();
  readonly #guesses: boolean;
  readonly #source: Source;
  readonly #seen = new Map<Key, RecordView | undefined>();
  readonly #demands: TxnCompare[] = [];
  #sizeBytes = 0;
  #isAhead = false;
  #withoutItems: RecordView | undefined;

  /** `guesses`: a try goes on without the records that it lacks, to learn of as many as it can. */
  constructor(
    source: Source,
    at: Pick<AppliedState, "appliedIndex" | "timeMs">,
    isSure: boolean,
    guesses = false,
  ) {
    this.#guesses = guesses;
    this.#source = source;
    this.timeMs = at.timeMs;
    this.appliedIndex = at.appliedIndex;
    this.isSure = isSure;
  }

  /** No records at all. */
  static empty(): Basis {
    return new Basis(new Map(), { appliedIndex: 0, timeMs: 0 }, true);
  }

  /** Keys that were looked at and are locked for reading. */
  get locked(): Key[] {
    const { isLocked } = this.#source;
    return isLocked === undefined ? [] : this.#seen.keys().filter((key) => isLocked(key)).toArray();
  }

  lists(key: Key): Lists | undefined {
    const lists = this.#source.lists?.(key);
    if (lists === undefined) this.#withoutItems ??= this.#seen.get(key);
    return lists;
  }

  /** Whether a record that holds a document may be stored as a long value. */
  get mayHideLongValues(): boolean {
    return this.#source.showsDocuments === true;
  }

  /** The first long value whose items were needed and are not on this node. */
  get withoutItems(): RecordView | undefined {
    return this.#withoutItems;
  }

  /** The comparisons that must hold besides the revisions. No retry can make them true. */
  get demands(): readonly TxnCompare[] {
    return this.#demands;
  }

  /** Of the values that were looked at. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** How many keys were looked at. */
  get size(): number {
    return this.#seen.size;
  }

  /**
   * Whether only an entry can tell if it holds: a key is over by partition time though the state, which only entries
   * move, still has it; or the history has to be asked.
   */
  get isAhead(): boolean {
    return this.#isAhead || this.#demands.length > 0;
  }

  /** What has to hold besides. */
  demand(compares: readonly TxnCompare[]): void {
    this.#demands.push(...compares);
  }

  /** Throws {@linkcode Unread}. */
  get(key: Key): RecordView | undefined {
    let record = this.#seen.get(key);
    if (record !== undefined || this.#seen.has(key)) return record;
    this.need([key]);
    record = this.#source.get(key);
    if (record?.expiresAtMs !== undefined && record.expiresAtMs <= this.timeMs) {
      this.#isAhead = true;
      record = undefined;
    }
    if (record !== undefined) this.#sizeBytes += storedLength(record.value);
    this.#seen.set(key, record);
    return record;
  }

  /** Throws {@linkcode Unread} with those of the keys that are not here. */
  need(keys: Iterable<Key>): void {
    const missing = [...new Set(keys)].filter((key) => !this.#source.has(key));
    if (missing.length > 0 && !this.#guesses) throw new Unread(missing);
    for (const key of missing) this.guessed.add(key);
  }

  /** The keys that were looked at. */
  seen(): SeenKeys {
    const keys = Array.from(
      this.#seen,
      ([key, record]) => ({ key, revision: record?.revision ?? 0 }),
    );
    return { appliedIndex: this.appliedIndex, keys };
  }

  /** Hold while these keys are the same, and what was demanded besides. */
  compares(): TxnCompare[] {
    const seen = this.seen().keys.map(({ key, revision }) => [key, revision] as const);
    return [...unchanged(seen), ...this.#demands];
  }
}

/** Holds if the keys still have these revisions; 0: they don't exist. */
export function unchanged(revisions: Iterable<readonly [Key, number]>): TxnCompare[] {
  return Array.from(
    revisions,
    ([key, revision]) => ({ target: "revision", key, operator: "=", revision }),
  );
}
