// Trie of all list versions that were read. A child extends its parent by one element. The versions
// of an append-only list share one path, so a read takes four bytes regardless of the list's
// length.

import { Column, PairTable } from "./columns.ts";

/** A trie stored in columns. Invariant: a node's ID is greater than its parent's. */
export class VersionTree {
  readonly parent: Column = new Column();
  /** Value ID of each version's last element. */
  readonly value: Column = new Column();
  readonly depth: Column = new Column();
  readonly key: Column = new Column();
  /** Flag per version: 1 if a possibly committed transaction read it. */
  readonly read: Column = new Column();
  /** Root node (the empty list) of each key. */
  readonly root: Column = new Column();
  readonly #firstChild = new Column();
  /** Maps (parent, value) to an index in `#others`, for all children except the first. */
  readonly #pairs = new PairTable();
  readonly #others = new Column();

  get length(): number {
    return this.parent.length;
  }

  addKey(): void {
    const root = this.#add(-1, -1, 0, this.root.length);
    this.root.push(root);
  }

  /**
   * Returns the version that results from appending `value` to `node`, creating it if necessary.
   */
  append(node: number, value: number): number {
    const first = this.#firstChild.items[node]!;
    if (first !== 0 && this.value.items[first] === value) return first;
    if (first === 0) {
      const child = this.#grow(node, value);
      this.#firstChild.items[node] = child;
      return child;
    }
    const pair = this.#pairs.add(node, value);
    if (pair === this.#others.length) this.#others.push(this.#grow(node, value));
    return this.#others.items[pair]!;
  }

  depthOf(node: number): number {
    return this.depth.items[node]!;
  }

  markRead(node: number): void {
    this.read.items[node] = 1;
  }

  /** Returns the value IDs of a version's elements in list order. */
  elements(node: number): Int32Array {
    const elements = new Int32Array(this.depthOf(node));
    for (let i = elements.length - 1; i >= 0; i--) {
      elements[i] = this.value.items[node]!;
      node = this.parent.items[node]!;
    }
    return elements;
  }

  #grow(parent: number, value: number): number {
    return this.#add(parent, value, this.depth.items[parent]! + 1, this.key.items[parent]!);
  }

  #add(parent: number, value: number, depth: number, key: number): number {
    const node = this.parent.length;
    this.parent.push(parent);
    this.value.push(value);
    this.depth.push(depth);
    this.key.push(key);
    this.read.push(0);
    this.#firstChild.push(0);
    return node;
  }
}
