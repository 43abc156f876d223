// The options of `kv history`.

import { usage } from "../exit.ts";
import { parseDuration } from "../format.ts";
import type { SourceOptions } from "./source.ts";

const SINCE_DEFAULT = "24h";

export interface HistoryOptions extends SourceOptions {
  readonly prefix?: string;
  readonly since?: string;
  readonly limit?: number;
  readonly revision?: number;
  readonly revert?: boolean;
  readonly ifRevision?: number;
  /** The TTL in milliseconds, or false for `--no-ttl`. */
  readonly ttl?: number | false;
}

/** Parses `--since`: an age, a local time of day, or a date. Throws `Exit`. */
export function parseSinceMs(text = SINCE_DEFAULT, nowMs = Date.now()): number {
  const clock = /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/.exec(text);
  if (clock !== null) {
    const date = new Date(nowMs);
    date.setHours(Number(clock[1]), Number(clock[2]), Number(clock[3] ?? 0), 0);
    if (date.getTime() > nowMs) date.setDate(date.getDate() - 1);
    return date.getTime();
  }
  const dateMs = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : NaN;
  try {
    return Number.isNaN(dateMs) ? Math.max(0, nowMs - parseDuration(text)) : dateMs;
  } catch {
    throw usage(`Invalid --since ${text}: expected an age (2h), 14:00, or 2026-03-01T12:00:00Z`);
  }
}
