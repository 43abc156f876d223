// The LCS command: the longest common subsequence of two strings, by bit-parallel dynamic
// programming (Hyyrö, 2004).

import { REDIS_LCS_CELLS_MAX } from "../../base/limits.ts";
import { syntaxError } from "../errors.ts";
import { MapReply, type Reply } from "../../redis_data/resp/reply.ts";
import { readString, typeOf } from "../values.ts";
import { parseInteger } from "./arguments.ts";
import type { Command, OperationPlan, PlanCall } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { recordOf } from "./read_helpers.ts";
import { Cost, spend } from "../../redis_data/budget.ts";

interface MatchOptions {
  readonly wants: "text" | "length" | "matches";
  readonly lengthMin: number;
  readonly withLengths: boolean;
}

function parseOptions(options: readonly string[]): MatchOptions {
  let [length, matches, withLengths] = [false, false, false];
  let lengthMin = 0;
  for (let i = 0; i < options.length; i++) {
    const option = options[i].toUpperCase();
    if (option === "LEN") length = true;
    else if (option === "IDX") matches = true;
    else if (option === "WITHMATCHLEN") withLengths = true;
    else if (option === "MINMATCHLEN" && i + 1 < options.length) {
      lengthMin = Math.max(0, parseInteger(options[++i]));
    } else throw syntaxError();
  }
  if (length && matches) {
    throw new CommandError("ERR If you want both the length and indexes, please just use IDX.");
  }
  return { wants: length ? "length" : matches ? "matches" : "text", lengthMin, withLengths };
}

/**
 * The table of LCS lengths for all prefixes of `a` and `b`, as one bit per cell. Bit `j - 1` of row
 * `i` is clear if the length for the prefixes `i` and `j` exceeds that for `i` and `j - 1`.
 */
class LengthTable {
  readonly #rows: Int32Array;
  /** Number of words per row. */
  readonly #width: number;

  constructor(a: string, b: string) {
    const width = this.#width = Math.ceil(b.length / 32);
    this.#rows = new Int32Array((a.length + 1) * width).fill(-1, 0, width);
    /** For each character of `a`, its positions in `b`. */
    const positions: (Int32Array | undefined)[] = new Array(256).fill(undefined);
    for (let i = 0; i < a.length; i++) positions[a.charCodeAt(i)] ??= new Int32Array(width);
    for (let j = 0; j < b.length; j++) {
      const own = positions[b.charCodeAt(j)];
      if (own !== undefined) own[j >>> 5] |= 1 << j;
    }
    for (let i = 0; i < a.length; i++) this.#fillNextRow(i, positions[a.charCodeAt(i)]!);
  }

  #fillNextRow(i: number, equal: Int32Array): void {
    const rows = this.#rows;
    const width = this.#width;
    for (let word = 0, at = i * width, carry = 0; word < width; word++, at++) {
      const above = rows[at];
      const matched = above & equal[word];
      const sum = (above + matched + carry) | 0;
      carry = (matched | (above & ~sum)) >>> 31;
      rows[at + width] = sum | (above & ~matched);
    }
  }

  /** Returns whether the length for the prefixes `i` and `j` exceeds that for `i` and `j - 1`. */
  growsAt(i: number, j: number): boolean {
    return (this.#rows[i * this.#width + ((j - 1) >>> 5)] & 1 << (j - 1)) === 0;
  }
}

/** A common substring, as inclusive index ranges in both strings. */
interface Match {
  readonly a: readonly [number, number];
  readonly b: readonly [number, number];
}

/** Backtracks through the table and returns the matches, last first. */
function findMatches(a: string, b: string): Match[] {
  const table = new LengthTable(a, b);
  const matches: Match[] = [];
  let [i, j] = [a.length, b.length];
  while (i > 0 && j > 0) {
    if (a[i - 1] === b[j - 1]) {
      const [endA, endB] = [i - 1, j - 1];
      while (i > 0 && j > 0 && a[i - 1] === b[j - 1]) {
        i--;
        j--;
      }
      matches.push({ a: [i, endA], b: [j, endB] });
    } else if (table.growsAt(i, j)) i--;
    else j--;
  }
  return matches;
}

function buildReply(a: string, b: string, { wants, lengthMin, withLengths }: MatchOptions): Reply {
  if ((a.length + 1) * (b.length + 1) > REDIS_LCS_CELLS_MAX) {
    throw new CommandError(
      `ERR the strings are too long to be compared: the product of their lengths exceeds the limit of ${REDIS_LCS_CELLS_MAX}`,
    );
  }
  spend((a.length + 1) * (b.length + 1) * Cost.cell + (a.length + b.length) * Cost.element);
  const matches = findMatches(a, b);
  const length = matches.reduce((sum, { a: [from, to] }) => sum + to - from + 1, 0);
  if (wants === "length") return length;
  if (wants === "text") {
    return matches.map(({ a: [from, to] }) => a.slice(from, to + 1)).reverse().join("");
  }
  const shown = matches.filter(({ a: [from, to] }) => to - from + 1 >= lengthMin)
    .map((match): Reply => {
      const { a: [from, to] } = match;
      return withLengths ? [match.a, match.b, to - from + 1] : [match.a, match.b];
    });
  return new MapReply([["matches", shown], ["len", length]]);
}

function lcs({ words: [, first, second, ...options] }: PlanCall): OperationPlan {
  return {
    operations: [first, second].map((key) => ({ kind: "get", key })),
    reply: (results) => {
      const records = results.map(recordOf);
      if (records.some((record) => !["none", "string"].includes(typeOf(record)))) {
        throw new CommandError("ERR The specified keys must contain string values");
      }
      const [a, b] = records.map((record) => readString(record) ?? "");
      // Redis checks the types before the options.
      return buildReply(a, b, parseOptions(options));
    },
  };
}

export const LCS_COMMANDS: readonly Command[] = [{
  name: "lcs",
  arity: -3,
  flags: ["readonly"],
  group: "string",
  since: "7.0.0",
  summary: "Returns the longest common subsequence of two strings.",
  keys: { first: 1, last: 2, step: 1 },
  operations: lcs,
}];
