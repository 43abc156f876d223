// Backtracking search for a linearization of one partition. It is the algorithm of Wing and Gong
// (1993), with the configuration cache and linked list of Lowe ("Testing for linearizability",
// 2017) and the bitsets of Horn and Kroening (2015). It runs in resumable slices so that partitions
// can share a thread, and it reads no clock.
//
// Operations of unknown outcome are called optional. These reductions are added, and none changes
// the verdict:
//
// - An observer (an operation that never changes the state) is linearized as soon as it is
//   possible, without a choice point. Any linearization that has it later remains valid if it moves
//   here. The same applies to `Model.early` operations in a state that they leave unchanged.
// - Optional operations are tried only after all known candidates, and only if they change the
//   state. Equal optional operations are interchangeable, so they are used in call order.
// - The operation after an optional one must benefit from it. Otherwise the path without the
//   optional operation is at least as good.
// - A configuration is pruned if a visited one differs only by using fewer optional operations.
// - A configuration is pruned if `Model.hopeless` holds for a pending operation.

import { Configurations, type PagePool } from "./configurations.ts";
import type { EncodedHistory } from "./encoded_history.ts";
import { IMPOSSIBLE, StateTable } from "./states.ts";

export type SearchOutcome = "linearizable" | "illegal" | "steps-exhausted" | "memory-exhausted";

const FORCED = 0;
const CHOSEN = 1;
const CHOSEN_LAST = 2;
const CANDIDATES_FIRST = 64;
/** Number of steps between memory checks. */
const MEMORY_CHECK_STEPS = 1024;
const TIME_CHECK_STEPS = 100;

export class Search {
  readonly problem: EncodedHistory;
  readonly states: StateTable;
  readonly #configurations: Configurations;

  // Doubly linked list of the calls and returns that are not linearized yet.
  readonly #next: Int32Array;
  readonly #previous: Int32Array;

  // Bitsets of the linearized operations.
  readonly #known: Int32Array;
  readonly #optional: Int32Array;
  #knownHash = 0;
  #knownDone = 0;

  // Optional operations grouped by class, and the number used from each group.
  readonly #groups: (readonly number[])[] = [];
  readonly #groupOf: Int32Array;
  readonly #groupUsed: Int32Array;
  /** Representation of the used optional operations in the cache: `#groupUsed` or `#optional`. */
  readonly #used: Int32Array;

  // Search stack. Each level has the operation, the previous state, the kind of choice and its
  // candidates.
  readonly #pathOperation: Int32Array;
  readonly #pathState: Int32Array;
  readonly #pathKind: Int32Array;
  readonly #pathCursor: Int32Array;
  readonly #pathStart: Int32Array;
  #depth = 0;
  #state: number;

  // Stack of candidate operations. Those of the current configuration are in [#start, #end).
  #candidates = new Int32Array(CANDIDATES_FIRST);
  #start = 0;
  #cursor = 0;
  #end = 0;
  #withOptional = false;

  // Path with the most known operations so far. Its first `#bestShared` levels equal the current
  // path.
  readonly #best: Int32Array;
  #bestDepth = 0;
  #bestKnown = 0;
  #bestShared = 0;

  #deadline = 0;
  #furthestDeadline = 0;
  /** State ID of `Model.poorest`, or `IMPOSSIBLE` if the model has none. */
  readonly #poorest: number;
  #phase: "arriving" | "choosing" | "linearizable" | "illegal" = "arriving";
  #steps = 0;

  /** States in which the `blocked` operation was found to be impossible. */
  readonly refusedIn = new Set<number>();
  #watched = -1;

