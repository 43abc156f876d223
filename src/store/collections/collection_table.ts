// Table of a partition's large collections, which maps each key to its item lists.
//
// Cloning the table takes microseconds. It starts a new generation, and older lists are copied on
// their next write (invariant: copy-on-write-generations). `records/records.ts` keeps this table
// consistent with the records.

import { assert } from "../../base/assert.ts";
import { newTree, type Tree } from "../tree.ts";
import type { Key } from "../types.ts";
import { applyEdits, type Lists, UndoLog } from "./edits.ts";
import type { PrecomputedEdit } from "./precomputed_edit.ts";
import { CountedBTree, nextGeneration, type OnShared } from "./counted_btree.ts";

/** Estimated memory of a collection apart from its leaves: its objects and its tree entry. */
const LONG_VALUE_OVERHEAD_BYTES = 512;

/** Lists of one collection. They are immutable once they are shared with a clone. */
interface LongValue {
  readonly generation: number;
  readonly lists: (CountedBTree | undefined)[];
}

/** Bookkeeping for a clone that is in use. */
interface CopyMark {
  /** Generation of the clone. It references pages up to this generation. */
  readonly generation: number;
  /** Size of the pages that only the clone still references. */
  outlivedBytes: number;
}

/** Observer that retains earlier versions of collections (`past_versions.ts`). */
export interface VersionRecorder {
  /** Returns whether the key's next edit must be reported. */
  tracks(key: Key): boolean;
  /** Receives the undo edits after an edit of a tracked key. */
  onEdited(key: Key, undo: string): void;
  /** Runs before the key's lists are deleted, moved, or replaced by precomputed lists. */
  beforeEnd(key: Key): void;
}

const undoLog = new UndoLog();

export class CollectionTable {
  /** Observer of edits. Clones do not inherit it. */
  versionRecorder: VersionRecorder | undefined;
  /**
   * Results for the next entry's edits, by key (invariant: precomputed-edits). Clones do not
   * inherit them.
   */
  readonly precomputed = new Map<Key, PrecomputedEdit>();
  #values: Tree<LongValue> = newTree();
  #generation = nextGeneration();
  #sizeBytes = 0;
  readonly #copies = new Set<CopyMark>();
  /** Registration of this clone with its origin. Undefined unless the table is a clone. */
  #origin: { readonly copies: Set<CopyMark>; readonly mark: CopyMark } | undefined;
  readonly #onShared: OnShared = (generation, sizeBytes) => {
    for (const copy of this.#copies) {
      if (generation <= copy.generation) copy.outlivedBytes += sizeBytes;
    }
  };

  clone(): CollectionTable {
    const copy = new CollectionTable();
    const mark = { generation: nextGeneration(), outlivedBytes: 0 };
    this.#copies.add(mark);
    copy.#origin = { copies: this.#copies, mark };
    copy.#values = this.#values.clone();
    copy.#sizeBytes = this.#sizeBytes;
    this.#generation = nextGeneration();
    return copy;
  }

  /** Unregisters a clone from its origin. */
  release(): void {
    this.#origin?.copies.delete(this.#origin.mark);
  }

  /** Memory that only this clone retains, or 0 if the table is not a clone. */
  get outlivedBytes(): number {
    return this.#origin?.mark.outlivedBytes ?? 0;
  }

  get size(): number {
    return this.#values.size;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Returns the lists of the key's collection, if it has one. The caller must not modify them. */
  get(key: Key): Lists | undefined {
    return this.#values.get(key)?.lists;
  }

  /** Yields all collections in key order. */
  *all(): Generator<readonly [Key, Lists]> {
    for (const [key, { lists }] of this.#values.entries()) yield [key, lists];
  }

  #count(lists: Lists, sign: 1 | -1): void {
    this.#sizeBytes += sign * (LONG_VALUE_OVERHEAD_BYTES + listsSizeBytes(lists));
  }

  /** Returns the key's collection for writing, copying it first if it is shared. */
  #own(key: Key): LongValue {
    const value = this.#values.get(key);
    assert(value !== undefined, "a large collection must have lists");
    return value.generation >= this.#generation
      ? value
      : this.#replace(key, value, this.#generation);
  }

  /** Replaces the key's lists with copy-on-write copies of generation `generation`. */
  #replace(key: Key, { lists }: LongValue, generation: number): LongValue {
    const own: LongValue = {
      generation,
      lists: lists.map((list) => list && new CountedBTree(generation, list, this.#onShared)),
    };
    this.#values.set(key, own);
    return own;
  }

  /** Returns an immutable view of the key's current lists. */
  freeze(key: Key): Lists {
    const value = this.#values.get(key);
    assert(value !== undefined, "a large collection must have lists");
    this.#replace(key, value, nextGeneration());
    return value.lists;
  }

  /** Creates an empty collection at `key`, replacing any existing collection. */
  begin(key: Key): void {
    this.delete(key);
    const value = { generation: this.#generation, lists: [] };
    this.#values.set(key, value);
    this.#count(value.lists, 1);
  }

  /** Applies edits that have already been validated. */
  edit(key: Key, edits: Uint8Array): void {
    if (this.precomputed.size > 0 && this.#adopt(key, edits)) return;
    const { lists, generation } = this.#own(key);
    this.#count(lists, -1);
    const undo = this.versionRecorder?.tracks(key) ? undoLog : undefined;
    applyEdits(
      edits,
      (number) => lists[number] ??= new CountedBTree(generation, undefined, this.#onShared),
      undo,
    );
    this.#count(lists, 1);
    if (undo !== undefined) this.versionRecorder?.onEdited(key, undo.take());
  }

  /** Installs the precomputed result of an edit. Returns false if there is none. */
  #adopt(key: Key, edits: Uint8Array): boolean {
    const result = this.precomputed.get(key);
    this.precomputed.delete(key);
    const before = this.get(key);
    if (before === undefined || !result?.isResultOf(edits, before)) return false;
    this.versionRecorder?.beforeEnd(key);
    this.#count(before, -1);
    this.#values.set(key, result.adopt(this.#onShared));
    this.#count(this.get(key)!, 1);
    return true;
  }

  /** Runs before the key's lists are deleted or moved. */
  #beforeEnd(key: Key): void {
    if (this.precomputed.get(key)?.isNew === false) this.precomputed.delete(key);
    this.versionRecorder?.beforeEnd(key);
  }

  /** Moves a collection to the key `to`, replacing any collection there. */
  move(from: Key, to: Key): void {
    this.delete(to);
    this.#beforeEnd(from);
    const value = this.#values.get(from);
    assert(value !== undefined, "the source of a move must be a large collection");
    this.#values.delete(from);
    this.#values.set(to, value);
  }

  /** Deletes the key's collection, if it has one. */
  delete(key: Key): void {
    if (!this.#values.has(key)) return;
    this.#beforeEnd(key);
    const { lists } = this.#copies.size > 0 ? this.#own(key) : this.#values.get(key)!;
    this.#count(lists, -1);
    if (this.#copies.size > 0) { for (const list of lists) list?.drop(); }
    this.#values.delete(key);
  }
}

export function listsSizeBytes(lists: Lists): number {
  return lists.reduce((sum, list) => sum + (list?.sizeBytes ?? 0), 0);
}
