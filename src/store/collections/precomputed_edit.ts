// The result of one edit operation, computed in steps on copy-on-write copies of a collection's
// lists. The lists themselves stay unchanged until apply adopts the result (invariant:
// precomputed-edits).

import type { EditOperation } from "../types.ts";
import { CountedBTree, nextGeneration, type OnShared } from "./counted_btree.ts";
import { applyEdits, CountedLists, type Lists } from "./edits.ts";

export class PrecomputedEdit {
  /** Whether the result starts from empty lists, whatever the key holds. */
  readonly isNew: boolean;
  /** Size of the pages of the original lists that the result has copied or dropped. */
  replacedBytes = 0;
  /** The edits and their validator. Adoption drops them, to free the entry and the old lists. */
  #source: { readonly edits: Uint8Array; readonly counted: CountedLists } | undefined;
  readonly #generation = nextGeneration();
  readonly #lists: (CountedBTree | undefined)[];
  /** Size of the replaced pages by generation. They are reported only if the result is adopted. */
  readonly #replaced = new Map<number, number>();
  #onShared: OnShared = (generation, sizeBytes) => {
    this.replacedBytes += sizeBytes;
    this.#replaced.set(generation, (this.#replaced.get(generation) ?? 0) + sizeBytes);
  };
  readonly #report: OnShared = (generation, sizeBytes) => this.#onShared(generation, sizeBytes);

  /** `from` are the lists that the operation edits, which must not change until `adopt`. */
  constructor({ isNew, edits }: EditOperation, from: Lists) {
    this.isNew = isNew;
    this.#source = { edits, counted: new CountedLists(from) };
    this.#lists = from.map((list) => list && this.#copy(list));
  }

  #copy(from?: CountedBTree): CountedBTree {
    return new CountedBTree(this.#generation, from, this.#report);
  }

  /** Applies the next piece of the edits. Returns false if it is invalid. */
  advance(piece: Uint8Array): boolean {
    if (!this.#source!.counted.take(piece)) return false;
    applyEdits(piece, (number) => this.#lists[number] ??= this.#copy());
    return true;
  }

  /**
   * Returns whether `edits` are the same bytes of the same entry, applied to the expected lists.
   */
  isResultOf({ buffer, byteOffset, length }: Uint8Array, lists: Lists): boolean {
    const own = this.#source!.edits;
    return own.buffer === buffer && own.byteOffset === byteOffset && own.length === length &&
      (!this.isNew || lists.length === 0);
  }

  /** Returns the lists and their generation. They report replaced pages to `onShared`. */
  adopt(onShared: OnShared): { generation: number; lists: (CountedBTree | undefined)[] } {
    for (const [generation, sizeBytes] of this.#replaced) onShared(generation, sizeBytes);
    this.#replaced.clear();
    this.#source = undefined;
    this.#onShared = onShared;
    return { generation: this.#generation, lists: this.#lists };
  }
}
