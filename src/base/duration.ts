// Parses durations such as `30s`, for flags, query parameters and headers.

import { DECIMAL_PATTERN } from "./number_text.ts";

const UNIT_MS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;
export type DurationUnit = keyof typeof UNIT_MS;

const NUMBER = new RegExp(`^\\+?${DECIMAL_PATTERN}$`);
const PART = new RegExp(`(${DECIMAL_PATTERN}) ?(ms|s|m|h|d) ?`, "gy");

/**
 * Parses `30s`, `1.5h`, `1h30m` or `250ms` into milliseconds. A number alone is in `defaultUnit`.
 * Returns undefined for any other text, such as `1h30`.
 */
export function parseDurationMs(text: string, defaultUnit: DurationUnit): number | undefined {
  text = text.trim();
  const durationMs = NUMBER.test(text) ? Number(text) * UNIT_MS[defaultUnit] : sumPartsMs(text);
  return Number.isFinite(durationMs) ? durationMs : undefined;
}

/** Returns NaN unless `text` consists of numbers with units. */
function sumPartsMs(text: string): number {
  let sumMs = 0;
  let length = 0;
  for (const [part, count, unit] of text.matchAll(PART)) {
    sumMs += Number(count) * UNIT_MS[unit as DurationUnit];
    length += part.length;
  }
  return length > 0 && length === text.length ? sumMs : NaN;
}
