// Counted copy-on-write B+ tree of opaque items, with leaves of packed bytes. It finds an item by
// its index or, if the keys ascend, by its key.
//
// Every list and node has a generation. A list modifies only the nodes of its own
// generation in place, and copies other nodes first (invariant: copy-on-write-generations). The
// distribution of items over leaves is local to a process, and no replicated state depends on it.

import { copyRange, NO_BYTES } from "../../base/bytes.ts";
import {
  COLLECTION_CHILDREN_MAX,
  COLLECTION_LEAF_SIZE_BYTES,
  COLLECTION_LEAF_SIZE_BYTES_MIN,
  COLLECTION_LEAF_STEP_BYTES,
  COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX,
  COLLECTION_SPARE_PAGES_MAX,
} from "../../base/limits.ts";
import {
  append,
  compareBytes,
  fenceBetween,
  findSplitIndex,
  Item,
  ITEM_OVERHEAD_BYTES,
  keyLengthAt,
  Leaf,
  pageSizeFor,
  point,
  setOffset,
} from "./btree_leaf.ts";
import { dropChildren, Fences, Inner, type Node } from "./btree_inner.ts";

/** Nodes that replace one node after an insert, and the separators between them. */
interface Split {
  readonly nodes: readonly Node[];
  readonly fences: readonly Uint8Array[];
}

function makeSplit(leaves: readonly Leaf[]): Split {
  const fences: Uint8Array[] = [];
  for (let i = 1; i < leaves.length; i++) {
    const before = leaves[i - 1];
    fences.push(
      fenceBetween(point(before, before.count - 1, new Item()), point(leaves[i], 0, new Item())),
    );
  }
  return { nodes: leaves, fences };
}

function countItems(node: Node): number {
  return node instanceof Leaf ? node.count : node.counts.reduce((sum, count) => sum + count, 0);
}

/** Most recently issued generation. */
let lastGeneration = 0;

/** Returns a new generation, higher than all earlier generations. */
export function nextGeneration(): number {
  return ++lastGeneration;
}

/**
 * Pool of pages from released forks. Allocating pages would otherwise dominate the cost of a fork.
 */
const sparePages: Uint8Array[] = [];

const item = new Item();
/** Scratch copy of a leaf's page during repacking. */
const scratch = new Uint8Array(COLLECTION_LEAF_SIZE_BYTES);

/** Callback for a dropped page that clones may still reference, with its generation and size. */
export type OnShared = (generation: number, sizeBytes: number) => void;

export class CountedBTree {
  #root: Node;
  /** Generation of the nodes that this list may modify in place. */
  readonly #generation: number;
  #size = 0;
  /**
   * Cached path to the last leaf, all of this generation. It is valid while items are only
   * appended.
   */
  #tail: { readonly leaf: Leaf; readonly above: readonly Inner[] } | undefined;
  #sizeBytes = 0;
  #itemBytes = 0;
  readonly #onShared: OnShared | undefined;
  /** Full-size pages that this fork has allocated. Undefined unless the list is a fork. */
  #made: Uint8Array[] | undefined;

  /**
   * Creates an empty list, or a copy of `from`. `from` must not be modified while the copy is in
   * use.
   */
  constructor(generation: number = nextGeneration(), from?: CountedBTree, onShared?: OnShared) {
    this.#generation = generation;
    this.#onShared = onShared;
    this.#root = from === undefined ? this.#newLeaf(COLLECTION_LEAF_SIZE_BYTES_MIN) : from.#root;
    if (from === undefined) return;
    this.#size = from.#size;
    this.#sizeBytes = from.#sizeBytes;
    this.#itemBytes = from.#itemBytes;
  }

  /** Generation of this list. */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Returns a copy for speculative changes. This list must not change until the fork is released.
   */
  fork(): CountedBTree {
    const fork = new CountedBTree(nextGeneration(), this);
    fork.#made = [];
    return fork;
  }

  /** Releases a fork and recycles its pages. Items that were read from it become invalid. */
  release(): void {
    for (const page of this.#made ?? []) {
      if (sparePages.length < COLLECTION_SPARE_PAGES_MAX) sparePages.push(page);
    }
    this.#made = this.#tail = undefined;
    this.#root = new Leaf(0, NO_BYTES);
    this.#size = this.#itemBytes = 0;
  }

