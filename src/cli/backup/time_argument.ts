// Parses the times that `kv history --since`, `kv restore --at` and `kv verify --at` accept, and
// tells the user which instant was understood.

import { parseDurationMs } from "../../base/duration.ts";
import type { Context } from "../context.ts";

/** The accepted forms, for messages. */
export const TIME_FORMS = "an age (2h), a time of day (14:02:00, 14:02Z), or 2026-03-01T12:00:00Z";

const DAY_MS = 86_400_000;
const TIME_OF_DAY =
  /^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,3}))?)?(Z|[+-]\d\d:?\d\d)?$/i;

/**
 * Parses an age, a time of day, or a date with an optional time. A time of day means its latest
 * occurrence. A time without a zone is local, and a date alone is UTC, as in `Date.parse`.
 */
export function parseTimeMs(text: string, nowMs = Date.now()): number | undefined {
  const ageMs = parseDurationMs(text, "s");
  if (ageMs !== undefined) return Math.max(0, Math.floor(nowMs - ageMs));
  return parseTimeOfDayMs(text, nowMs) ?? parseDateMs(text);
}

/** Parses a date with an optional time. */
export function parseDateMs(text: string): number | undefined {
  const dateMs = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : NaN;
  return Number.isNaN(dateMs) ? undefined : dateMs;
}

function parseTimeOfDayMs(text: string, nowMs: number): number | undefined {
  const match = TIME_OF_DAY.exec(text);
  if (match === null) return undefined;
  const [, hours, minutes, seconds = "00", fraction = "", zone = ""] = match;
  const time = `${hours.padStart(2, "0")}:${minutes}:${seconds}.${fraction.padEnd(3, "0")}${zone}`;
  // The date in the time's zone can be a day ahead of the date in UTC, or a day behind it.
  return [1, 0, -1, -2]
    .map((days) => Date.parse(`${formatTime(nowMs + days * DAY_MS).slice(0, 10)}T${time}`))
    .find((timeMs) => timeMs <= nowMs);
}

export function formatTime(wallMs: number): string {
  return new Date(wallMs).toISOString();
}

/** Prints the instant that the value of a flag stands for. */
export function noteTime(context: Context, flag: string, text: string, wallMs: number): void {
  const isLocal = /\d:\d\d(\.\d+)?$/.test(text) && !/:\d\d(\.\d+)? ?[+-]\d\d:\d\d$/.test(text);
  const zone = isLocal
    ? `, read as local time (${Intl.DateTimeFormat().resolvedOptions().timeZone})`
    : "";
  context.note(`kv: ${flag} ${text} is ${formatTime(wallMs)}${zone}`);
}
