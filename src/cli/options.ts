// Option definitions and argument parsers that several commands share.

import { type Command, InvalidArgumentError, Option } from "commander";

/** Parses a non-negative integer. */
export function parseCount(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("Expected a non-negative integer.");
}

/** Parses a positive integer. */
export function parsePositive(text: string): number {
  const count = parseCount(text);
  if (count > 0) return count;
  throw new InvalidArgumentError("Expected a positive integer.");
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
