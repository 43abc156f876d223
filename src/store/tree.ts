// Constructors for the copy-on-write B+ trees (`sorted-btree`) that hold the store's auxiliary
// tables: maps with keys in byte order, and sets with a custom order.

import treeModule from "sorted-btree";
import { TREE_NODE_SIZE } from "../base/limits.ts";

/** Ordered map whose `clone()` takes microseconds. */
export type Tree<V> = InstanceType<typeof treeModule.default<string, V>>;

/** Ordered set whose `clone()` takes microseconds. Its nodes store no values. */
export type TreeSet<T> = InstanceType<typeof treeModule.default<T, undefined>>;

/** Compares two latin1 strings in byte order. */
export function compareKeys(a: string, b: string): number {
  return a < b ? -1 : a === b ? 0 : 1;
}

/** Creates an empty map. */
export function newTree<V>(): Tree<V> {
  return new treeModule.default<string, V>(undefined, compareKeys, TREE_NODE_SIZE);
}

/** Creates an empty set that is ordered by `compare`. */
export function newTreeSet<T>(compare: (a: T, b: T) => number): TreeSet<T> {
  return new treeModule.default<T, undefined>(undefined, compare, TREE_NODE_SIZE);
}