  constructor(problem: EncodedHistory, pool: PagePool) {
    this.problem = problem;
    const { knownCount, operations } = problem;
    const optionalCount = operations.length - knownCount;
    this.states = new StateTable(problem.model, problem.classes);
    this.#state = this.states.intern(problem.model.init());
    this.#poorest = problem.model.poorest === undefined
      ? IMPOSSIBLE
      : this.states.intern(problem.model.poorest);
    const count = problem.entries.length;
    const size = operations.length;
    const arrays = new Arrays(2 * count + 2 * optionalCount + 7 * size + 2);
    this.#known = arrays.take((knownCount + 31) >>> 5);
    this.#optional = arrays.take((optionalCount + 31) >>> 5);
    this.#next = arrays.take(count);
    this.#previous = arrays.take(count);
    for (let i = 1; i < count; i++) {
      this.#next[i - 1] = i;
      this.#previous[i] = i - 1;
    }
    this.#previous[0] = count - 1;
    const groupByClass = new Map<number, number>();
    const groups: number[][] = [];
    this.#groupOf = arrays.take(optionalCount);
    for (let i = knownCount; i < operations.length; i++) {
      const operationClass = problem.classOf[i]!;
      let group = groupByClass.get(operationClass);
      if (group === undefined) {
        group = groups.length;
        groupByClass.set(operationClass, group);
        groups.push([]);
      }
      groups[group]!.push(i);
      this.#groupOf[i - knownCount] = group;
    }
    this.#groups = groups;
    this.#groupUsed = arrays.take(groups.length);
    // Equal operations are used in order, so a count per group identifies them. With few groups,
    // the counts are smaller than the bitset.
    const areCounts = groups.length < this.#optional.length;
    this.#used = areCounts ? this.#groupUsed : this.#optional;
    this.#configurations = new Configurations(pool, this.#used.length, areCounts);
    this.#pathOperation = arrays.take(size);
    this.#pathState = arrays.take(size);
    this.#pathKind = arrays.take(size);
    this.#pathCursor = arrays.take(size);
    this.#pathStart = arrays.take(size);
    this.#best = arrays.take(size);
  }

  /** Number of transitions tried so far. */
  get steps(): number {
    return this.#steps;
  }

  get configurationCount(): number {
    return this.#configurations.count;
  }

  /** Estimated memory use of this search. */
  get sizeBytes(): number {
    return this.#configurations.sizeBytes + this.states.sizeBytes + this.#candidates.byteLength +
      this.problem.operations.length * 80;
  }

