// Option definitions and argument parsers that several commands share.

import { type Command, InvalidArgumentError, Option } from "commander";
import { parseWholeNumber } from "../base/number_text.ts";
import { parseSizeBytes } from "../base/size.ts";

/** Parses a non-negative integer. */
export function parseCount(text: string): number {
  const count = parseWholeNumber(text);
  if (count !== undefined) return count;
  throw new InvalidArgumentError("Expected a non-negative integer.");
}

/** Parses a positive integer. */
export function parsePositive(text: string): number {
  const count = parseCount(text);
  if (count > 0) return count;
  throw new InvalidArgumentError("Expected a positive integer.");
}

/** Parses a positive size, such as 128 or 64KiB, into bytes. */
export function parseSize(text: string): number {
  const bytes = parseSizeBytes(text) ?? 0;
  if (bytes > 0 && Number.isSafeInteger(bytes)) return bytes;
  throw new InvalidArgumentError("Expected a positive size, such as 128 or 64KiB.");
}

export function consistencyOption(): Option {
  return new Option("--consistency <kind>", "read consistency; stale reads use the nearest replica")
    .choices(["linearizable", "stale"]).default("linearizable");
}

export function maxStalenessOption(): Option {
  return new Option("--max-staleness <duration>", "maximum age of a stale read");
}

/** Adds `--prefix`, `--start` and `--end`. */
export function addRangeOptions(command: Command): void {
  command.option("--prefix <prefix>", "only keys with this prefix")
    .option("--start <key>", "start of the range, inclusive")
    .option("--end <key>", "end of the range, exclusive");
}

/** Returns the option that decides whether the time since a backup or an export counts. */
export function createExpiryOption(): Option {
  return new Option(
    "--expiry <clock>",
    "wall-clock: keys expire when they would have; restore-point: TTLs resume where they were",
  ).choices(["wall-clock", "restore-point"]).default("wall-clock");
}
