// A list of items of any length: a counted B+ tree whose leaves are packed bytes. Finds an item by its place and, where
// keys ascend, by its key; knows nothing of what items mean. Copies share every node that neither side has changed.
// How items are spread over leaves depends on this process, and nothing that is replicated depends on it.

import { copyRange, NO_BYTES } from "../../base/bytes.ts";
import {
  append,
  compareBytes,
  fenceBetween,
  halfOf,
  Item,
  ITEM_OVERHEAD_BYTES,
  keyLengthAt,
  Leaf,
  LEAF_SIZE_BYTES,
  LEAF_SIZE_BYTES_MIN,
  LEAF_STEP_BYTES,
  PACKED_ITEM_SIZE_BYTES_MAX,
  pageSizeFor,
  point,
  setOffset,
} from "./leaf.ts";
import { dropChildren, Fences, Inner, type Node } from "./inner.ts";

const CHILDREN_MAX = 64;

/** What a node has become: one node or more, and the fences between them. */
interface Split {
  readonly nodes: readonly Node[];
  readonly fences: readonly Uint8Array[];
}

function splitOf(leaves: readonly Leaf[]): Split {
  const fences: Uint8Array[] = [];
  for (let i = 1; i < leaves.length; i++) {
    const before = leaves[i - 1];
    fences.push(
      fenceBetween(point(before, before.count - 1, new Item()), point(leaves[i], 0, new Item())),
    );
  }
  return { nodes: leaves, fences };
}

function countOf(node: Node): number {
  return node instanceof Leaf ? node.count : node.counts.reduce((sum, count) => sum + count, 0);
}

/** The latest moment: nodes made at one belong to the list that has it. */
let moments = 0;

/** A new moment, later than all before. */
export function nextMoment(): number {
  return ++moments;
}

/** Pages of forks that have ended, to be used again: new ones would cost more than all else that a fork does. */
const sparePages: Uint8Array[] = [];
const SPARE_PAGES_MAX = 1024;

const item = new Item();
/** A leaf's page while it is written anew. */
const scratch = new Uint8Array(LEAF_SIZE_BYTES);

/** Told of a page that a list gives up while copies may have it: when it was made, and its size. */
export type OnShared = (moment: number, sizeBytes: number) => void;

export class ItemList {
  #root: Node;
  /** Nodes of this moment are written to where they are; others are copied first. */
  readonly #moment: number;
  #size = 0;
  /** The last leaf and the nodes above it, all of this moment, while items are only added there. */
  #tail: { readonly leaf: Leaf; readonly above: readonly Inner[] } | undefined;
  #sizeBytes = 0;
  #itemBytes = 0;
  readonly #onShared: OnShared | undefined;
  /** Of a fork: the full pages that it has made. */
  #made: Uint8Array[] | undefined;

  /** An empty list, or a copy of `from`, which must not be written to at its old moment any more. */
  constructor(moment: number = nextMoment(), from?: ItemList, onShared?: OnShared) {
    this.#moment = moment;
    this.#onShared = onShared;
    this.#root = from === undefined ? this.#newLeaf(LEAF_SIZE_BYTES_MIN) : from.#root;
    if (from === undefined) return;
    this.#size = from.#size;
    this.#sizeBytes = from.#sizeBytes;
    this.#itemBytes = from.#itemBytes;
  }

  /** Since when it writes to its own nodes. */
  get moment(): number {
    return this.#moment;
  }

  /** A copy to try changes on. This list must not change before `release` has ended the copy. */
  fork(): ItemList {
    const fork = new ItemList(nextMoment(), this);
    fork.#made = [];
    return fork;
  }

  /** Ends a fork: nothing of it is looked at any more. */
  release(): void {
    for (const page of this.#made ?? []) {
      if (sparePages.length < SPARE_PAGES_MAX) sparePages.push(page);
    }
    this.#made = this.#tail = undefined;
    this.#root = new Leaf(0, NO_BYTES);
    this.#size = this.#itemBytes = 0;
  }

  get size(): number {
    return this.#size;
  }

  /** Bytes of the items themselves. Unlike `sizeBytes`, it is equal on all replicas. */
  get itemBytes(): number {
    return this.#itemBytes;
  }

  /** Memory of the leaves, shared ones included. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  // -------------------------------------------------------------------------------------- searching

  /** Of the last `#seek`: the place within the leaf. */
  #within = 0;

