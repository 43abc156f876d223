// Persistent set of strings, implemented as a treap (Seidel and Aragon, "Randomized search trees",
// 1996). An update returns a new set that shares most nodes with the old one.
//
// An element's priority is its hash, so equal sets have the same shape regardless of insertion
// order. This makes comparison fast.

interface Node {
  readonly text: string;
  readonly priority: number;
  readonly left: Node | undefined;
  readonly right: Node | undefined;
  readonly size: number;
  /** Sum of the priorities in this subtree, modulo `SUM_LIMIT`. */
  readonly sum: number;
}

/** Modulus of the sums, chosen so that a size and a sum fit in one number. */
const SUM_LIMIT = 2 ** 30;

export class ElementSet {
  static readonly EMPTY: ElementSet = new ElementSet(undefined);
  readonly #root: Node | undefined;

  private constructor(root: Node | undefined) {
    this.#root = root;
  }

  static of(texts: Iterable<string>): ElementSet {
    let all = ElementSet.EMPTY;
    for (const text of texts) all = all.with(text);
    return all;
  }

  get size(): number {
    return this.#root?.size ?? 0;
  }

  /** Hash that is independent of insertion order. */
  get hash(): number {
    return hashOf(this.size, this.#root?.sum ?? 0);
  }

  has(text: string): boolean {
    let node = this.#root;
    while (node !== undefined && node.text !== text) {
      node = text < node.text ? node.left : node.right;
    }
    return node !== undefined;
  }

  with(text: string): ElementSet {
    return this.has(text) ? this : new ElementSet(insert(this.#root, text, priorityOf(text)));
  }

  without(text: string): ElementSet {
    return this.has(text) ? new ElementSet(remove(this.#root!, text)) : this;
  }

  equals(other: ElementSet): boolean {
    return areEqual(this.#root, other.#root);
  }

  /** Returns the `count` smallest elements in order. */
  first(count: number): string[] {
    const texts: string[] = [];
    const visit = (node: Node | undefined) => {
      if (node === undefined || texts.length >= count) return;
      visit(node.left);
      if (texts.length < count) texts.push(node.text);
      visit(node.right);
    };
    visit(this.#root);
    return texts;
  }
}

/** Returns the hash of the {@linkcode ElementSet} with these elements, without building it. */
export function hashOfAll(texts: ReadonlySet<string>): number {
  let sum = 0;
  for (const text of texts) sum = (sum + priorityOf(text)) % SUM_LIMIT;
  return hashOf(texts.size, sum);
}

function hashOf(size: number, sum: number): number {
  return size * SUM_LIMIT + sum;
}

function priorityOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ hash >>> 15, 0x2c1b3c6d);
  hash = Math.imul(hash ^ hash >>> 12, 0x297a2d39);
  return (hash ^ hash >>> 15) >>> 0;
}

function node(
  text: string,
  priority: number,
  left: Node | undefined,
  right: Node | undefined,
): Node {
  return {
    text,
    priority,
    left,
    right,
    size: 1 + (left?.size ?? 0) + (right?.size ?? 0),
    sum: (priority + (left?.sum ?? 0) + (right?.sum ?? 0)) % SUM_LIMIT,
  };
}

function isAbove(one: { priority: number; text: string }, other: Node): boolean {
  return one.priority > other.priority ||
    one.priority === other.priority && one.text < other.text;
}

function insert(at: Node | undefined, text: string, priority: number): Node {
  if (at === undefined || isAbove({ text, priority }, at)) {
    return node(text, priority, ...split(at, text));
  }
  return text < at.text
    ? node(at.text, at.priority, insert(at.left, text, priority), at.right)
    : node(at.text, at.priority, at.left, insert(at.right, text, priority));
}

/** Splits a tree into the elements less than `text` and those greater than `text`. */
function split(at: Node | undefined, text: string): [Node | undefined, Node | undefined] {
  if (at === undefined) return [undefined, undefined];
  if (text < at.text) {
    const [before, after] = split(at.left, text);
    return [before, node(at.text, at.priority, after, at.right)];
  }
  const [before, after] = split(at.right, text);
  return [node(at.text, at.priority, at.left, before), after];
}

function remove(at: Node, text: string): Node | undefined {
  if (at.text === text) return merge(at.left, at.right);
  return text < at.text
    ? node(at.text, at.priority, remove(at.left!, text), at.right)
    : node(at.text, at.priority, at.left, remove(at.right!, text));
}

/** Merges two trees. Every element of `left` must be less than every element of `right`. */
function merge(left: Node | undefined, right: Node | undefined): Node | undefined {
  if (left === undefined || right === undefined) return left ?? right;
  return isAbove(left, right)
    ? node(left.text, left.priority, left.left, merge(left.right, right))
    : node(right.text, right.priority, merge(left, right.left), right.right);
}

function areEqual(a: Node | undefined, b: Node | undefined): boolean {
  if (a === b) return true;
  return a !== undefined && b !== undefined && a.sum === b.sum && a.size === b.size &&
    a.text === b.text && areEqual(a.left, b.left) && areEqual(a.right, b.right);
}
