// The options of `kv history`.

import { formatTime, parseDateMs, parseTimeMs, TIME_FORMS } from "../backup/time_argument.ts";
import { usage } from "../exit.ts";
import type { Selection } from "./selection.ts";
import type { Source, SourceOptions } from "./source.ts";

const SINCE_DEFAULT = "24h";
/** Number of rows in a table, unless `--limit` sets another. */
export const LIMIT_DEFAULT = 100;

export interface HistoryOptions extends SourceOptions {
  readonly prefix?: string;
  readonly since?: string;
  readonly limit?: number;
  readonly revision?: number;
  readonly revert?: boolean;
  readonly ifRevision?: number;
  /** The TTL in milliseconds, or false for `--no-ttl`. */
  readonly ttl?: number | false;
  readonly expiresAt?: string;
  /** The time at which the mass change began. */
  readonly undo?: string;
  readonly dryRun?: boolean;
}

/** The parsed arguments of a listing or an undo. */
export interface Request {
  /** The backup's location, as the user typed it. */
  readonly name: string;
  readonly source: Source;
  readonly selection: Selection;
  readonly sinceMs: number;
  readonly options: HistoryOptions;
}

/** Parses the time in a flag. Throws `Exit`. */
export function parseTimeOption(flag: string, text: string, nowMs = Date.now()): number {
  const timeMs = parseTimeMs(text, nowMs);
  if (timeMs === undefined) throw usage(`Invalid ${flag} ${text}: expected ${TIME_FORMS}`);
  return timeMs;
}

/** Parses `--since`. Throws `Exit`. */
export function parseSinceMs(text = SINCE_DEFAULT, nowMs = Date.now()): number {
  return parseTimeOption("--since", text, nowMs);
}

/** Formats a deadline for `--expires-at`. A deadline can lie beyond the years of four digits. */
export function formatDeadline(deadlineMs: number): string {
  return deadlineMs < Date.UTC(10_000, 0) ? formatTime(deadlineMs) : String(deadlineMs);
}

/** Parses `--expires-at`: a date, or a Unix time in milliseconds. Throws `Exit`. */
export function parseDeadlineMs(text: string): number {
  const deadlineMs = /^\d{13,16}$/.test(text) ? Number(text) : parseDateMs(text);
  if (Number.isSafeInteger(deadlineMs)) return deadlineMs!;
  throw usage(
    `Invalid --expires-at ${text}: expected a time such as 2026-03-01T12:00:00Z. For a version ` +
      "that does not expire, use --no-ttl instead",
  );
}