  #seek(place: number): Leaf {
    let node = this.#root;
    while (node instanceof Inner) {
      const { counts } = node;
      let i = 0;
      while (place >= counts[i]) place -= counts[i++];
      node = node.children[i];
    }
    this.#within = place;
    return node;
  }

  /** The item at a place, which must be there. */
  at(place: number, into: Item = new Item()): Item {
    return point(this.#seek(place), this.#within, into);
  }

  /** Whether the last `find` met the key itself. */
  found = false;

  /** How many items have smaller keys than `from[at, end)`. *Contract:* the list's keys ascend. */
  find(from: Uint8Array, at = 0, end: number = from.length): number {
    let node = this.#root;
    let place = 0;
    while (node instanceof Inner) {
      const { fences, counts } = node;
      let low = 0;
      let high = counts.length - 1;
      while (low < high) {
        const middle = (low + high) >>> 1;
        if (fences.compare(middle, from, at, end) <= 0) low = middle + 1;
        else high = middle;
      }
      for (let i = 0; i < low; i++) place += counts[i];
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
    return place + low;
  }

  /** Calls `see` with items from `place` on, or from there back, until it returns false. */
  walk(place: number, see: (item: Item, place: number) => boolean, step: 1 | -1 = 1): void {
    const seen = new Item();
    while (place >= 0 && place < this.#size) {
      const leaf = this.#seek(place);
      for (let i = this.#within; i >= 0 && i < leaf.count; i += step, place += step) {
        if (!see(point(leaf, i, seen), place)) return;
      }
    }
  }

  // --------------------------------------------------------------------------------------- changing

  /** Forks use full pages only, again and again. */
  #newPage(sizeBytes: number): Uint8Array {
    if (this.#made === undefined) {
      this.#sizeBytes += sizeBytes;
      return new Uint8Array(sizeBytes);
    }
    const page = sparePages.pop() ?? new Uint8Array(LEAF_SIZE_BYTES);
    this.#made.push(page);
    return page;
  }

  #newLeaf(sizeBytes: number): Leaf {
    return new Leaf(this.#moment, this.#newPage(sizeBytes));
  }

  /** The list does not have this leaf any more. */
  #giveUp(leaf: Leaf): void {
    this.#sizeBytes -= leaf.bytes.length;
    if (leaf.moment !== this.#moment) this.#onShared?.(leaf.moment, leaf.bytes.length);
  }

  #giveUpAll(node: Node): void {
    if (node instanceof Leaf) {
      this.#itemBytes -= node.isWhole ? node.bytes.length : node.liveBytes - 2 * node.count;
      this.#giveUp(node);
    } else for (const child of node.children) this.#giveUpAll(child);
  }

  /** Tells of what copies have, when the whole list goes. */
  drop(): void {
    this.#giveUpAll(this.#root);
  }

  /** The node, or a copy of it that may be written to. */
  #own(node: Leaf): Leaf;
  #own(node: Inner): Inner;
  #own(node: Node): Node;
  #own(node: Node): Node {
    if (node.moment === this.#moment) return node;
    if (node instanceof Inner) {
      const { children, counts, fences } = node;
      return new Inner(this.#moment, children.slice(), counts.slice(), fences);
    }
    // A long item is never written to.
    if (node.isWhole) return node;
    const copy = this.#newLeaf(node.bytes.length);
    copy.bytes.set(node.bytes);
    copy.count = node.count;
    copy.low = node.low;
    copy.liveBytes = node.liveBytes;
    this.#giveUp(node);
    return copy;
  }

  /** Puts the item `from[at, end)` in the place of another one. */
  replace(place: number, from: Uint8Array, at = 0, end: number = from.length): void {
    if (this.#overwrite(place, from, at, end)) return;
    this.remove(place);
    this.insert(place, from, at, end);
  }

  /** Replaces the value of an item where it stands; false if key or length differ. */
  #overwrite(place: number, from: Uint8Array, at: number, end: number): boolean {
    const old = point(this.#seek(place), this.#within, item);
    const offset = old.at;
    const keyLength = old.valueAt - offset;
    const isSame = old.end - offset === end - at && end - at <= PACKED_ITEM_SIZE_BYTES_MAX &&
      compareBytes(old.bytes, offset, offset + keyLength, from, at, at + keyLength) === 0;
    if (!isSame) return false;
    let node = this.#root = this.#own(this.#root);
    while (node instanceof Inner) {
      const { counts, children } = node;
      let i = 0;
      while (place >= counts[i]) place -= counts[i++];
      node = children[i] = this.#own(children[i]);
    }
    copyRange(from, at, end, node.bytes, offset);
    return true;
  }

  /** Puts the item `from[at, end)` at a place, 0 to `size`; those from there on move up. */
  insert(place: number, from: Uint8Array, at = 0, end: number = from.length): void {
    const isLast = place === this.#size++;
    this.#itemBytes += end - at;
    const tail = this.#tail;
    if (isLast && tail !== undefined && this.#put(tail.leaf, tail.leaf.count, from, at, end)) {
      for (const { counts } of tail.above) counts[counts.length - 1]++;
      return;
    }
    // At the end nothing has to be counted.
    if (isLast) place = Infinity;
    const split = this.#insertInto(this.#root = this.#own(this.#root), place, from, at, end);
    if (split !== undefined) {
      const { nodes, fences } = split;
      this.#root = nodes.length === 1
        ? nodes[0]
        : new Inner(this.#moment, [...nodes], nodes.map(countOf), new Fences(fences));
    }
    this.#tail = isLast ? this.#lastLeaf() : undefined;
  }

  #lastLeaf(): { leaf: Leaf; above: Inner[] } {
    const above: Inner[] = [];
    let node = this.#root;
    for (; node instanceof Inner; node = node.children[node.children.length - 1]) above.push(node);
    return { leaf: node, above };
  }

  /** `node` may be written to. Returns what it has become, if that is not just itself. */
  #insertInto(
    node: Node,
    place: number,
    from: Uint8Array,
    at: number,
    end: number,
  ): Split | undefined {
    if (node instanceof Leaf) {
      return this.#insertIntoLeaf(node, Math.min(place, node.count), from, at, end);
    }
    const { children, counts, fences } = node;
    const last = counts.length - 1;
    let i = place === Infinity ? last : 0;
    while (i < last && place > counts[i]) place -= counts[i++];
    if (i < last && place === counts[i]) {
      // Between two children: the fence says whose it is.
      const keyAt = at + (from[at] < 255 ? 1 : 5);
      if (fences.compare(i, from, keyAt, keyAt + keyLengthAt(from, at)) <= 0) {
        i++;
        place = 0;
      }
    }
    const child = children[i] = this.#own(children[i]);
    const split = this.#insertInto(child, place, from, at, end);
    if (split === undefined) {
      counts[i]++;
      return undefined;
    }
    children.splice(i, 1, ...split.nodes);
    counts.splice(i, 1, ...split.nodes.map(countOf));
    const all = fences.all().toSpliced(i, 0, ...split.fences);
    if (children.length <= CHILDREN_MAX) {
      node.fences = new Fences(all);
      return undefined;
    }
    // What grows at an end fills its nodes.
    const half = i === last ? CHILDREN_MAX - 1 : i === 0 ? 3 : children.length >>> 1;
    node.fences = new Fences(all.slice(0, half - 1));
    const upper = new Fences(all.slice(half));
    const sibling = new Inner(this.#moment, children.splice(half), counts.splice(half), upper);
    return { nodes: [node, sibling], fences: [all[half - 1]] };
  }

  #insertIntoLeaf(
    leaf: Leaf,
    place: number,
    from: Uint8Array,
    at: number,
    end: number,
  ): Split | undefined {
    if (this.#put(leaf, place, from, at, end)) return undefined;
    const isLong = end - at > PACKED_ITEM_SIZE_BYTES_MAX;
    if (!isLong && place > 0 && place < leaf.count) {
      const half = halfOf(leaf);
      const upper = this.#splitOff(leaf, half);
      if (place <= half) this.#insertIntoLeaf(leaf, place, from, at, end);
      else this.#insertIntoLeaf(upper, place - half, from, at, end);
      return splitOf([leaf, upper]);
    }
    // A leaf of its own. So what grows at an end fills its leaves.
    let own: Leaf;
    if (isLong) {
      own = new Leaf(this.#moment, from.slice(at, end), true);
      this.#sizeBytes += end - at;
    } else {
      // What is long already will fill it.
      const isSmall = this.#sizeBytes < 16 * LEAF_SIZE_BYTES;
      own = this.#newLeaf(isSmall ? LEAF_SIZE_BYTES_MIN : LEAF_SIZE_BYTES);
      this.#put(own, 0, from, at, end);
    }
    if (leaf.count === 0) {
      this.#giveUp(leaf);
      return splitOf([own]);
    }
    if (place === 0) return splitOf([own, leaf]);
    if (place === leaf.count) return splitOf([leaf, own]);
    const upper = this.#splitOff(leaf, place);
    return splitOf([leaf, own, upper]);
  }

  /** Puts an item among those of a leaf; false if it has no room for it. */
  #put(leaf: Leaf, place: number, from: Uint8Array, at: number, end: number): boolean {
    const length = end - at;
    if (length > PACKED_ITEM_SIZE_BYTES_MAX || leaf.isWhole) return false;
    if (!this.#makeRoom(leaf, length + ITEM_OVERHEAD_BYTES)) return false;
    const { bytes, count } = leaf;
    leaf.low -= length + 2;
    leaf.liveBytes += length + 2;
    bytes[leaf.low] = length >>> 8;
    bytes[leaf.low + 1] = length;
    copyRange(from, at, end, bytes, leaf.low + 2);
    if (place < count) bytes.copyWithin(2 * place + 2, 2 * place, 2 * count);
    setOffset(bytes, place, leaf.low);
    leaf.count++;
    return true;
  }

  /** Whether a packed leaf has `needed` bytes in one piece; it closes its gaps for that, or grows. */
  #makeRoom(leaf: Leaf, needed: number): boolean {
    const tableBytes = 2 * leaf.count;
    if (leaf.low - tableBytes >= needed) return true;
    let size = leaf.bytes.length;
    // Gaps that are closed for a few bytes would have to be closed again at once.
    while (leaf.liveBytes + tableBytes + needed > size - (size >>> 5)) {
      if (size === LEAF_SIZE_BYTES) return false;
      size += Math.min(size, LEAF_STEP_BYTES);
    }
    this.#pack(leaf, leaf.count, size);
    return true;
  }

  /** Leaves the first `count` items in a leaf, without gaps. */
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

  /** Moves the items from `place` on to a new leaf. */
  #splitOff(leaf: Leaf, place: number): Leaf {
    const { count, liveBytes } = leaf;
    let keptBytes = 0;
    for (let i = 0; i < place; i++) {
      const { at, end } = point(leaf, i, item);
      keptBytes += end - at + 2;
    }
    const upper = this.#newLeaf(pageSizeFor(liveBytes - keptBytes + 2 * (count - place)));
    append(upper, leaf.bytes, place, count);
    this.#pack(leaf, place, pageSizeFor(keptBytes + 2 * place));
    return upper;
  }

  /** Takes out `count` items, which must be there, from `place` on. */
  remove(place: number, count = 1): void {
    if (count === 0) return;
    this.#tail = undefined;
    if (count === this.#size) {
      this.#giveUpAll(this.#root);
      this.#root = this.#newLeaf(LEAF_SIZE_BYTES_MIN);
    } else {
      this.#removeFrom(this.#root = this.#own(this.#root), place, count);
      while (this.#root instanceof Inner && this.#root.children.length === 1) {
        this.#root = this.#root.children[0];
      }
    }
    this.#size -= count;
  }

  /** `node` may be written to, and keeps an item at least. */
  #removeFrom(node: Node, place: number, count: number): void {
    if (node instanceof Leaf) {
      const { bytes } = node;
      for (let i = place; i < place + count; i++) {
        const { at, end } = point(node, i, item);
        node.liveBytes -= end - at + 2;
        this.#itemBytes -= end - at;
      }
      bytes.copyWithin(2 * place, 2 * (place + count), 2 * node.count);
      node.count -= count;
      return;
    }
    const { children, counts } = node;
    let i = 0;
    while (place >= counts[i]) place -= counts[i++];
    const first = i;
    const takeFrom = (place: number, count: number) => {
      this.#removeFrom(children[i] = this.#own(children[i]), place, count);
      counts[i] -= count;
    };
    if (place > 0) {
      const here = Math.min(count, counts[i] - place);
      takeFrom(place, here);
      count -= here;
      i++;
    }
    const whole = i;
    while (count > 0 && count >= counts[i]) {
      count -= counts[i];
      this.#giveUpAll(children[i++]);
    }
    if (count > 0) takeFrom(0, count);
    dropChildren(node, whole, i - whole);
    const last = children.length - 1;
    for (i = Math.min(first + 1, last); i > 0 && i >= Math.min(first, last); i--) {
      this.#join(node, i);
    }
  }

  /** Puts child `i` and the one before it together if both are small. */
  #join(node: Inner, i: number): void {
    const { children, counts } = node;
    const [a, b] = [children[i - 1], children[i]];
    if (a instanceof Leaf && b instanceof Leaf) {
      const needed = b.liveBytes + 2 * b.count;
      if (a.isWhole || b.isWhole || a.liveBytes + 2 * a.count + needed > LEAF_SIZE_BYTES / 2) {
        return;
      }
      const joined = children[i - 1] = this.#own(a);
      this.#makeRoom(joined, needed);
      append(joined, b.bytes, 0, b.count);
      this.#giveUp(b);
    } else if (a instanceof Inner && b instanceof Inner) {
      if (a.children.length + b.children.length > CHILDREN_MAX / 2) return;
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
