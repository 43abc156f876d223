// Cooperative yielding for bulk commands. A command whose work grows with its input is a generator
// that pauses between steps of about `REDIS_STEP_UNITS` work units (`budget.ts`).
//
// The command does not know whether a pause is real. A first attempt runs all steps without
// yielding, under one budget. A long request gives each step a separate budget, and yields to the
// event loop in between. A step must therefore leave no state in module variables.
//
// Define a generator function once, and not inside a handler. V8 gives each instance of one its own
// prototype and object shape, which costs more than a small command.

import { REDIS_STEP_MEMBERS } from "../base/limits.ts";
import { Cost, isPauseDue, spend } from "./budget.ts";

/** A computation that can be suspended at each `yield`. */
export type Steps<T> = Generator<void, T, void>;
/** A result, or the steps that compute it. */
export type MaybeSteps<T> = T | Steps<T>;

const GENERATOR = Object.getPrototypeOf(function* () {}).prototype as object;

export function isSteps<T>(work: MaybeSteps<T>): work is Steps<T> {
  return typeof work === "object" && Object.prototype.isPrototypeOf.call(GENERATOR, work as object);
}

/** Runs all steps without yielding, under the open budget. */
export function finish<T>(work: MaybeSteps<T>): T {
  if (!isSteps(work)) return work;
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}

/** Passes a result to `next`, synchronously unless `work` is a generator. */
export function afterSteps<T, U>(
  work: MaybeSteps<T>,
  next: (value: T) => MaybeSteps<U>,
): MaybeSteps<U> {
  return isSteps(work) ? chain(work, next) : next(work);
}

function* chain<T, U>(work: Steps<T>, next: (value: T) => MaybeSteps<U>): Steps<U> {
  const result = next(yield* work);
  return isSteps(result) ? yield* result : result;
}

/** Visits each item, and charges `units` for it in addition to what `visit` spends. */
export function* forEachInSteps<T>(
  items: Iterable<T>,
  visit: (item: T) => unknown,
  units: number = Cost.element,
): Steps<void> {
  for (const item of items) {
    spend(units);
    visit(item);
    if (isPauseDue()) yield;
  }
}

export function* mapInSteps<T, U>(
  items: Iterable<T>,
  convert: (item: T) => U,
  units?: number,
): Steps<U[]> {
  const results: U[] = [];
  yield* forEachInSteps(items, (item) => results.push(convert(item)), units);
  return results;
}

/** Returns the number of items for which `test` holds. */
export function* countInSteps<T>(
  items: Iterable<T>,
  test: (item: T) => boolean,
  units?: number,
): Steps<number> {
  let count = 0;
  yield* forEachInSteps(items, (item) => test(item) && count++, units);
  return count;
}

/** Returns the items in order, by a stable merge sort. `compare` must charge its own work. */
export function* sortInSteps<T>(items: readonly T[], compare: (a: T, b: T) => number): Steps<T[]> {
  if (items.length <= REDIS_STEP_MEMBERS) {
    if (isPauseDue()) yield;
    return items.toSorted(compare);
  }
  const left = yield* sortInSteps(items.slice(0, items.length >>> 1), compare);
  const right = yield* sortInSteps(items.slice(items.length >>> 1), compare);
  if (compare(left[left.length - 1], right[0]) <= 0) return left.concat(right);
  const merged: T[] = [];
  let [i, j] = [0, 0];
  while (i < left.length && j < right.length) {
    merged.push(compare(left[i], right[j]) <= 0 ? left[i++] : right[j++]);
    if (isPauseDue()) yield;
  }
  return merged.concat(left.slice(i), right.slice(j));
}
