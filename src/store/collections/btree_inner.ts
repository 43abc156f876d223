// Inner nodes of the counted B+ tree (`counted_btree.ts`). Each holds its children, their item
// counts, and the separator keys ("fences") between them.

import { compareBytes, type Leaf } from "./btree_leaf.ts";

export type Node = Leaf | Inner;

/** Immutable separator keys, packed into one buffer so that a search touches few cache lines. */
export class Fences {
  /** Start offset of each separator, followed by the end offset of the last. */
  readonly offsets: Uint32Array;
  readonly bytes: Uint8Array;

  constructor(fences: readonly Uint8Array[]) {
    this.offsets = new Uint32Array(fences.length + 1);
    let end = 0;
    for (let i = 0; i < fences.length; i++) this.offsets[i + 1] = end += fences[i].length;
    this.bytes = new Uint8Array(end);
    for (let i = 0; i < fences.length; i++) this.bytes.set(fences[i], this.offsets[i]);
  }

  all(): Uint8Array[] {
    const { offsets, bytes } = this;
    return Array.from(
      { length: offsets.length - 1 },
      (_, i) => bytes.subarray(offsets[i], offsets[i + 1]),
    );
  }

  /**
   * Compares separator `i` with the key `from[at, end)`. The result is negative if it sorts first.
   */
  compare(i: number, from: Uint8Array, at: number, end: number): number {
    return compareBytes(this.bytes, this.offsets[i], this.offsets[i + 1], from, at, end);
  }
}

/**
 * Inner node. Separator `i` is greater than every key in children 0 to `i`, and less than or equal
 * to every key in later children. All leaves have the same depth.
 */
export class Inner {
  readonly generation: number;
  readonly children: Node[];
  /** Number of items under each child. */
  readonly counts: number[];
  fences: Fences;

  constructor(generation: number, children: Node[], counts: number[], fences: Fences) {
    this.generation = generation;
    this.children = children;
    this.counts = counts;
    this.fences = fences;
  }
}

export function dropChildren(node: Inner, from: number, count: number): void {
  if (count === 0) return;
  node.children.splice(from, count);
  node.counts.splice(from, count);
  // Of the two separators around the removed children, the greater one is kept.
  node.fences = new Fences(node.fences.all().toSpliced(Math.max(0, from - 1), count));
}
