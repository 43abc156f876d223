// Lossless parsing of numbers. A JavaScript number has 53 bits of precision, so distinct values,
// times or positions in a history could be rounded to the same number. Such literals are kept as
// canonical decimal strings. All other literals become numbers, regardless of their spelling.

import type { Json, Operation } from "./types.ts";

const NUMBER = /^([+-]?)(\d+)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/;
/** Distinct decimals with at most this number of significant digits map to distinct doubles. */
const DIGITS_SAFE = 15;
const EXPONENT_SAFE = 290;
/**
 * Maximum number of trailing zeros written out in an integer, and maximum exponent of a position.
 */
const ZEROS_MAX = 400;

/** The value `digits` × 10^`exponent`. `digits` has no leading or trailing zeros. */
interface Decimal {
  readonly isNegative: boolean;
  readonly digits: string;
  readonly exponent: number;
}

function parseDecimal(literal: string): Decimal | undefined {
  const match = NUMBER.exec(literal);
  if (match === null) return undefined;
  const [, sign, whole, fraction = "", exponent = "0"] = match;
  const all = `${whole}${fraction}`.replace(/^0+/, "");
  let end = all.length;
  while (end > 0 && all[end - 1] === "0") end--;
  return {
    isNegative: sign === "-",
    digits: all.slice(0, end),
    exponent: Number(exponent) - fraction.length + all.length - end,
  };
}

/**
 * Parses a literal to a number, or to a canonical string if it would be rounded. Returns NaN if
 * invalid.
 */
export function exactNumber(literal: string): number | string {
  const decimal = parseDecimal(literal);
  if (decimal === undefined) return NaN;
  const { isNegative, digits, exponent } = decimal;
  if (digits === "") return 0;
  const number = Number(literal);
  if (digits.length <= DIGITS_SAFE && Math.abs(exponent) <= EXPONENT_SAFE) return number;
  if (
    exponent >= 0 ? Number.isSafeInteger(number) : isSame(decimal, parseDecimal(String(number)))
  ) {
    return number;
  }
  const sign = isNegative ? "-" : "";
  return exponent >= 0 && exponent <= ZEROS_MAX
    ? `${sign}${digits}${"0".repeat(exponent)}`
    : `${sign}${digits}e${exponent}`;
}

function isSame(a: Decimal, b: Decimal | undefined): boolean {
  return b !== undefined && a.digits === b.digits && a.exponent === b.exponent;
}

/** Matches text that may contain a number that `JSON.parse` would round. */
const SUSPECT = /\d[\d.]{15}|\d[eE][+-]?\d/;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\[^][^"\\]*)*"|-?\d[\d.eE+-]*/g;
const JSON_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

/**
 * Parses JSON without rounding any number.
 *
 * @throws SyntaxError if the text is not valid JSON.
 */
export function parseJson(text: string): Json {
  if (!SUSPECT.test(text)) return JSON.parse(text);
  return JSON.parse(text.replace(STRING_OR_NUMBER, (token) => {
    if (token.startsWith('"') || !SUSPECT.test(token) || !JSON_NUMBER.test(token)) return token;
    const number = exactNumber(token);
    return typeof number === "string" ? `"${number}"` : token;
  }));
}

/**
 * Returns whether `value` is a finite number or a number that {@linkcode exactNumber} kept as a
 * string.
 */
export function isPosition(value: unknown): value is number {
  if (typeof value === "number") return Number.isFinite(value);
  return typeof value === "string" && exactNumber(value) === value &&
    Math.abs(parseDecimal(value)!.exponent) <= ZEROS_MAX;
}

/** Compares two positions exactly. Returns a negative number, zero or a positive number. */
export function comparePositions(a: number | string, b: number | string): number {
  if (typeof a === "number" && typeof b === "number") return a - b;
  const [first, second] = scaled([a, b]);
  return first! < second! ? -1 : first! > second! ? 1 : 0;
}

/** Converts positions to integers by scaling them all by the same power of ten. */
function scaled(positions: readonly (number | string)[]): bigint[] {
  const decimals = positions.map((position) => parseDecimal(String(position))!);
  const scale = decimals.reduce((least, { exponent }) => Math.min(least, exponent), 0);
  return decimals.map(({ isNegative, digits, exponent }) => {
    const size = BigInt(digits + "0".repeat(digits === "" ? 0 : exponent - scale));
    return isNegative ? -size : size;
  });
}

type Places = { -readonly [Name in "call" | "return" | "applied"]?: number | string | null };

/**
 * Converts string positions to numbers in place, preserving order. Uses offsets from the smallest
 * position if they fit in 53 bits, and ranks otherwise.
 */
export function numberPositions(operations: readonly Operation[]): void {
  const all = operations as readonly unknown[] as readonly Places[];
  number(all, ["call", "return"]);
  number(all, ["applied"]);
}

function number(operations: readonly Places[], names: readonly (keyof Places)[]): void {
  if (!operations.some((each) => names.some((name) => typeof each[name] === "string"))) return;
  const places = operations.flatMap((operation) =>
    names.flatMap((name) => {
      const position = operation[name];
      return position === undefined || position === null ? [] : [{ operation, name, position }];
    })
  );
  const exact = scaled(places.map(({ position }) => position));
  let first = exact[0]!;
  let last = first;
  for (const position of exact) {
    if (position < first) first = position;
    if (position > last) last = position;
  }
  if (last - first <= BigInt(Number.MAX_SAFE_INTEGER)) {
    places.forEach(({ operation, name }, i) => operation[name] = Number(exact[i]! - first));
    return;
  }
  const order = [...new Set(exact)].sort((a, b) => (a < b ? -1 : 1));
  const rank = new Map(order.map((position, i) => [position, i]));
  places.forEach(({ operation, name }, i) => operation[name] = rank.get(exact[i]!)!);
}
