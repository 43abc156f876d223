// Glob matching for keys, members and channels: `*`, `?`, `[ab]`, `[^a]`, `[a-c]`, and `\` before a
// literal character. Matching backtracks only to the last star, so it takes O(pattern length ×
// input length) steps, which are charged to the current work budget.

import { codeAt } from "../base/bytes.ts";
import { REDIS_PATTERN_SIZE_BYTES_MAX } from "../base/limits.ts";
import { Cost, spend } from "../redis_data/budget.ts";
import { CommandError } from "../redis_data/command_error.ts";

export type Matcher = (text: string) => boolean;

/** A token is a byte, `STAR`, `ANY`, or `FIRST_CLASS` plus the offset of a class's bitmap. */
const STAR = -1;
const ANY = -2;
const FIRST_CLASS = 0x10000;
/** The 32-bit words of a bitmap with one bit per byte value. */
const CLASS_WORDS = 8;
/** The number of steps that are charged together. */
const STEPS_PER_CHARGE = 4096;

interface Compiled {
  readonly tokens: number[];
  readonly bitmaps: number[];
}

/**
 * Appends the bitmap of the class that begins after `[` at `start`, and returns the index of its
 * `]`. An unterminated class extends to the end of the pattern.
 */
function compileClass(pattern: string, start: number, bitmaps: number[]): number {
  const offset = bitmaps.length;
  for (let i = 0; i < CLASS_WORDS; i++) bitmaps.push(0);
  let at = start;
  const isNegated = pattern[at] === "^";
  if (isNegated) at++;
  for (; at < pattern.length && pattern[at] !== "]"; at++) {
    if (pattern[at] === "\\" && at + 1 < pattern.length) at++;
    const first = pattern.charCodeAt(at);
    let last = first;
    if (pattern[at + 1] === "-" && at + 2 < pattern.length) {
      last = pattern.charCodeAt(at + 2);
      at += 2;
    }
    const [low, high] = [Math.min(first, last), Math.min(255, Math.max(first, last))];
    for (let word = low >> 5; word <= high >> 5; word++) {
      const fromLow = -1 << Math.max(0, low - 32 * word);
      const toHigh = -1 >>> Math.max(0, 32 * word + 31 - high);
      bitmaps[offset + word] |= fromLow & toHigh;
    }
  }
  if (isNegated) { for (let i = offset; i < bitmaps.length; i++) bitmaps[i] = ~bitmaps[i]; }
  return at;
}

function compile(pattern: string): Compiled {
  if (pattern.length > REDIS_PATTERN_SIZE_BYTES_MAX) {
    throw new CommandError(
      `ERR the pattern exceeds the limit of ${REDIS_PATTERN_SIZE_BYTES_MAX} bytes`,
    );
  }
  const tokens: number[] = [];
  const bitmaps: number[] = [];
  for (let at = 0; at < pattern.length; at++) {
    const sign = pattern[at];
    if (sign === "*") {
      if (tokens.at(-1) !== STAR) tokens.push(STAR);
    } else if (sign === "?") tokens.push(ANY);
    else if (sign === "[") {
      tokens.push(FIRST_CLASS + bitmaps.length);
      at = compileClass(pattern, at + 1, bitmaps);
    } else {
      if (sign === "\\" && at + 1 < pattern.length) at++;
      tokens.push(pattern.charCodeAt(at));
    }
  }
  return { tokens, bitmaps };
}

function accepts(token: number, bitmaps: readonly number[], code: number): boolean {
  if (token < FIRST_CLASS) return token === code || token === ANY;
  return (bitmaps[token - FIRST_CLASS + (code >> 5)] >>> (code & 31) & 1) === 1;
}

/**
 * Counts the tokens from `next` that accept the characters from `at`. A backtracking match spends
 * its time here, and V8 optimizes a function that returns much sooner than a loop that never ends.
 */
function countAccepted(
  tokens: readonly number[],
  bitmaps: readonly number[],
  next: number,
  text: string,
  at: number,
  countMax: number,
): number {
  const end = Math.min(countMax, tokens.length - next, text.length - at) | 0;
  let count = 0;
  while (count < end && accepts(tokens[next + count], bitmaps, codeAt(text, at + count))) count++;
  return count;
}

/** Calls `charge` with the steps taken. Gives up, without a match, after `stepsMax` steps. */
function matches(
  { tokens, bitmaps }: Compiled,
  text: string,
  stepsMax: number,
  charge: (units: number) => void,
): boolean {
  let next = 0;
  let at = 0;
  /** Index of the token after the last star. `starEnd` is the end of that star's match so far. */
  let afterStar = -1;
  let starEnd = 0;
  let steps = 0;
  let chargedSteps = 0;
  while (at < text.length) {
    if (++steps > stepsMax) return false;
    if (steps - chargedSteps >= STEPS_PER_CHARGE) {
      charge((steps - chargedSteps) * Cost.comparison);
      chargedSteps = steps;
    }
    if (next < tokens.length && tokens[next] === STAR) {
      afterStar = ++next;
      starEnd = at;
      if (next === tokens.length) at = text.length;
    } else if (next < tokens.length && accepts(tokens[next], bitmaps, codeAt(text, at))) {
      const countMax = Math.min(STEPS_PER_CHARGE, Math.floor(stepsMax - steps));
      const count = countAccepted(tokens, bitmaps, ++next, text, ++at, countMax);
      next += count;
      at += count;
      steps += count;
    } else if (afterStar < 0) break;
    else {
      // The last star takes one more character. Earlier stars need not be tried again.
      next = afterStar;
      at = ++starEnd;
    }
  }
  charge(Cost.element + (steps - chargedSteps) * Cost.comparison);
  if (next < tokens.length && tokens[next] === STAR) next++;
  return at === text.length && next === tokens.length;
}

/** Compiles a pattern. Throws CommandError if it is too long. */
export function compileMatcher(pattern: string): Matcher {
  if (pattern === "*") return () => true;
  if (!/[*?[\\]/.test(pattern)) return (text) => text === pattern;
  spend(Cost.key + pattern.length * Cost.element);
  const compiled = compile(pattern);
  return (text) => matches(compiled, text, Infinity, spend);
}

/** Matches within `units` of work. An input that would take more does not match. */
export type BoundedMatcher = (text: string, units: number) => boolean;

/** Compiles a pattern that is matched outside any request's budget. Throws as `compileMatcher`. */
export function compileBoundedMatcher(pattern: string): BoundedMatcher {
  const compiled = compile(pattern);
  return (text, units) => matches(compiled, text, units / Cost.comparison, () => {});
}

/** Returns the literal prefix that every matching string starts with. */
export function literalPrefix(pattern: string): string {
  const end = pattern.search(/[*?[\\]/);
  if (end < 0) return pattern;
  let prefix = pattern.slice(0, end);
  // A longer pattern is rejected when it is compiled.
  const length = Math.min(pattern.length, REDIS_PATTERN_SIZE_BYTES_MAX);
  for (let at = end; at < length && !"*?[".includes(pattern[at]); at++) {
    if (pattern[at] === "\\" && at + 1 < pattern.length) at++;
    prefix += pattern[at];
  }
  return prefix;
}
