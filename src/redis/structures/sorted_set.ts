// Members in the order of their scores, those of one score in the order of their bytes.

import { Cost, spend } from "../budget.ts";

export interface Scored {
  readonly member: string;
  readonly score: number;
}

/** Where something would stand: before `a`, at it, or after it. */
type Order = (a: Scored) => number;

function compare(a: Scored, b: Scored): number {
  spend(Cost.element);
  if (a.score !== b.score) return a.score - b.score;
  spend(Math.min(a.member.length, b.member.length) * Cost.copiedByte);
  return a.member < b.member ? -1 : a.member > b.member ? 1 : 0;
}

export class SortedSet {
  readonly #scores: Map<string, number>;
  /** Ascending. */
  readonly #ranked: Scored[];

  /** Of members that differ, in any order. */
  constructor(members: Iterable<Scored> = []) {
    const ranked = [...members];
    spend(ranked.length * Cost.hashedMember);
    this.#ranked = ranked;
    for (let i = 1; i < ranked.length; i++) {
      if (compare(ranked[i - 1], ranked[i]) < 0) continue;
      ranked.sort(compare);
      break;
    }
    this.#scores = new Map(ranked.map(({ member, score }) => [member, score]));
  }

  get size(): number {
    return this.#scores.size;
  }

  /** Ascending. */
  get ranked(): readonly Scored[] {
    return this.#ranked;
  }

  /** Members of ranks [from, to). */
  slice(from: number, to: number): Scored[] {
    return this.#ranked.slice(from, to);
  }

  score(member: string): number | undefined {
    return this.#scores.get(member);
  }

  /** How many members stand before this one; undefined if it is none. */
  rank(member: string): number | undefined {
    const score = this.#scores.get(member);
    return score === undefined
      ? undefined
      : this.countBefore((one) => compare(one, { member, score }));
  }

  /** How many members `order` puts before what it looks for. */
  countBefore(order: Order): number {
    let low = 0;
    let high = this.#ranked.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (order(this.#ranked[middle]) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  set(member: string, score: number): void {
    const before = this.#scores.get(member);
    if (before === score) return;
    if (before !== undefined) this.delete(member);
    const one = { member, score };
    const rank = this.countBefore((other) => compare(other, one));
    spend((this.size - rank) * Cost.copiedByte);
    this.#ranked.splice(rank, 0, one);
    this.#scores.set(member, score);
  }

  /** False if it was none. */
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