  /**
   * Runs until the search finishes, has tried about `stepsMax` more transitions, or exceeds
   * `sizeBytesMax`. Steps on large states can be slow, so `isOver` is polled every
   * `TIME_CHECK_STEPS` steps. If it returns true, the result is `steps-exhausted`.
   */
  run(stepsMax: number, sizeBytesMax: number, isOver?: () => boolean): SearchOutcome {
    const until = this.#steps + stepsMax;
    let nextCheck = this.#steps + MEMORY_CHECK_STEPS;
    let nextLook = this.#steps + TIME_CHECK_STEPS;
    for (;;) {
      const phase = this.#phase;
      if (phase === "arriving") this.#arrive();
      else if (phase === "choosing") this.#choose();
      else return phase;
      if (this.#steps >= nextCheck) {
        if (this.sizeBytes > sizeBytesMax) return "memory-exhausted";
        nextCheck = this.#steps + MEMORY_CHECK_STEPS;
      }
      if (this.#steps >= nextLook) {
        if ((this.#phase === "arriving" || this.#phase === "choosing") && isOver?.()) {
          return "steps-exhausted";
        }
        nextLook = this.#steps + TIME_CHECK_STEPS;
      }
      if (this.#steps >= until && (this.#phase === "arriving" || this.#phase === "choosing")) {
        return "steps-exhausted";
      }
    }
  }

  /**
   * Returns the operation IDs of the linearization if one was found, otherwise those of the longest
   * prefix.
   */
  order(): Int32Array {
    const { ids } = this.problem;
    if (this.#phase === "linearizable") {
      return selected(ids, this.#pathOperation, this.#depth);
    }
    this.#remember();
    return selected(ids, this.#best, this.#bestDepth);
  }

  /**
   * Index in the problem of the operation whose return no path could get past. Valid after
   * `illegal`. Unless `Model.hopeless` pruned paths earlier, the history up to that return is the
   * shortest illegal prefix.
   */
  get blocked(): number {
    return -this.problem.entries[this.#furthestDeadline]! - 1;
  }

  /** Frees the configuration cache. The search must not be resumed afterwards. */
  release(): void {
    this.#configurations.release();
  }

  /**
   * Enters a configuration: linearizes observers, collects candidates, and checks for success or
   * pruning.
   */
  #arrive(): void {
    const { entries, early, classOf } = this.problem;
    const state = this.#state;
    // An observer that is impossible here cannot be chosen. It stays in the list only so that
    // `#helps` can test whether an optional operation enables it.
    const keepsUnfit = this.#groups.length > 0;
    this.#start = this.#end;
    let entry = this.#next[0]!;
    for (; entry !== 0; entry = this.#next[entry]!) {
      const operation = entries[entry]!;
      if (operation < 0) break;
      if (early[operation] === 1) {
        this.#steps++;
        const next = this.states.step(state, classOf[operation]!);
        if (next === state) {
          this.#placeKnown(operation, FORCED);
          continue;
        }
        if (next === IMPOSSIBLE && !keepsUnfit) continue;
      }
      this.#pushCandidate(operation);
    }
    if (this.#next[0] === 0) {
      this.#phase = "linearizable";
      return;
    }
    this.#deadline = entry;
    if (entry > this.#furthestDeadline) this.#advance(entry);
    this.#phase = "choosing";
    this.#cursor = this.#start;
    this.#withOptional = false;
    if (entry === this.#furthestDeadline) this.#watch();
    if (this.#isHopeless() || !this.#isNew(entry)) {
      this.#end = this.#start;
      this.#withOptional = true;
      return;
    }
    this.#sortCandidates();
  }

  /** Returns whether some pending operation can never be linearized from the current state. */
  #isHopeless(): boolean {
    const { model, entries, operations } = this.problem;
    if (model.hopeless === undefined) return false;
    const state = this.states.state(this.#state);
    for (let e = this.#next[0]!; e !== this.#deadline; e = this.#next[e]!) {
      const operation = entries[e]!;
      if (!model.hopeless(state, operations[operation]!)) continue;
      if (operation === this.#watched) this.refusedIn.add(this.#state);
      return true;
    }
    return false;
  }

  /** Records the current state in `refusedIn` if the blocked operation is impossible in it. */
  #watch(): void {
    const operationClass = this.problem.classOf[this.#watched]!;
    if (this.states.step(this.#state, operationClass) === IMPOSSIBLE) {
      this.refusedIn.add(this.#state);
    }
  }

  /**
   * Records that a path has reached a later return than any before, and starts tracking that
   * operation.
   */
  #advance(deadline: number): void {
    this.#furthestDeadline = deadline;
    this.refusedIn.clear();
    this.#watched = this.blocked;
  }

  #isNew(deadline: number): boolean {
    const { entries, callsBefore } = this.problem;
    const first = entries[this.#next[0]!]!;
    const from = first >>> 5;
    const to = ((callsBefore[deadline]! - 1) >>> 5) + 1;
    const hash = scramble(this.#knownHash ^ Math.imul(this.#state + 1, 0x9e3779b1));
    return this.#configurations.add(hash, this.#state, this.#known, from, to, this.#used);
  }

  #pushCandidate(operation: number): void {
    if (this.#end === this.#candidates.length) {
      const larger = new Int32Array(this.#end * 2);
      larger.set(this.#candidates);
      this.#candidates = larger;
    }
    this.#candidates[this.#end++] = operation;
  }

  /**
   * Sorts candidates by `Model.order` if the model has one. Transitions to the poorest state are
   * moved to the end first.
   */
  #sortCandidates(): void {
    const { priority, classOf } = this.problem;
    if (this.#poorest !== IMPOSSIBLE && this.#end - this.#start > 1) {
      const last: number[] = [];
      let at = this.#start;
      for (let i = this.#start; i < this.#end; i++) {
        const operation = this.#candidates[i]!;
        if (this.states.step(this.#state, classOf[operation]!) === this.#poorest) {
          last.push(operation);
        } else this.#candidates[at++] = operation;
      }
      for (const operation of last) this.#candidates[at++] = operation;
    }
    if (priority === undefined) {
      if (this.#poorest === IMPOSSIBLE) this.#bringForward();
      return;
    }
    const list = this.#candidates;
    for (let i = this.#start + 1; i < this.#end; i++) {
      const operation = list[i]!;
      const rank = priority[operation]!;
      let at = i;
      while (at > this.#start && priority[list[at - 1]!]! > rank) {
        list[at] = list[at - 1]!;
        at--;
      }
      list[at] = operation;
    }
  }

  /**
   * Moves the most urgent candidate to the front. That is the operation that returns first or, if
   * it is not possible yet, the earliest-returning operation that enables it. The others can wait
   * and may be needed later.
   */
  #bringForward(): void {
    const { classOf, entries, returnEntry, knownCount } = this.problem;
    const list = this.#candidates;
    const first = -entries[this.#deadline]! - 1;
    const firstClass = classOf[first]!;
    const isPossible = this.states.step(this.#state, firstClass) !== IMPOSSIBLE;
    let best = -1;
    for (let i = this.#start; i < this.#end; i++) {
      const operation = list[i]!;
      if (operation === first && isPossible) {
        best = i;
        break;
      }
      if (isPossible || operation >= knownCount) continue;
      if (best >= 0 && returnEntry[operation]! > returnEntry[list[best]!]!) continue;
      this.#steps++;
      const next = this.states.step(this.#state, classOf[operation]!);
      if (next !== IMPOSSIBLE && this.states.step(next, firstClass) !== IMPOSSIBLE) best = i;
    }
    if (best <= this.#start) return;
    const chosen = list[best]!;
    list.copyWithin(this.#start + 1, this.#start, best);
    list[this.#start] = chosen;
  }

  /** Tries the next candidate, or backtracks if none is left. */
  #choose(): void {
    const { classOf, knownCount } = this.problem;
    while (this.#cursor < this.#end) {
      const operation = this.#candidates[this.#cursor++]!;
      this.#steps++;
      const next = this.states.step(this.#state, classOf[operation]!);
      if (next === IMPOSSIBLE) continue;
      if (this.#isNeedless(operation, next)) continue;
      const kind = this.#withOptional ? CHOSEN_LAST : CHOSEN;
      if (operation < knownCount) this.#placeKnown(operation, kind);
      else if (next === this.#state) continue;
      else this.#placeOptional(operation, kind);
      this.#state = next;
      this.#phase = "arriving";
      return;
    }
    if (!this.#withOptional) this.#addOptional();
    else this.#back();
  }

  /**
   * Returns whether the previous operation was optional and `operation` reaches a state that covers
   * `next` without it. The search also tries the path without the optional operation, which is at
   * least as good.
   */
  #isNeedless(operation: number, next: number): boolean {
    if (this.#depth === 0) return false;
    const last = this.#depth - 1;
    if (this.#pathOperation[last]! < this.problem.knownCount) return false;
    const without = this.states.step(this.#pathState[last]!, this.problem.classOf[operation]!);
    return without !== IMPOSSIBLE && this.states.covers(without, next);
  }

  /** Adds optional candidates, starting with those that help a pending known operation. */
  #addOptional(): void {
    const { availableAfter, knownCount, classOf } = this.problem;
    this.#withOptional = true;
    const knownEnd = this.#end;
    const later: number[] = [];
    for (let group = 0; group < this.#groups.length; group++) {
      const operation = this.#groups[group]![this.#groupUsed[group]!];
      if (operation === undefined) continue;
      if (availableAfter[operation - knownCount]! >= this.#deadline) continue;
      this.#steps++;
      const next = this.states.step(this.#state, classOf[operation]!);
      if (next === IMPOSSIBLE || next === this.#state) continue;
      if (this.#helps(next, knownEnd)) this.#pushCandidate(operation);
      else later.push(operation);
    }
    // An optional operation that helps no known operation can only be useful to another optional
    // one.
    if (this.#groups.length > 1 || (this.#groups[0]?.length ?? 0) > 1) {
      for (const operation of later) this.#pushCandidate(operation);
    }
  }

  /**
   * Returns whether a known candidate in [#start, knownEnd) reaches, from `next`, a state that it
   * could not reach before.
   */
  #helps(next: number, knownEnd: number): boolean {
    const { classOf } = this.problem;
    for (let i = this.#start; i < knownEnd; i++) {
      const operationClass = classOf[this.#candidates[i]!]!;
      this.#steps++;
      const after = this.states.step(next, operationClass);
      if (after === IMPOSSIBLE) continue;
      const before = this.states.step(this.#state, operationClass);
      if (before === IMPOSSIBLE || !this.states.covers(before, after)) return true;
    }
    return false;
  }

  #back(): void {
    if (this.#knownDone > this.#bestKnown) this.#remember();
    const { knownCount, entries } = this.problem;
    for (;;) {
      if (this.#depth === 0) {
        this.#phase = "illegal";
        return;
      }
      const at = --this.#depth;
      const operation = this.#pathOperation[at]!;
      if (operation < knownCount) this.#unplaceKnown(operation);
      else this.#unplaceOptional(operation);
      if (this.#pathKind[at] === FORCED) continue;
      this.#state = this.#pathState[at]!;
      this.#withOptional = this.#pathKind[at] === CHOSEN_LAST;
      this.#end = this.#start;
      this.#start = this.#pathStart[at]!;
      this.#cursor = this.#pathCursor[at]!;
      break;
    }
    if (this.#depth < this.#bestShared) this.#bestShared = this.#depth;
    let entry = this.#next[0]!;
    while (entries[entry]! >= 0) entry = this.#next[entry]!;
    this.#deadline = entry;
  }

  #push(operation: number, kind: number): void {
    const at = this.#depth++;
    this.#pathOperation[at] = operation;
    this.#pathState[at] = this.#state;
    this.#pathKind[at] = kind;
    this.#pathStart[at] = this.#start;
    this.#pathCursor[at] = this.#cursor;
  }

  #placeKnown(operation: number, kind: number): void {
    this.#push(operation, kind);
    this.#known[operation >>> 5]! |= 1 << (operation & 31);
    this.#knownHash ^= scramble(operation + 1);
    this.#knownDone++;
    // Unlink the return first, so that the call's `#next` link stays valid for the loop in
    // `#arrive`.
    this.#lift(this.problem.returnEntry[operation]!);
    this.#lift(this.problem.callEntry[operation]!);
  }

  #unplaceKnown(operation: number): void {
    this.#known[operation >>> 5]! &= ~(1 << (operation & 31));
    this.#knownHash ^= scramble(operation + 1);
    this.#knownDone--;
    this.#unlift(this.problem.callEntry[operation]!);
    this.#unlift(this.problem.returnEntry[operation]!);
  }

  #placeOptional(operation: number, kind: number): void {
    this.#push(operation, kind);
    const index = operation - this.problem.knownCount;
    this.#optional[index >>> 5]! |= 1 << (index & 31);
    this.#groupUsed[this.#groupOf[index]!]!++;
  }

  #unplaceOptional(operation: number): void {
    const index = operation - this.problem.knownCount;
    this.#optional[index >>> 5]! &= ~(1 << (index & 31));
    this.#groupUsed[this.#groupOf[index]!]!--;
  }

  #lift(entry: number): void {
    const previous = this.#previous[entry]!;
    const next = this.#next[entry]!;
    this.#next[previous] = next;
    this.#previous[next] = previous;
  }

  #unlift(entry: number): void {
    this.#next[this.#previous[entry]!] = entry;
    this.#previous[this.#next[entry]!] = entry;
  }

  /** Saves the current path if it is the longest so far. Copies only the part that differs. */
  #remember(): void {
    if (this.#knownDone <= this.#bestKnown) return;
    for (let i = this.#bestShared; i < this.#depth; i++) this.#best[i] = this.#pathOperation[i]!;
    this.#bestShared = this.#depth;
    this.#bestDepth = this.#depth;
    this.#bestKnown = this.#knownDone;
  }
}

/** Arena for `Int32Array`s. Allocating them separately would cost more than a small search. */
class Arrays {
  readonly #buffer: ArrayBuffer;
  #at = 0;

  constructor(length: number) {
    this.#buffer = new ArrayBuffer(length * 4);
  }

  take(length: number): Int32Array {
    const array = new Int32Array(this.#buffer, this.#at, length);
    this.#at += length * 4;
    return array;
  }
}

function selected(ids: Int32Array, positions: Int32Array, count: number): Int32Array {
  const result = new Int32Array(count);
  for (let i = 0; i < count; i++) result[i] = ids[positions[i]!]!;
  return result;
}

/** Mixes the bits of a 32-bit integer. The function is a bijection. */
function scramble(value: number): number {
  let h = value | 0;
  h = Math.imul(h ^ (h >>> 16), 0x7feb352d);
  h = Math.imul(h ^ (h >>> 15), 0x846ca68b);
  return h ^ (h >>> 16);
}
