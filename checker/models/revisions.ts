// Symbolic tracking of a partition's revisions, using interval constraint propagation.
//
// Every write gets a revision greater than all earlier ones, except that single-key writes to
// different keys may share a revision, because a store may batch them. A write whose revision was
// not observed gets a symbol. Symbols form a chain in write order, so observing one of them narrows
// the bounds of the others.

/** An exact revision (>= 0), or `-(i + 1)` for the symbol at index `i` of the chain. */
export type RevisionRef = number;

/**
 * An unobserved revision. Invariant: `lowest <= highest`, and neither is in `not`. Both bounds
 * increase along the chain, strictly unless the writes may share a revision.
 */
interface Symbol {
  /** Key that was written, or undefined if the write was a transaction. */
  readonly key: string | undefined;
  lowest: number;
  highest: number;
  not: readonly number[];
}

export type Comparison = "=" | "!=" | "<" | ">";

const NEGATED: Readonly<Record<Comparison, (revision: number) => [Comparison, number]>> = {
  "=": (revision) => ["!=", revision],
  "!=": (revision) => ["=", revision],
  "<": (revision) => [">", revision - 1],
  ">": (revision) => ["<", revision + 1],
};

/**
 * Constraints on a partition's revisions. Methods mutate the object, so clone it before branching.
 */
export class Revisions {
  /** Latest exact revision, which is a lower bound for future symbols. */
  #last: number;
  /** Keys whose single-key writes share `#last`. Empty if a transaction owns that revision. */
  #lastKeys: readonly string[];
  #symbols: Symbol[];

  constructor(last = 0, symbols: readonly Symbol[] = [], lastKeys: readonly string[] = []) {
    this.#last = last;
    this.#lastKeys = lastKeys;
    this.#symbols = symbols.map((symbol) => ({ ...symbol }));
  }

  clone(): Revisions {
    return new Revisions(this.#last, this.#symbols, this.#lastKeys);
  }

  /**
   * Records a write at a known revision; `key` marks a single-key write. Returns false on a
   * contradiction.
   */
  take(revision: number, key?: string): boolean {
    if (revision < this.#last + this.#gapFrom(key)) return false;
    const newest = this.#symbols.at(-1);
    if (newest !== undefined) {
      newest.highest = Math.min(newest.highest, revision - gap(newest.key, key));
    }
    this.#passed(revision, key);
    return this.#propagateBounds();
  }

  /** Records a write at an unknown revision and returns its symbol. */
  takeUnknown(key?: string): RevisionRef {
    const newest = this.#symbols.at(-1);
    const lowest = Math.max(
      1,
      this.#last + this.#gapFrom(key),
      newest === undefined ? 0 : newest.lowest + gap(newest.key, key),
    );
    this.#symbols.push({ key, lowest, highest: Infinity, not: [] });
    return -this.#symbols.length;
  }

  /** Adds the constraint `ref comparison revision`. Returns false if it is unsatisfiable. */
  require(ref: RevisionRef, comparison: Comparison, revision: number): boolean {
    if (ref >= 0) return holds(ref, comparison, revision);
    const symbol = this.#symbols[-ref - 1]!;
    if (comparison === "=" || comparison === "<") {
      symbol.highest = Math.min(symbol.highest, comparison === "=" ? revision : revision - 1);
    }
    if (comparison === "=" || comparison === ">") {
      symbol.lowest = Math.max(symbol.lowest, comparison === "=" ? revision : revision + 1);
    }
    if (comparison === "!=") symbol.not = [...symbol.not, revision];
    return this.#propagateBounds();
  }

  /** Adds the negation of `ref comparison revision`. Returns false if it is unsatisfiable. */
  refute(ref: RevisionRef, comparison: Comparison, revision: number): boolean {
    const [negated, bound] = NEGATED[comparison](revision);
    return this.require(ref, negated, bound);
  }

  /**
   * Propagates bounds along the chain in both directions. Returns false if an interval becomes
   * empty.
   */
  #propagateBounds(): boolean {
    const symbols = this.#symbols;
    for (let i = 0; i < symbols.length; i++) {
      const symbol = symbols[i]!;
      if (i > 0) {
        const before = symbols[i - 1]!;
        symbol.lowest = Math.max(symbol.lowest, before.lowest + gap(before.key, symbol.key));
      }
      while (symbol.not.includes(symbol.lowest)) symbol.lowest++;
    }
    for (let i = symbols.length - 1; i >= 0; i--) {
      const symbol = symbols[i]!;
      if (i < symbols.length - 1) {
        const after = symbols[i + 1]!;
        symbol.highest = Math.min(symbol.highest, after.highest - gap(symbol.key, after.key));
      }
      while (symbol.not.includes(symbol.highest)) symbol.highest--;
      if (symbol.lowest > symbol.highest) return false;
      symbol.not = symbol.not.filter((revision) =>
        revision > symbol.lowest && revision < symbol.highest
      );
    }
    return true;
  }

  /**
   * Simplifies the chain and returns a function that maps old references to new ones. A symbol with
   * one possible value becomes exact. An unreferenced symbol is dropped unless an earlier symbol is
   * retained.
   */
  compact(referenced: ReadonlySet<RevisionRef>): (ref: RevisionRef) => RevisionRef {
    const refs = this.#symbols.map((symbol) =>
      symbol.lowest === symbol.highest ? symbol.lowest : undefined
    );
    const kept: Symbol[] = [];
    this.#symbols.forEach((symbol, i) => {
      if (refs[i] !== undefined) this.#passed(symbol.lowest, symbol.key);
      else if (kept.length > 0 || referenced.has(-(i + 1))) {
        kept.push(symbol);
        refs[i] = -kept.length;
      } else this.#passed(Math.min(symbol.lowest, symbol.highest), symbol.key);
    });
    this.#symbols = kept;
    return (ref) => (ref >= 0 ? ref : refs[-ref - 1]!);
  }

  #gapFrom(key: string | undefined): number {
    const shares = key !== undefined && this.#lastKeys.length > 0 && !this.#lastKeys.includes(key);
    return shares ? 0 : 1;
  }

  /** Advances `#last` to `revision`, unless it is already greater. */
  #passed(revision: number, key: string | undefined): void {
    if (revision < this.#last) return;
    const kept = revision === this.#last && this.#gapFrom(key) === 0 ? this.#lastKeys : [];
    this.#lastKeys = key === undefined ? [] : [...kept, key].sort();
    this.#last = revision;
  }

  hash(): string {
    return `${this.#last}${this.#lastKeys.join()};${
      this.#symbols.map(({ key, lowest, highest, not }) =>
        `${key ?? ""}@${lowest}-${highest}${
          not.length === 0 ? "" : `!${[...not].sort((a, b) => a - b)}`
        }`
      ).join(",")
    }`;
  }
}

/** Returns the minimum difference between the revisions of two consecutive writes. */
function gap(key: string | undefined, nextKey: string | undefined): number {
  return key === undefined || nextKey === undefined || key === nextKey ? 1 : 0;
}

function holds(a: number, comparison: Comparison, b: number): boolean {
  switch (comparison) {
    case "=":
      return a === b;
    case "!=":
      return a !== b;
    case "<":
      return a < b;
    default:
      return a > b;
  }
}
