// The LCS command: the longest common subsequence of two strings, by dynamic programming.

import { syntaxError } from "../errors.ts";
import { MapReply, type Reply } from "../../redis_data/resp/reply.ts";
import { readString, typeOf } from "../values.ts";
import { parseInteger } from "./arguments.ts";
import type { Call, Command, OperationPlan } from "./command.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { recordOf } from "./read_helpers.ts";
import { Cost, spend } from "../../redis_data/budget.ts";
import { bytesFromLatin1 } from "../../base/bytes.ts";

/**
 * Maximum table size, which is the product of the lengths. The shorter length then fits in 16 bits.
 */
const CELLS_MAX = 16 * 1024 ** 2;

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

/** Computes the table of LCS lengths for all prefixes of `a` and `b`, in row-major order. */
function buildLengthTable(a: string, b: string): Uint16Array {
  const width = b.length + 1;
  const codes = bytesFromLatin1(b);
  const lengths = new Uint16Array((a.length + 1) * width);
  for (let i = 1; i <= a.length; i++) {
    const code = a.charCodeAt(i - 1);
    let left = 0;
    let diagonal = 0;
    for (let j = 0, at = i * width + 1; j < codes.length; j++, at++) {
      const above = lengths[at - width];
      // Without branches, which random input would mispredict: `isEqual` is 1 or 0.
      const isEqual = ((code ^ codes[j]) - 1) >>> 31;
      left += ((left - above) >>> 31) | ((left - diagonal - isEqual) >>> 31);
      lengths[at] = left;
      diagonal = above;
    }
  }
  return lengths;
}

/** A common substring, as inclusive index ranges in both strings. */
interface Match {
  readonly a: readonly [number, number];
  readonly b: readonly [number, number];
}

/** Backtracks through the table and returns the matches, last first. */
function findMatches(a: string, b: string, lengths: Uint16Array): Match[] {
  const width = b.length + 1;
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
    } else if (lengths[(i - 1) * width + j] > lengths[i * width + j - 1]) i--;
    else j--;
  }
  return matches;
}

function buildReply(a: string, b: string, { wants, lengthMin, withLengths }: MatchOptions): Reply {
  if ((a.length + 1) * (b.length + 1) > CELLS_MAX) {
    throw new CommandError(
      `ERR the strings are too long to be compared: the product of their lengths exceeds the limit of ${CELLS_MAX}`,
    );
  }
  spend((a.length + 1) * (b.length + 1) * Cost.cell);
  const lengths = buildLengthTable(a, b);
  const length = lengths[lengths.length - 1];
  if (wants === "length") return length;
  const matches = findMatches(a, b, lengths);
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

function lcs({ words: [, first, second, ...options] }: Call): OperationPlan {
  const wish = parseOptions(options);
  return {
    operations: [first, second].map((key) => ({ kind: "get", key })),
    reply: (results) => {
      const records = results.map(recordOf);
      if (records.some((record) => !["none", "string"].includes(typeOf(record)))) {
        throw new CommandError("ERR The specified keys must contain string values");
      }
      const [a, b] = records.map((record) => readString(record) ?? "");
      return buildReply(a, b, wish);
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
  work: lcs,
}];
