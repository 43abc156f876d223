// Exact test of the weak isolation models: a backtracking search for a commit order in which no read
// is outdated (`visibility.ts`), with constraints that are generated lazily.
//
// 1. Sort the transactions topologically under the current constraints, close to completion order.
// 2. Find the outdated reads in that order. If there are none, the history is legal.
// 3. Each outdated read depends on some pairs of the order, of which one must be reversed. If only
//    one pair can be reversed, add that constraint. Otherwise try each pair in turn.
//
// Read-atomic, monotonic-atomic-view and causal consistency never branch. Some other models are
// NP-complete, so the search has a budget.

import type { SearchBudget } from "./execution_search.ts";
import type { Observations, Observer } from "./observations.ts";
import { type Pair, type Visibility, VisibilityCheck } from "./visibility.ts";

export interface CommitOrderResult {
  /** Whether a commit order exists, or undefined if the budget ran out. */
  readonly exists: boolean | undefined;
  /** Transactions of the last conflict. They often have no commit order by themselves. */
  readonly suspects: readonly number[];
}

/** A partial order of transactions, to which pairs are added and removed like on a stack. */
class Constraints {
  readonly #earlier = new Map<number, number[]>();
  readonly #trail: number[] = [];
  readonly #budget: SearchBudget;

  constructor(budget: SearchBudget) {
    this.#budget = budget;
  }

  get size(): number {
    return this.#trail.length;
  }

  add(earlier: number, later: number): void {
    (this.#earlier.get(later) ?? this.#earlier.set(later, []).get(later)!).push(earlier);
    this.#trail.push(later);
  }

  truncate(size: number): void {
    while (this.#trail.length > size) this.#earlier.get(this.#trail.pop()!)!.pop();
  }

  /** Returns the ranks of a linear extension that follows `preferred` where it can, or a cycle. */
  sort(preferred: readonly number[]): Map<number, number> | number[] {
    this.#budget.stepsLeft -= preferred.length + this.size;
    const rank = new Map<number, number>();
    /** The next predecessor to visit, for each transaction on the path. */
    const cursors = new Map<number, number>();
    for (const root of preferred) {
      const path = rank.has(root) ? [] : [root];
      while (path.length > 0) {
        const id = path.at(-1)!;
        const cursor = cursors.get(id) ?? 0;
        cursors.set(id, cursor + 1);
        const earlier = this.#earlier.get(id)?.[cursor];
        if (earlier === undefined) {
          cursors.delete(id);
          rank.set(path.pop()!, rank.size);
        } else if (cursors.has(earlier)) return path.slice(path.indexOf(earlier));
        else if (!rank.has(earlier)) path.push(earlier);
      }
    }
    return rank;
  }

  /** Returns whether the constraints that agree with `rank` imply the pair. */
  implies([earlier, later]: Pair, rank: ReadonlyMap<number, number>): boolean {
    const floor = rank.get(earlier)!;
    const reached = new Set([later]);
    for (const id of reached) {
      for (const next of this.#earlier.get(id) ?? []) {
        this.#budget.stepsLeft--;
        if (next === earlier) return true;
        if (rank.get(next)! > floor && rank.get(next)! < rank.get(id)!) reached.add(next);
      }
    }
    return false;
  }
}

/** A choice of the pair to reverse. The pairs before `tried` keep their order. */
interface Choice {
  readonly pairs: readonly Pair[];
  readonly constraintCount: number;
  tried: number;
}

/**
 * Searches for a commit order that satisfies `visibility`.
 *
 * @param required Further pairs that the order must contain. They may pass through other IDs.
 */
export function findCommitOrder(
  observations: Observations,
  required: readonly Pair[],
  visibility: Visibility,
  budget: SearchBudget,
): CommitOrderResult {
  const transactions = new Map(observations.transactions.map((one) => [one.id, one]));
  const preferred = observations.transactions.toSorted((a, b) => a.hint - b.hint)
    .map(({ id }) => id);
  const constraints = new Constraints(budget);
  for (const [earlier, later] of [...required, ...observedPairs(observations)]) {
    constraints.add(earlier, later);
  }
  const choices: Choice[] = [];
  let suspects: readonly number[] = [];
  while (budget.stepsLeft > 0 && !budget.isOver()) {
    const rank = constraints.sort(preferred);
    const before = constraints.size;
    let shortest: readonly Pair[] | undefined;
    if (Array.isArray(rank)) [suspects, shortest] = [rank, []];
    else {
      const check = new VisibilityCheck(transactions, rank, visibility, budget);
      for (const { pairs, involved } of check.outdatedReads()) {
        const open = pairs.filter((pair) => !constraints.implies(pair, rank));
        if (open.length === 1) constraints.add(open[0]![1], open[0]![0]);
        if (shortest === undefined || open.length < shortest.length) shortest = open;
        if (open.length > 0) continue;
        suspects = involved;
        break;
      }
    }
    if (shortest === undefined) return { exists: budget.stepsLeft > 0 || undefined, suspects };
    if (shortest.length === 1) continue;
    if (shortest.length > 1) choices.push({ pairs: shortest, constraintCount: before, tried: 0 });
    while (choices.length > 0 && choices.at(-1)!.tried === choices.at(-1)!.pairs.length) {
      choices.pop();
    }
    const choice = choices.at(-1);
    if (choice === undefined) return { exists: false, suspects };
    constraints.truncate(choice.constraintCount);
    for (const pair of choice.pairs.slice(0, choice.tried)) constraints.add(...pair);
    const [earlier, later] = choice.pairs[choice.tried++]!;
    constraints.add(later, earlier);
  }
  return { exists: undefined, suspects };
}

/** Yields the pairs that the reads reveal: reads-from, and the order of each list's appends. */
function* observedPairs({ transactions, appenders }: Observations): Generator<Pair> {
  const observed = new Map([...appenders].map(([key, writers]) => [key, new Set(writers)]));
  for (const writers of appenders.values()) {
    for (let i = 1; i < writers.length; i++) yield [writers[i - 1]!, writers[i]!];
  }
  for (const { id, reads, writes } of transactions) {
    for (const { writers, count } of reads) if (count > 0) yield [writers[count - 1]!, id];
    for (const key of writes.keys()) {
      const last = appenders.get(key)?.at(-1);
      if (last !== undefined && !observed.get(key)!.has(id)) yield [last, id];
    }
  }
}

/** Removes all transactions but `kept`. The result has a commit order if the original has one. */
export function restrict({ appenders }: Observations, kept: readonly Observer[]): Observations {
  const ids = new Set(kept.map(({ id }) => id));
  const own = new Map<number, readonly number[]>();
  /** For each list, the number of kept transactions among its first n appenders. */
  const counts = new Map<number, number[]>();
  const transactions = kept.map((one) => ({
    ...one,
    reads: one.reads.flatMap((read) => {
      const { key, writers, count } = read;
      if (!appenders.has(key)) return count === 0 || ids.has(writers[0]!) ? [read] : [];
      if (!own.has(key)) {
        let sum = 0;
        own.set(key, writers.filter((id) => ids.has(id)));
        counts.set(key, [0, ...writers.map((id) => sum += Number(ids.has(id)))]);
      }
      return [{ ...read, writers: own.get(key)!, count: counts.get(key)![count]! }];
    }),
  }));
  return { transactions, appenders: own };
}
