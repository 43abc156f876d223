// Visibility axioms of the weak isolation models, in the style of Biswas and Enea ("On the
// Complexity of Checking Transactional Consistency", 2019). Given a commit order, a model says which
// transactions must be visible to a read. The read is outdated if one of them overwrote its value.

import type { ObservedRead, Observer } from "./observations.ts";

/**
 * A reason why an earlier transaction is visible to a later one.
 *
 * - `wr`: the later one read its write.
 * - `ww`: both wrote one key.
 * - `cursor`: both wrote the key that is being read.
 * - `rw`: the earlier one is no read-only transaction, and read a key that the later one wrote.
 * - `commit`: it committed earlier.
 */
export type Edge = "wr" | "ww" | "cursor" | "rw" | "commit";

/** The transactions that a read must see: those with a path of these edges to the reader. */
export interface Visibility {
  /** Edges that end at the reader. */
  readonly direct: readonly Edge[];
  /** Edges that may precede a direct edge, in any number. */
  readonly indirect?: readonly Edge[];
  /** Direct edges of a reader that also writes. Default: `direct`. */
  readonly directIfWriting?: readonly Edge[];
  /** If true, only the reader's steps up to the read have direct edges. */
  readonly isMonotonic?: boolean;
}

/** Two transactions in commit order. */
export type Pair = readonly [earlier: number, later: number];

/** An outdated read. Every commit order that contains all of `pairs` has it. */
export interface OutdatedRead {
  readonly pairs: readonly Pair[];
  /** The reader, the writers that it observed, and the path from the overwriter. */
  readonly involved: readonly number[];
}

/** Finds the outdated reads under one commit order. */
export class VisibilityCheck {
  readonly #transactions: ReadonlyMap<number, Observer>;
  readonly #rank: ReadonlyMap<number, number>;
  readonly #visibility: Visibility;
  readonly #budget: { stepsLeft: number };
  /** The writers of each key, and its readers that write some key, in commit order. */
  readonly #writers = new Map<number, number[]>();
  readonly #updaters = new Map<number, number[]>();

  /** @param rank The place of each transaction in the commit order, inserted in that order. */
  constructor(
    transactions: ReadonlyMap<number, Observer>,
    rank: ReadonlyMap<number, number>,
    visibility: Visibility,
    budget: { stepsLeft: number },
  ) {
    this.#transactions = transactions;
    this.#rank = rank;
    this.#visibility = visibility;
    this.#budget = budget;
    const enter = (lists: Map<number, number[]>, key: number, id: number) =>
      (lists.get(key) ?? lists.set(key, []).get(key)!).push(id);
    for (const id of rank.keys()) {
      const { reads, writes } = transactions.get(id) ?? {};
      if (writes === undefined || writes.size === 0) continue;
      for (const key of writes.keys()) enter(this.#writers, key, id);
      if (!visibility.indirect?.includes("rw")) continue;
      for (const { key } of reads!) enter(this.#updaters, key, id);
    }
  }

  /** Yields the outdated reads. Stops early if the budget runs out. */
  *outdatedReads(): Generator<OutdatedRead> {
    for (const reader of this.#transactions.values()) {
      for (const read of reader.reads) {
        if (this.#budget.stepsLeft-- <= 0) return;
        const outdated = this.#findOverwriter(reader, read);
        if (outdated !== undefined) yield outdated;
      }
    }
  }

  /** Searches breadth-first from the reader, back to the first write that the read missed. */
  #findOverwriter(reader: Observer, read: ObservedRead): OutdatedRead | undefined {
    const source = read.writers[read.count - 1];
    const writers = this.#writers.get(read.key) ?? [];
    const missed = writers[source === undefined ? 0 : this.#countBefore(writers, source) + 1];
    if (missed === undefined || this.#rank.get(missed)! >= this.#rank.get(reader.id)!) return;
    const { direct, directIfWriting = direct, indirect = [], isMonotonic } = this.#visibility;
    const floor = this.#rank.get(missed)!;
    const reached = new Map<number, readonly [later: number, edge: Edge] | undefined>();
    for (const id of reached.set(reader.id, undefined).keys()) {
      const isReader = id === reader.id;
      const later = this.#transactions.get(id)!;
      const lastStep = isReader && isMonotonic ? read.step : Infinity;
      for (const edge of !isReader ? indirect : later.writes.size > 0 ? directIfWriting : direct) {
        const lists = edge === "commit" ? [[[missed], 1] as const] : this.#candidates(
          edge,
          later,
          lastStep,
          read.key,
        );
        for (const [list, count] of lists) {
          for (let i = count - 1; i >= 0 && this.#rank.get(list[i]!)! >= floor; i--) {
            const earlier = list[i]!;
            this.#budget.stepsLeft--;
            if (reached.has(earlier)) continue;
            reached.set(earlier, [id, edge]);
            if (this.#transactions.get(earlier)!.writes.has(read.key)) {
              return tracePath(reached, earlier, source);
            }
            // The search reaches the key's earlier writers through this one.
            if (edge === "ww" && indirect.includes("ww")) break;
          }
        }
      }
    }
    return undefined;
  }

  /** Returns the transactions with an `edge` to `later`, as prefixes of lists in commit order. */
  #candidates(
    edge: Edge,
    later: Observer,
    lastStep: number,
    readKey: number,
  ): (readonly [list: readonly number[], count: number])[] {
    if (edge === "wr") {
      return later.reads.filter(({ step }) => step <= lastStep)
        .map(({ writers, count }) => [writers, count]);
    }
    return [...later.writes]
      .filter(([key, step]) => step <= lastStep && (edge !== "cursor" || key === readKey))
      .map(([key]) => (edge === "rw" ? this.#updaters : this.#writers).get(key) ?? [])
      .map((list) => [list, this.#countBefore(list, later.id)]);
  }

  /** Returns how many transactions of a list in commit order precede `id`. */
  #countBefore(list: readonly number[], id: number): number {
    const rank = this.#rank.get(id)!;
    let [low, high] = [0, list.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#rank.get(list[middle]!)! < rank) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function tracePath(
  reached: ReadonlyMap<number, readonly [later: number, edge: Edge] | undefined>,
  overwriter: number,
  source: number | undefined,
): OutdatedRead {
  const pairs: Pair[] = source === undefined ? [] : [[source, overwriter]];
  const involved = source === undefined ? [overwriter] : [source, overwriter];
  for (let id = overwriter, next; (next = reached.get(id)) !== undefined; id = next[0]) {
    // A reads-from edge exists in every commit order.
    if (next[1] !== "wr") pairs.push([id, next[0]]);
    involved.push(next[0]);
  }
  return { pairs, involved };
}
