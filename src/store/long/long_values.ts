// The lists of a partition's long values, by key. Owns who may write to them: a copy of all costs microseconds, and later
// changes of either side do not touch the other (RULES 72). What holds their keys together with their records is records.ts.

import { assert } from "../../base/assert.ts";
import { newTree, type Tree } from "../tree.ts";
import type { Key } from "../types.ts";
import { type Lists, makeEdits, UndoLog } from "./edits.ts";
import { ItemList, nextMoment, type OnShared } from "./item_list.ts";

/** What a long value takes beside its lists' leaves: objects, and its place in the tree. */
const LONG_VALUE_OVERHEAD_BYTES = 512;

/** *Invariant:* once a copy was made, neither side changes the lists that both have. */
interface LongValue {
  readonly moment: number;
  readonly lists: (ItemList | undefined)[];
}

/** A copy that is in use. */
interface CopyMark {
  /** It has the pages that were made until then. */
  readonly moment: number;
  /** Pages that it alone still has. */
  outlivedBytes: number;
}

/** Keeps earlier versions of long values (past_versions.ts). */
export interface VersionKeeper {
  /** Whether the key's next edit has to be reported. */
  tracks(key: Key): boolean;
  /** Called after an edit of a tracked key, with the edits that undo it. */
  onEdited(key: Key, undo: string): void;
  /** Called before the key loses its lists. */
  beforeEnd(key: Key): void;
}

const undoLog = new UndoLog();

export class LongValues {
  /** A clone has none. */
  keeper: VersionKeeper | undefined;
  #values: Tree<LongValue> = newTree();
  #moment = nextMoment();
  #sizeBytes = 0;
  readonly #copies = new Set<CopyMark>();
  /** Of a copy: how to end it. */
  #origin: { readonly copies: Set<CopyMark>; readonly mark: CopyMark } | undefined;
  readonly #onShared: OnShared = (moment, sizeBytes) => {
    for (const copy of this.#copies) if (moment <= copy.moment) copy.outlivedBytes += sizeBytes;
  };

  clone(): LongValues {
    const copy = new LongValues();
    const mark = { moment: nextMoment(), outlivedBytes: 0 };
    this.#copies.add(mark);
    copy.#origin = { copies: this.#copies, mark };
    copy.#values = this.#values.clone();
    copy.#sizeBytes = this.#sizeBytes;
    this.#moment = nextMoment();
    return copy;
  }

  /** Ends a copy. */
  release(): void {
    this.#origin?.copies.delete(this.#origin.mark);
  }

  /** Of a copy: memory that is there for it alone. */
  get outlivedBytes(): number {
    return this.#origin?.mark.outlivedBytes ?? 0;
  }

  get size(): number {
    return this.#values.size;
  }

  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Undefined: the key has no long value. *Contract:* whoever looks at the lists does not change them. */
  get(key: Key): Lists | undefined {
    return this.#values.get(key)?.lists;
  }

  /** In the order of the keys. */
  *all(): Generator<readonly [Key, Lists]> {
    for (const [key, { lists }] of this.#values.entries()) yield [key, lists];
  }

  #count(lists: Lists, sign: 1 | -1): void {
    this.#sizeBytes += sign * (LONG_VALUE_OVERHEAD_BYTES + listsSizeBytes(lists));
  }

  /** The key's long value, to be changed. */
  #own(key: Key): LongValue {
    const value = this.#values.get(key);
    assert(value !== undefined, "the lists of a long value are there");
    return value.moment >= this.#moment ? value : this.#replace(key, value, this.#moment);
  }

  /** Replaces the key's lists with copy-on-write copies that own only the nodes of `moment`. */
  #replace(key: Key, { lists }: LongValue, moment: number): LongValue {
    const own: LongValue = {
      moment,
      lists: lists.map((list) => list && new ItemList(moment, list, this.#onShared)),
    };
    this.#values.set(key, own);
    return own;
  }

  /** Returns the key's lists as they are now. Later edits leave them unchanged. */
  freeze(key: Key): Lists {
    const value = this.#values.get(key);
    assert(value !== undefined, "the lists of a long value are there");
    this.#replace(key, value, nextMoment());
    return value.lists;
  }

  /** Gives the key a long value without items, in place of one that it may have. */
  begin(key: Key): void {
    this.delete(key);
    const value = { moment: this.#moment, lists: [] };
    this.#values.set(key, value);
    this.#count(value.lists, 1);
  }

  /** Makes edits that are known to be possible. */
  edit(key: Key, edits: Uint8Array): void {
    const { lists, moment } = this.#own(key);
    this.#count(lists, -1);
    const undo = this.keeper?.tracks(key) ? undoLog : undefined;
    makeEdits(
      edits,
      (number) => lists[number] ??= new ItemList(moment, undefined, this.#onShared),
      undo,
    );
    this.#count(lists, 1);
    if (undo !== undefined) this.keeper?.onEdited(key, undo.take());
  }

  /** A long value goes to another key, in place of one that this may have. */
  move(from: Key, to: Key): void {
    this.delete(to);
    this.keeper?.beforeEnd(from);
    const value = this.#values.get(from);
    assert(value !== undefined, "what is moved is there");
    this.#values.delete(from);
    this.#values.set(to, value);
  }

  /** Does nothing if the key has no long value. */
  delete(key: Key): void {
    if (!this.#values.has(key)) return;
    this.keeper?.beforeEnd(key);
    const { lists } = this.#copies.size > 0 ? this.#own(key) : this.#values.get(key)!;
    this.#count(lists, -1);
    if (this.#copies.size > 0) { for (const list of lists) list?.drop(); }
    this.#values.delete(key);
  }
}

export function listsSizeBytes(lists: Lists): number {
  return lists.reduce((sum, list) => sum + (list?.sizeBytes ?? 0), 0);
}
