// Inline sorted set: an array ordered by score and then bytewise by member, with a map from member
// to score. New members are merged into the array when the order is next needed, so that adding
// many takes one sort.

import { REDIS_STEP_MEMBERS } from "../base/limits.ts";
import { Cost, hashCost, spend } from "./budget.ts";
import { forEachInSteps, sortInSteps, type Steps } from "./steps.ts";

export interface Scored {
  readonly member: string;
  readonly score: number;
}

/** Comparator for binary search: negative if `a` precedes the target. */
type Order = (a: Scored) => number;

function compare(a: Scored, b: Scored): number {
  spend(Cost.element);
  if (a.score !== b.score) return a.score - b.score;
  spend(Math.min(a.member.length, b.member.length) * Cost.copiedByte);
  return a.member < b.member ? -1 : a.member > b.member ? 1 : 0;
}

/** Returns the number of members before index `high` for which `order` is negative. */
function countBefore(ranked: readonly Scored[], high: number, order: Order): number {
  let low = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (order(ranked[middle]) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

export class SortedSet {
  readonly #scores: Map<string, number>;
  /** Members in ascending order, except for those in `#added`. */
  #sorted: Scored[];
  readonly #added: Scored[] = [];

  /** `members` must be distinct, and may be in any order. */
  constructor(members: Iterable<Scored> = []) {
    const ranked = [...members];
    spend(ranked.length * Cost.hashedMember);
    this.#sorted = ranked;
    for (let i = 1; i < ranked.length; i++) {
      if (compare(ranked[i - 1], ranked[i]) < 0) continue;
      ranked.sort(compare);
      break;
    }
    this.#scores = new Map(ranked.map(({ member, score }) => [member, score]));
  }

  /** Builds a sorted set in steps. `members` must be distinct, and may be in any order. */
  static *from(members: Iterable<Scored>): Steps<SortedSet> {
    const set = new SortedSet();
    yield* forEachInSteps(members, ({ member, score }) => {
      spend(hashCost(member));
      set.set(member, score);
    });
    yield* set.order();
    return set;
  }

  /** Sorts many new members in steps. Otherwise the next access by rank sorts them at once. */
  *order(): Steps<void> {
    if (this.#added.length <= REDIS_STEP_MEMBERS) return;
    this.#sorted = yield* sortInSteps(this.#sorted.concat(this.#added.splice(0)), compare);
  }

  /** Returns the members in no particular order. */
  members(): Iterable<string> {
    return this.#scores.keys();
  }

  /** All members in ascending order. */
  get #ranked(): Scored[] {
    const sorted = this.#sorted;
    if (this.#added.length === 0) return sorted;
    const added = this.#added.splice(0).sort(compare);
    // Merge in place, from the end.
    let end = sorted.length;
    for (const scored of added) sorted.push(scored);
    for (let i = added.length - 1; i >= 0; i--) {
      const scored = added[i];
      const rank = countBefore(sorted, end, (other) => compare(other, scored));
      spend((end - rank) * Cost.step);
      for (; end > rank; end--) sorted[end + i] = sorted[end - 1];
      sorted[rank + i] = scored;
    }
    return sorted;
  }

  get size(): number {
    return this.#scores.size;
  }

  /** Members in ascending order. */
  get ranked(): readonly Scored[] {
    return this.#ranked;
  }

  /** Returns the members with ranks [from, to). */
  slice(from: number, to: number): Scored[] {
    return this.#ranked.slice(from, to);
  }

  score(member: string): number | undefined {
    return this.#scores.get(member);
  }

  /** Returns a member's zero-based rank, or undefined if it is absent. */
  rank(member: string): number | undefined {
    const score = this.#scores.get(member);
    return score === undefined
      ? undefined
      : this.countBefore((scored) => compare(scored, { member, score }));
  }

  /** Returns the number of members whose score is below `score`, or with `orEqual` at most that. */
  countBelow(score: number, orEqual: boolean): number {
    return this.countBefore((own) => own.score < score || orEqual && own.score === score ? -1 : 1);
  }

  /** Returns the number of members for which `order` is negative, by binary search. */
  countBefore(order: Order): number {
    return countBefore(this.#ranked, this.size, order);
  }

  set(member: string, score: number): void {
    const before = this.#scores.get(member);
    if (before === score) return;
    if (before !== undefined) this.delete(member);
    this.#added.push({ member, score });
    this.#scores.set(member, score);
  }

  /** Removes a member. Returns false if it was absent. */
  delete(member: string): boolean {
    const rank = this.rank(member);
    if (rank === undefined) return false;
    this.deleteRanks(rank, rank + 1);
    return true;
  }

  /** Removes the members of ranks [from, to). */
  deleteRanks(from: number, to: number): void {
    spend((this.size - from) * Cost.copiedByte);
    const removed = this.#ranked.splice(from, Math.max(0, to - from));
    for (const { member } of removed) this.#scores.delete(member);
  }
}
