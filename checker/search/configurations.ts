// Cache of visited search configurations (Lowe's memoization). A configuration consists of the
// model state and the sets of linearized known and optional operations. A cached configuration
// covers a new one if it has the same state and known operations, and a subset of its optional
// operations.
//
// Records are stored in `Int32Array` pages, so millions of them cause no garbage collection or
// copying.

const PAGE_LENGTH = 1 << 16;
/**
 * Length of the first page. Most caches stay small, so page lengths quadruple up to `PAGE_LENGTH`.
 */
const PAGE_LENGTH_FIRST = 1 << 9;
const HEADER_LENGTH = 6;
const BUCKETS_FIRST = 128;

/** Pool of reusable pages, which saves allocations across many small searches. */
export class PagePool {
  readonly #free: Int32Array[] = [];

  take(lengthMin: number): Int32Array {
    if (lengthMin > PAGE_LENGTH) return new Int32Array(lengthMin);
    return this.#free.pop() ?? new Int32Array(PAGE_LENGTH);
  }

  give(pages: readonly Int32Array[]): void {
    for (const page of pages) {
      if (page.length === PAGE_LENGTH && this.#free.length < 64) this.#free.push(page);
    }
  }
}

/**
 * Chained hash table of configurations. Each record has this layout, in 32-bit words:
 *
 * ```text
 * 0, 1  next record in the bucket: page index + 1 (0 if none), and offset
 * 2     hash
 * 3     state
 * 4     number of stored words of the known-operations bitset
 * 5     index of the first stored word
 * 6…    those words, followed by all words for optional operations
 * ```
 */
export class Configurations {
  readonly #pool: PagePool;
  readonly #optionalLength: number;
  readonly #areCounts: boolean;
  readonly #pages: Int32Array[] = [];
  #pagesLength = 0;
  #page: Int32Array | undefined;
  #at = 0;
  #buckets: Int32Array;
  #mask = BUCKETS_FIRST - 1;
  #count = 0;

  /**
   * Optional operations are recorded as a bitset or, if `areCounts` is set, as a count per class.
   */
  constructor(pool: PagePool, optionalWords: number, areCounts = false) {
    this.#pool = pool;
    this.#optionalLength = optionalWords;
    this.#areCounts = areCounts;
    this.#buckets = new Int32Array(BUCKETS_FIRST * 2);
  }

  get count(): number {
    return this.#count;
  }

  get sizeBytes(): number {
    return this.#pagesLength * 4 + this.#buckets.byteLength;
  }

  /**
   * Adds a configuration unless a cached one covers it. Only `known[from, to)` is stored: earlier
   * words of the bitset must be all ones, and later words zero.
   *
   * @returns False if the configuration was covered.
   */
  add(
    hash: number,
    state: number,
    known: Int32Array,
    from: number,
    to: number,
    optional: Int32Array,
  ): boolean {
    const bucket = (hash & this.#mask) * 2;
    const length = to - from;
    let pageNumber = this.#buckets[bucket]!;
    let offset = this.#buckets[bucket + 1]!;
    while (pageNumber !== 0) {
      const page = this.#pages[pageNumber - 1]!;
      if (
        page[offset + 2] === hash && page[offset + 3] === state && page[offset + 4] === length &&
        page[offset + 5] === from &&
        this.#covers(page, offset + HEADER_LENGTH, known, from, to, optional)
      ) return false;
      pageNumber = page[offset]!;
      offset = page[offset + 1]!;
    }
    this.#append(hash, state, known, from, to, optional);
    return true;
  }

  /** Returns the pages to the pool. The cache must not be used afterwards. */
  release(): void {
    this.#pool.give(this.#pages);
    this.#pages.length = 0;
    this.#pagesLength = 0;
    this.#page = undefined;
  }

  #covers(
    page: Int32Array,
    at: number,
    known: Int32Array,
    from: number,
    to: number,
    optional: Int32Array,
  ): boolean {
    for (let i = from; i < to; i++) if (page[at++] !== known[i]) return false;
    for (let i = 0; i < this.#optionalLength; i++) {
      const used = page[at++]!;
      if (this.#areCounts ? used > optional[i]! : (used & ~optional[i]!) !== 0) return false;
    }
    return true;
  }

  #append(
    hash: number,
    state: number,
    known: Int32Array,
    from: number,
    to: number,
    optional: Int32Array,
  ): void {
    if (++this.#count > this.#mask + 1) this.#grow();
    const length = HEADER_LENGTH + to - from + this.#optionalLength;
    if (this.#page === undefined || this.#at + length > this.#page.length) {
      const next = PAGE_LENGTH_FIRST * 4 ** this.#pages.length;
      this.#page = next < PAGE_LENGTH && length <= next
        ? new Int32Array(next)
        : this.#pool.take(length);
      this.#pages.push(this.#page);
      this.#pagesLength += this.#page.length;
      this.#at = 0;
    }
    const page = this.#page;
    const bucket = (hash & this.#mask) * 2;
    let at = this.#at;
    page[at] = this.#buckets[bucket]!;
    page[at + 1] = this.#buckets[bucket + 1]!;
    page[at + 2] = hash;
    page[at + 3] = state;
    page[at + 4] = to - from;
    page[at + 5] = from;
    this.#buckets[bucket] = this.#pages.length;
    this.#buckets[bucket + 1] = at;
    at += HEADER_LENGTH;
    for (let i = from; i < to; i++) page[at++] = known[i]!;
    for (let i = 0; i < this.#optionalLength; i++) page[at++] = optional[i]!;
    this.#at = at;
  }

  #grow(): void {
    const old = this.#buckets;
    const capacity = (this.#mask + 1) * 4;
    this.#mask = capacity - 1;
    const buckets = new Int32Array(capacity * 2);
    for (let i = 0; i < old.length; i += 2) {
      let pageNumber = old[i]!;
      let offset = old[i + 1]!;
      while (pageNumber !== 0) {
        const page = this.#pages[pageNumber - 1]!;
        const nextPage = page[offset]!;
        const nextOffset = page[offset + 1]!;
        const bucket = (page[offset + 2]! & this.#mask) * 2;
        page[offset] = buckets[bucket]!;
        page[offset + 1] = buckets[bucket + 1]!;
        buckets[bucket] = pageNumber;
        buckets[bucket + 1] = offset;
        pageNumber = nextPage;
        offset = nextOffset;
      }
    }
    this.#buckets = buckets;
  }
}
