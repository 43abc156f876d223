// Growable integer arrays and a hash table of integer pairs. They store histories of millions of
// transactions without per-item objects.

const CAPACITY_MIN = 64;

/** Growable array of 32-bit integers. `items[i]` is valid for `i < length`. */
export class Column {
  items: Int32Array<ArrayBuffer>;
  length = 0;

  constructor(capacity = CAPACITY_MIN) {
    this.items = new Int32Array(Math.max(capacity, CAPACITY_MIN));
  }

  push(value: number): void {
    if (this.length === this.items.length) this.reserve(1);
    this.items[this.length++] = value;
  }

  /** Ensures capacity for `count` more items. */
  reserve(count: number): void {
    const needed = this.length + count;
    if (needed <= this.items.length) return;
    const grown = new Int32Array(Math.max(this.items.length * 2, needed));
    grown.set(this.items);
    this.items = grown;
  }
}

/** Assigns consecutive IDs, starting at 0, to distinct pairs of integers. */
export class PairTable {
  readonly first: Column = new Column();
  readonly second: Column = new Column();
  /** Open-addressing table, at most half full. A slot holds a pair's ID + 1, or 0 if it is free. */
  #slots = new Int32Array(CAPACITY_MIN * 2);

  get size(): number {
    return this.first.length;
  }

  /** Returns the pair's ID, or -1 if it has not been added. */
  find(a: number, b: number): number {
    return this.#slots[this.#slotOf(a, b)]! - 1;
  }

  /** Returns the pair's ID, adding the pair if necessary. */
  add(a: number, b: number): number {
    const slot = this.#slotOf(a, b);
    const found = this.#slots[slot]! - 1;
    if (found >= 0) return found;
    const number = this.first.length;
    this.first.push(a);
    this.second.push(b);
    this.#slots[slot] = number + 1;
    if (this.first.length * 2 > this.#slots.length) this.#grow();
    return number;
  }

  #slotOf(a: number, b: number): number {
    const slots = this.#slots;
    const mask = slots.length - 1;
    let hash = Math.imul(a, 0x9e3779b1) ^ Math.imul(b, 0x85ebca6b);
    hash ^= hash >>> 15;
    for (let slot = Math.imul(hash, 0x2c1b3c6d) >>> 7 & mask;; slot = slot + 1 & mask) {
      const number = slots[slot]! - 1;
      if (number < 0) return slot;
      if (this.first.items[number] === a && this.second.items[number] === b) return slot;
    }
  }

  #grow(): void {
    this.#slots = new Int32Array(this.#slots.length * 2);
    for (let number = 0; number < this.first.length; number++) {
      const slot = this.#slotOf(this.first.items[number]!, this.second.items[number]!);
      this.#slots[slot] = number + 1;
    }
  }
}