  get size(): number {
    return this.#size;
  }

  /** Total size of the items. Unlike `sizeBytes`, it is equal on all replicas. */
  get itemBytes(): number {
    return this.#itemBytes;
  }

  /** Memory used by the leaves, including shared leaves. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  // ------------------------------------------------------------------------------------- searching

  /** Index within the leaf that the last `#seek` returned. */
  #within = 0;

  #seek(position: number): Leaf {
    let node = this.#root;
    while (node instanceof Inner) {
      const { counts } = node;
      let i = 0;
      while (position >= counts[i]) position -= counts[i++];
      node = node.children[i];
    }
    this.#within = position;
    return node;
  }

  /** Points `into` at the item with index `position`, which must exist. */
  at(position: number, into: Item = new Item()): Item {
    return point(this.#seek(position), this.#within, into);
  }

  /** Announces a read of the items [from, to). A list that lacks some can then ask for all. */
  expect(_from: number, _to: number): void {}

  /** Whether the last `find` found an exact match. */
  found = false;

  /** Returns the number of items whose key is less than `from[at, end)`. The keys must ascend. */
  find(from: Uint8Array, at = 0, end: number = from.length): number {
    let node = this.#root;
    let position = 0;
    while (node instanceof Inner) {
      const { fences, counts } = node;
      let low = 0;
      let high = counts.length - 1;
      while (low < high) {
        const middle = (low + high) >>> 1;
        if (fences.compare(middle, from, at, end) <= 0) low = middle + 1;
        else high = middle;
      }
      for (let i = 0; i < low; i++) position += counts[i];
      node = node.children[low];
    }
    let low = 0;
    let high = node.count;
    this.found = false;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { bytes, keyAt, valueAt } = point(node, middle, item);
      const order = compareBytes(bytes, keyAt, valueAt, from, at, end);
      if (order < 0) low = middle + 1;
      else {
        high = middle;
        if (order === 0) {
          this.found = true;
          low = middle;
        }
      }
    }
    return position + low;
  }

  /**
   * Calls `see` for each item starting at `position`, forward or backward, until it returns false.
   */
  walk(position: number, see: (item: Item, position: number) => boolean, step: 1 | -1 = 1): void {
    const seen = new Item();
    while (position >= 0 && position < this.#size) {
      const leaf = this.#seek(position);
      for (let i = this.#within; i >= 0 && i < leaf.count; i += step, position += step) {
        if (!see(point(leaf, i, seen), position)) return;
      }
    }
  }

  // -------------------------------------------------------------------------------------- changing

  /** Allocates a page. Forks always take full-size pages, so that the pages can be pooled. */
  #newPage(sizeBytes: number): Uint8Array {
    if (this.#made === undefined) {
      this.#sizeBytes += sizeBytes;
      return new Uint8Array(sizeBytes);
    }
    // The pool is shared by the process, in which the simulator varies the leaf size.
    let page = sparePages.pop();
    if (page?.length !== COLLECTION_LEAF_SIZE_BYTES) {
      page = new Uint8Array(COLLECTION_LEAF_SIZE_BYTES);
    }
    this.#made.push(page);
    this.#sizeBytes += page.length;
    return page;
  }

  #newLeaf(sizeBytes: number): Leaf {
    return new Leaf(this.#generation, this.#newPage(sizeBytes));
  }

  /** Accounts for a leaf that this list no longer references. */
  #dropLeaf(leaf: Leaf): void {
    this.#sizeBytes -= leaf.bytes.length;
    if (leaf.generation !== this.#generation) this.#onShared?.(leaf.generation, leaf.bytes.length);
  }

  #dropSubtree(node: Node): void {
    if (node instanceof Leaf) {
      this.#itemBytes -= node.isWhole ? node.bytes.length : node.liveBytes - 2 * node.count;
      this.#dropLeaf(node);
    } else for (const child of node.children) this.#dropSubtree(child);
  }

  /** Reports the shared pages of a list that is being deleted. */
  drop(): void {
    this.#dropSubtree(this.#root);
  }

  /** Returns the node if this list may modify it, and a private copy otherwise. */
  #own(node: Leaf): Leaf;
  #own(node: Inner): Inner;
  #own(node: Node): Node;
  #own(node: Node): Node {
    if (node.generation === this.#generation) return node;
    if (node instanceof Inner) {
      const { children, counts, fences } = node;
      return new Inner(this.#generation, children.slice(), counts.slice(), fences);
    }
    // A leaf that holds one oversized item is immutable, so it needs no copy.
    if (node.isWhole) return node;
    const copy = this.#newLeaf(node.bytes.length);
    copy.bytes.set(node.bytes);
    copy.count = node.count;
    copy.low = node.low;
    copy.liveBytes = node.liveBytes;
    this.#dropLeaf(node);
    return copy;
  }

  /** Replaces the item at index `position` with the item `from[at, end)`. */
  replace(position: number, from: Uint8Array, at = 0, end: number = from.length): void {
    if (this.#overwrite(position, from, at, end)) return;
    this.remove(position);
    this.insert(position, from, at, end);
  }

  /**
   * Overwrites an item in place. Returns false if the key or length differs, or it is oversized.
   */
  #overwrite(position: number, from: Uint8Array, at: number, end: number): boolean {
    const old = point(this.#seek(position), this.#within, item);
    const offset = old.at;
    const keyLength = old.valueAt - offset;
    const isSame = old.end - offset === end - at &&
      end - at <= COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX &&
      compareBytes(old.bytes, offset, offset + keyLength, from, at, at + keyLength) === 0;
    if (!isSame) return false;
    let node = this.#root = this.#own(this.#root);
    while (node instanceof Inner) {
      const { counts, children } = node;
      let i = 0;
      while (position >= counts[i]) position -= counts[i++];
      node = children[i] = this.#own(children[i]);
    }
    copyRange(from, at, end, node.bytes, offset);
    return true;
  }

  /** Inserts the item `from[at, end)` at index `position`, which ranges from 0 to `size`. */
  insert(position: number, from: Uint8Array, at = 0, end: number = from.length): void {
    const isLast = position === this.#size++;
    this.#itemBytes += end - at;
    const tail = this.#tail;
    if (isLast && tail !== undefined && this.#put(tail.leaf, tail.leaf.count, from, at, end)) {
      for (const { counts } of tail.above) counts[counts.length - 1]++;
      return;
    }
    // An append follows the rightmost path and needs no counts.
    if (isLast) position = Infinity;
    const split = this.#insertInto(this.#root = this.#own(this.#root), position, from, at, end);
    if (split !== undefined) {
      const { nodes, fences } = split;
      this.#root = nodes.length === 1
        ? nodes[0]
        : new Inner(this.#generation, [...nodes], nodes.map(countItems), new Fences(fences));
    }
    this.#tail = isLast ? this.#lastLeaf() : undefined;
  }

  #lastLeaf(): { leaf: Leaf; above: Inner[] } {
    const above: Inner[] = [];
    let node = this.#root;
    for (; node instanceof Inner; node = node.children[node.children.length - 1]) above.push(node);
    return { leaf: node, above };
  }

  /**
   * Inserts below the writable `node`. Returns the nodes that replace it, if it was split or
   * replaced.
   */
  #insertInto(
    node: Node,
    position: number,
    from: Uint8Array,
    at: number,
    end: number,
  ): Split | undefined {
    if (node instanceof Leaf) {
      return this.#insertIntoLeaf(node, Math.min(position, node.count), from, at, end);
    }
    const { children, counts, fences } = node;
    const last = counts.length - 1;
    let i = position === Infinity ? last : 0;
    while (i < last && position > counts[i]) position -= counts[i++];
    if (i < last && position === counts[i]) {
      // The index is on the boundary between two children, so the separator selects the child.
      const keyAt = at + (from[at] < 255 ? 1 : 5);
      if (fences.compare(i, from, keyAt, keyAt + keyLengthAt(from, at)) <= 0) {
        i++;
        position = 0;
      }
    }
    const child = children[i] = this.#own(children[i]);
    const split = this.#insertInto(child, position, from, at, end);
    if (split === undefined) {
      counts[i]++;
      return undefined;
    }
    children.splice(i, 1, ...split.nodes);
    counts.splice(i, 1, ...split.nodes.map(countItems));
    const all = fences.all().toSpliced(i, 0, ...split.fences);
    if (children.length <= COLLECTION_CHILDREN_MAX) {
      node.fences = new Fences(all);
      return undefined;
    }
    // A split at either end is uneven, so that sequential inserts leave full nodes behind.
    const half = i === last ? COLLECTION_CHILDREN_MAX - 1 : i === 0 ? 3 : children.length >>> 1;
    node.fences = new Fences(all.slice(0, half - 1));
    const upper = new Fences(all.slice(half));
    const sibling = new Inner(this.#generation, children.splice(half), counts.splice(half), upper);
    return { nodes: [node, sibling], fences: [all[half - 1]] };
  }

  #insertIntoLeaf(
    leaf: Leaf,
    position: number,
    from: Uint8Array,
    at: number,
    end: number,
  ): Split | undefined {
    if (this.#put(leaf, position, from, at, end)) return undefined;
    const isLong = end - at > COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX;
    if (!isLong && position > 0 && position < leaf.count) {
      const half = findSplitIndex(leaf);
      const upper = this.#splitOff(leaf, half);
      if (position <= half) this.#insertIntoLeaf(leaf, position, from, at, end);
      else this.#insertIntoLeaf(upper, position - half, from, at, end);
      return makeSplit([leaf, upper]);
    }
    // The item starts a new leaf, so that sequential inserts leave full leaves behind.
    let own: Leaf;
    if (isLong) {
      own = new Leaf(this.#generation, from.slice(at, end), true);
      this.#sizeBytes += end - at;
    } else {
      // A list that is already large will probably fill a full-size leaf.
      const isSmall = this.#sizeBytes < 16 * COLLECTION_LEAF_SIZE_BYTES;
      own = this.#newLeaf(isSmall ? COLLECTION_LEAF_SIZE_BYTES_MIN : COLLECTION_LEAF_SIZE_BYTES);
      this.#put(own, 0, from, at, end);
    }
    if (leaf.count === 0) {
      this.#dropLeaf(leaf);
      return makeSplit([own]);
    }
    if (position === 0) return makeSplit([own, leaf]);
    if (position === leaf.count) return makeSplit([leaf, own]);
    const upper = this.#splitOff(leaf, position);
    return makeSplit([leaf, own, upper]);
  }

  /** Inserts an item into a leaf. Returns false if it does not fit. */
  #put(leaf: Leaf, position: number, from: Uint8Array, at: number, end: number): boolean {
    const length = end - at;
    if (length > COLLECTION_PACKED_ITEM_SIZE_BYTES_MAX || leaf.isWhole) return false;
    if (!this.#makeRoom(leaf, length + ITEM_OVERHEAD_BYTES)) return false;
    const { bytes, count } = leaf;
    leaf.low -= length + 2;
    leaf.liveBytes += length + 2;
    bytes[leaf.low] = length >>> 8;
    bytes[leaf.low + 1] = length;
    copyRange(from, at, end, bytes, leaf.low + 2);
    if (position < count) bytes.copyWithin(2 * position + 2, 2 * position, 2 * count);
    setOffset(bytes, position, leaf.low);
    leaf.count++;
    return true;
  }

  /**
   * Ensures `needed` contiguous bytes in a packed leaf by repacking or growing it, or returns
   * false.
   */
  #makeRoom(leaf: Leaf, needed: number): boolean {
    const tableBytes = 2 * leaf.count;
    if (leaf.low - tableBytes >= needed) return true;
    let size = leaf.bytes.length;
    // The leaf keeps 1/32 of its size free. Otherwise the next insert would repack it again.
    while (leaf.liveBytes + tableBytes + needed > size - (size >>> 5)) {
      // Reach: COLLECTION_LEAF_SIZE_BYTES
      if (size === COLLECTION_LEAF_SIZE_BYTES) return false;
      // Reach: COLLECTION_LEAF_SIZE_BYTES_MIN
      size += Math.min(size, COLLECTION_LEAF_STEP_BYTES);
    }
    this.#pack(leaf, leaf.count, size);
    return true;
  }

  /** Repacks the first `count` items of a leaf, without gaps, into a page of `sizeBytes`. */
  #pack(leaf: Leaf, count: number, sizeBytes: number): void {
    let page = leaf.bytes;
    if (page.length === sizeBytes) {
      scratch.set(page);
      page = scratch;
    } else {
      leaf.bytes = this.#newPage(sizeBytes);
      this.#sizeBytes -= page.length;
    }
    leaf.low = leaf.bytes.length;
    leaf.count = leaf.liveBytes = 0;
    append(leaf, page, 0, count);
  }

  /** Moves the items starting at index `position` to a new leaf. */
  #splitOff(leaf: Leaf, position: number): Leaf {
    const { count, liveBytes } = leaf;
    let keptBytes = 0;
    for (let i = 0; i < position; i++) {
      const { at, end } = point(leaf, i, item);
      keptBytes += end - at + 2;
    }
    const upper = this.#newLeaf(pageSizeFor(liveBytes - keptBytes + 2 * (count - position)));
    append(upper, leaf.bytes, position, count);
    this.#pack(leaf, position, pageSizeFor(keptBytes + 2 * position));
    return upper;
  }

  /** Removes `count` items starting at index `position`. All of them must exist. */
  remove(position: number, count = 1): void {
    if (count === 0) return;
    this.#tail = undefined;
    if (count === this.#size) {
      this.#dropSubtree(this.#root);
      this.#root = this.#newLeaf(COLLECTION_LEAF_SIZE_BYTES_MIN);
    } else {
      this.#removeFrom(this.#root = this.#own(this.#root), position, count);
      while (this.#root instanceof Inner && this.#root.children.length === 1) {
        this.#root = this.#root.children[0];
      }
    }
    this.#size -= count;
  }

  /** Removes items below the writable `node`, which must keep at least one item. */
  #removeFrom(node: Node, position: number, count: number): void {
    if (node instanceof Leaf) {
      const { bytes } = node;
      for (let i = position; i < position + count; i++) {
        const { at, end } = point(node, i, item);
        node.liveBytes -= end - at + 2;
        this.#itemBytes -= end - at;
      }
      bytes.copyWithin(2 * position, 2 * (position + count), 2 * node.count);
      node.count -= count;
      return;
    }
    const { children, counts } = node;
    let i = 0;
    while (position >= counts[i]) position -= counts[i++];
    const first = i;
    const takeFrom = (position: number, count: number) => {
      this.#removeFrom(children[i] = this.#own(children[i]), position, count);
      counts[i] -= count;
    };
    if (position > 0) {
      const here = Math.min(count, counts[i] - position);
      takeFrom(position, here);
      count -= here;
      i++;
    }
    const whole = i;
    while (count > 0 && count >= counts[i]) {
      count -= counts[i];
      this.#dropSubtree(children[i++]);
    }
    if (count > 0) takeFrom(0, count);
    dropChildren(node, whole, i - whole);
    const last = children.length - 1;
    for (i = Math.min(first + 1, last); i > 0 && i >= Math.min(first, last); i--) {
      this.#join(node, i);
    }
  }

  /** Merges child `i` into its left sibling if together they fill at most half a node. */
  #join(node: Inner, i: number): void {
    const { children, counts } = node;
    const [a, b] = [children[i - 1], children[i]];
    if (a instanceof Leaf && b instanceof Leaf) {
      const needed = b.liveBytes + 2 * b.count;
      if (
        a.isWhole || b.isWhole ||
        a.liveBytes + 2 * a.count + needed > COLLECTION_LEAF_SIZE_BYTES / 2
      ) {
        return;
      }
      const joined = children[i - 1] = this.#own(a);
      this.#makeRoom(joined, needed);
      append(joined, b.bytes, 0, b.count);
      this.#dropLeaf(b);
    } else if (a instanceof Inner && b instanceof Inner) {
      if (a.children.length + b.children.length > COLLECTION_CHILDREN_MAX / 2) return;
      const joined = children[i - 1] = this.#own(a);
      joined.children.push(...b.children);
      joined.counts.push(...b.counts);
      const between = node.fences.all()[i - 1];
      joined.fences = new Fences([...a.fences.all(), between, ...b.fences.all()]);
    }
    counts[i - 1] += counts[i];
    dropChildren(node, i, 1);
  }
}
