// Parsers for arguments that many commands share. Integers are as strict as in Redis: no plus sign,
// no leading zeros and no spaces.

import { parseInt64 as tryParseInt64 } from "../../store/mod.ts";
import { NOT_INTEGER, syntaxError } from "../errors.ts";
import { CommandError } from "../../redis_data/command_error.ts";

export { INT64_MAX, INT64_MIN } from "../../store/mod.ts";
export { tryParseInt64 };

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;

/** Parses a signed 64-bit integer. Throws `CommandError` if the string is not one. */
export function parseInt64(text: string): bigint {
  const value = tryParseInt64(text);
  if (value === undefined) throw new CommandError(NOT_INTEGER);
  return value;
}

/** Parses a count, offset or index. Values beyond 2^53 are rounded. Throws `CommandError`. */
export function parseInteger(text: string): number {
  // Up to 15 characters cannot overflow or be rounded.
  return text.length <= 15 && INTEGER.test(text) ? Number(text) : Number(parseInt64(text));
}

/**
 * Parses an integer that is at least `least`. Any invalid input throws `CommandError` with
 * `message`.
 */
export function parseIntegerAtLeast(text: string, least: number, message: string): number {
  const value = tryParseInt64(text);
  if (value === undefined || value < least) throw new CommandError(`ERR ${message}`);
  return Number(value);
}

/**
 * Converts a hexadecimal integer, which Redis accepts as a float, to decimal. Returns other input
 * unchanged.
 */
export function withoutHexadecimal(text: string): string {
  const found = /^([+-]?)(0x[\da-f]{1,15})$/i.exec(text);
  return found === null ? text : found[1] + BigInt(found[2]);
}

/** Converts decimal digits to an integer reply without loss of precision. */
export function integerReply(digits: string): number | bigint {
  return digits.length <= 15 ? Number(digits) : BigInt(digits);
}

const SCAN_COUNT_DEFAULT = 10;

/** Checks a scan's cursor, and parses the options after it. Throws `CommandError`. */
export function parseScanOptions(
  [cursor, ...options]: readonly string[],
  takesType = true,
): { pattern: string; type?: string; count: number; hasCount: boolean } {
  if (!/^\d{1,20}$/.test(cursor)) throw new CommandError("ERR invalid cursor");
  const parsed: ReturnType<typeof parseScanOptions> = {
    pattern: "*",
    count: SCAN_COUNT_DEFAULT,
    hasCount: false,
  };
  for (let i = 0; i < options.length; i += 2) {
    const [option, value] = [options[i].toUpperCase(), options[i + 1]];
    if (value === undefined) throw syntaxError();
    if (option === "MATCH") parsed.pattern = value;
    else if (option === "TYPE" && takesType) parsed.type = value.toLowerCase();
    else if (option !== "COUNT" || parseInteger(value) < 1) throw syntaxError();
    else [parsed.count, parsed.hasCount] = [parseInteger(value), true];
  }
  return parsed;
}
